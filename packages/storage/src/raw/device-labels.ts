/**
 * The two labels of an open raw device, its signature, and its growth.
 *
 * Invariants: a label is written only while the device has a whole one of this drive, and one at a
 * time. An added area is used only when its tables and both labels are on stable storage.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { crc32c } from "@cfs/native";
import type { BlockDevice } from "./block-devices.ts";
import { labelBlocksOf } from "./device-search.ts";
import type { FoundDevice } from "./device-search.ts";
import { blockBytes, decodeLabel, encodeLabel, Layout, newestOf } from "./label-format.ts";
import type { Label } from "./label-format.ts";
import type { Medium } from "./medium.ts";
import { writeEmptyTables } from "./new-device.ts";
import { hasSignature, withSignature } from "./signature-format.ts";

export class DeviceLabels {
  readonly medium: Medium;
  readonly device: BlockDevice;
  #label: Label;
  #isSigned = false;
  #signing: Promise<void> | null = null;

  private constructor(medium: Medium, { device, label }: FoundDevice) {
    this.medium = medium;
    this.device = device;
    this.#label = label;
  }

  /** Writes damaged labels again, and takes the space by which the device has grown. */
  static async open(medium: Medium, found: FoundDevice, logger: Pick<Logger, "info" | "warn">): Promise<DeviceLabels> {
    const [labels, { path }] = [new DeviceLabels(medium, found), found.device];
    const stored = await labels.#read();
    // The search has read through the page cache, and before the device was claimed.
    labels.#label = newestOf([found.label, ...stored.filter((one) => one !== null)]) as Label;
    labels.#isSigned = await medium
      .read(0, 1, (block) => hasSignature(block, found.label.deviceId))
      .catch((reason: unknown) => (CfsError.from(reason), false));
    for (const [at, block] of labels.#blocks.entries()) {
      if (stored[at] !== null && stored[at]?.addedAreas?.length === labels.#label.addedAreas?.length) continue;
      logger.warn("a label of a device is damaged; the server writes it again", { device: path, block });
      await labels.#write(block);
    }
    // The signature proves that no release has to read the device that knows only the plain format.
    const addedBytes = labels.#isSigned ? await labels.#grow() : 0;
    if (addedBytes > 0) logger.info("a device has grown, and the server uses its new space", { device: path, addedBytes });
    return labels;
  }

  get label(): Label {
    return this.#label;
  }

  get #blocks(): readonly number[] {
    return labelBlocksOf(this.#label.blockCount * blockBytes);
  }

  /** Null for a damaged one. It throws if the device is not ours any more. */
  async #read(): Promise<(Label | null)[]> {
    const { path } = this.device;
    const results = await Promise.allSettled(
      this.#blocks.map((block) => this.medium.read(block, 1, (bytes) => decodeLabel(bytes, path, crc32c))),
    );
    const labels = results.map((result) => (result.status === "fulfilled" ? result.value : null));
    const whole = labels.filter((label) => label !== null);
    for (const result of results) if (result.status === "rejected" && whole.length === 0) throw result.reason;
    if (whole.length === 0 || whole.some(({ deviceId }) => deviceId !== this.#label.deviceId))
      throw new CfsError("NO_DEVICE", `${path} no longer has the labels of this drive`);
    return labels;
  }

  async mustBeWhole(): Promise<void> {
    if ((await this.#read()).includes(null))
      throw new CfsError("CORRUPT", `a label of ${this.device.path} was overwritten, or cannot be read`);
  }

  async #write(block: number): Promise<void> {
    const bytes = encodeLabel(this.#label, crc32c);
    await this.medium.write(block, block === 0 && this.#isSigned ? withSignature(bytes, this.#label.deviceId) : bytes);
    await this.medium.flush();
  }

  /** Returns the bytes that it has added. */
  async #grow(): Promise<number> {
    const before = new Layout(this.#label, crc32c);
    const addedCount = before.areasToAdd(Math.floor(this.device.sizeBytes / blockBytes));
    if (addedCount === 0) return 0;
    this.#label = { ...this.#label, addedAreas: [...(this.#label.addedAreas ?? []), addedCount] };
    await writeEmptyTables(this.medium, new Layout(this.#label, crc32c), before.areaCount);
    for (const block of this.#blocks) await this.#write(block);
    return addedCount * before.areaBlocks * blockBytes;
  }

  /** See `AttachedDevice.sign`. */
  async sign(): Promise<void> {
    const signNow = async (): Promise<void> => {
      await this.mustBeWhole();
      this.#isSigned = true;
      await this.#write(0);
    };
    if (!this.#isSigned) this.#signing ??= signNow().finally(() => (this.#signing = null));
    await this.#signing;
  }
}
