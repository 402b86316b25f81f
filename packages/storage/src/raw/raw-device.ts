/**
 * The raw device of one drive, while this process has it (docs/internals/raw-devices.md).
 *
 * Invariants: nothing is written before the labels have shown whose it is, and no other program's
 * signature is on it. The kernel keeps our exclusive claim until the last request has ended, also
 * after a kill. So a late write never meets the next one who opens the device.
 */
import { CfsError, pause } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { crc32c, DeviceMaps } from "@cfs/native";
import type { DeviceFacts } from "../device/devices.ts";
import type { DeviceName } from "../device/identity.ts";
import { blockBytes } from "../device/io.ts";
import type { Io, IoFile } from "../device/io.ts";
import type { BlockDevice, BlockDevices } from "./block-devices.ts";
import { DeviceContainers } from "./device-containers.ts";
import type { Container } from "./device-containers.ts";
import { findDevice } from "./device-search.ts";
import { DeviceLabels } from "./device-labels.ts";
import { DeviceSpace } from "./device-space.ts";
import { Layout } from "./label-format.ts";
import { Medium } from "./medium.ts";
import { claim } from "./new-device.ts";
import { ProbeMark } from "./probe-mark.ts";

export interface RawDeviceParts {
  readonly io: Io;
  readonly host: BlockDevices;
  readonly clock: Pick<Clock, "after">;
  readonly logger: Pick<Logger, "info" | "warn" | "error">;
}

/** The kernel ends the requests of a killed server in the background. */
const [claimPauseMs, claimTries] = [100, 50];
/** What the drive threads may know of the places of containers: 4 MiB for each TB. */
const [mapBytesMin, deviceBytesPerMapByte] = [4 << 20, 250_000];

export class RawDevice {
  readonly medium: Medium;
  readonly space: DeviceSpace;
  readonly containers: DeviceContainers;
  /** Of the containers that the folder `segments` shows. */
  readonly isEncrypted: boolean;
  readonly labels: DeviceLabels;
  readonly #device: BlockDevice;
  readonly #layout: Layout;
  readonly #mark: ProbeMark;
  /** Null until drive threads read. */
  #maps: DeviceMaps | null = null;
  #fd: number | null = null;

  private constructor(parts: RawDeviceParts, labels: DeviceLabels, mark: ProbeMark, isEncrypted: boolean) {
    const { medium, device, label } = labels;
    const layout = new Layout(label, crc32c);
    this.labels = labels;
    this.#device = device;
    this.#layout = layout;
    this.#mark = mark;
    this.isEncrypted = isEncrypted;
    this.medium = medium;
    this.space = new DeviceSpace(medium, layout, parts);
    const onExtents = (key: number, extents: readonly number[]): void => {
      if (key % 2 === Number(isEncrypted)) this.#maps?.set(Math.floor(key / 2), extents);
    };
    this.containers = new DeviceContainers({ medium, layout, space: this.space, onExtents });
    // Each loan to the threads ends with its folder, and that is closed before the device.
    medium.lanes.newData.file.lend?.((fd) => {
      this.#fd = fd;
      return () => Promise.resolve();
    });
  }

  /** Each failure is NO_DEVICE or an error of the device, so a degraded start can pass it. */
  static async open(parts: RawDeviceParts, folder: string, name: DeviceName, isEncrypted: boolean): Promise<RawDevice> {
    const { device, label } = await findDevice(parts.host, name, folder);
    const refused = (why: string): CfsError => new CfsError("NO_DEVICE", `${device.path}, the device of ${folder}, cannot be used: ${why}`);
    if (device.flaw !== null) throw refused(device.flaw);
    if (device.sizeBytes < new Layout(label, crc32c).blocksMin * blockBytes) throw refused("it has become smaller");
    const file = await claimPatiently(parts, device).catch((reason: unknown) => {
      throw CfsError.from(reason).code === "BUSY" ? refused(CfsError.from(reason).text) : reason;
    });
    const medium = new Medium(parts.io, file);
    try {
      // Many programs overwrite only one end, or neither label.
      const signatures = await parts.host.signaturesOn(device, label.deviceId);
      if (signatures.length > 0) throw refused(`another program has put ${signatures.join(", and ")} on it`);
      const mark = await ProbeMark.open(parts.io, folder);
      medium.probeCount = (await medium.storedProbeCount()) ?? mark.count;
      if (medium.probeCount < mark.count) {
        const next = `detach it, and attach the current one; if that is lost, delete ${mark.path}, start, and run: cfs admin scrub`;
        throw new CfsError("NO_DEVICE", `${device.path} is an old copy of the device of ${folder}`, { details: { next } });
      }
      await medium.openLanes();
      const raw = new RawDevice(parts, await DeviceLabels.open(medium, { device, label }, parts.logger), mark, isEncrypted);
      await raw.medium.probe();
      await raw.space.tables.open();
      return raw;
    } catch (reason) {
      await medium.close();
      throw reason;
    }
  }

  /**
   * Throws if the device has failed. A damaged label counts, because it can be another owner's
   * work.
   */
  async probe(): Promise<void> {
    await this.labels.mustBeWhole();
    // The count before this probe, for a disk that loses its cache in spite of a flush.
    const { probeCount } = this.medium;
    await this.medium.probe();
    await this.#mark.set(probeCount);
  }

  get facts(): DeviceFacts {
    const { areaCount, areaBlocks } = this.#layout;
    const [{ path, number }, { newData, oldData }] = [this.#device, this.medium.lanes];
    return {
      path,
      number,
      totalBytes: areaCount * areaBlocks * blockBytes,
      freeBytes: this.space.freeBlocks * blockBytes,
      lostBytes: this.space.lostAreas.size * areaBlocks * blockBytes,
      canZero: this.medium.canZero,
      passthroughProblem: newData.problems.passthroughProblem ?? oldData.problems.passthroughProblem ?? "",
      streamsProblem: newData.problems.streamsProblem ?? oldData.problems.streamsProblem ?? "",
    };
  }

  /** What drive threads need to read. Null where the device has no descriptor. */
  forThreads(): { readonly fd: number; readonly maps: DeviceMaps } | null {
    if (this.#fd === null) return null;
    this.#maps ??= new DeviceMaps(Math.max(mapBytesMin, Math.floor(this.#device.sizeBytes / deviceBytesPerMapByte)));
    return { fd: this.#fd, maps: this.#maps };
  }

  /** The event loop reads a container, perhaps because the threads do not know its places. */
  showToThreads({ key, extents }: Container): void {
    const container = Math.floor(key / 2);
    if (key >= 0 && key % 2 === Number(this.isEncrypted) && this.#maps?.has(container) === false) this.#maps.set(container, extents);
  }

  /** All its files are closed. */
  async close(): Promise<void> {
    await this.space.released();
    await this.medium.close();
  }
}

async function claimPatiently({ io, clock }: RawDeviceParts, device: BlockDevice): Promise<IoFile> {
  for (let left = device.users.length === 0 ? claimTries : 0; ; left--) {
    try {
      return await claim(io, device);
    } catch (reason) {
      if (CfsError.from(reason).code !== "BUSY" || left === 0) throw reason;
      await pause(clock, claimPauseMs);
    }
  }
}
