/**
 * Gives the raw devices of this node the signature by which other programs see that they are in
 * use. Release 0.5.0 refuses a device with any signature, so it waits until the upgrade is final.
 */
import { CfsError, Periodic, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { AttachedDevice } from "@cfs/storage";

export interface DeviceSignerParts {
  /** The drives in service. */
  readonly open: readonly { readonly path: string; readonly device: AttachedDevice | null }[];
  readonly isUpgradeFinal: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

const intervalMs = 1_000;

export class DeviceSigner {
  readonly #parts: DeviceSignerParts;
  readonly #rounds: Periodic;
  /**
   * A drive whose signature fails is taken out by its next probe, and comes back as another object.
   */
  readonly #begun = new WeakSet<AttachedDevice>();

  constructor(parts: DeviceSignerParts) {
    this.#parts = parts;
    this.#rounds = new Periodic(parts, { intervalMs, failure: "signing the raw devices failed" }, () => this.sign());
    this.#rounds.start(0);
  }

  /** It never rejects, and does not wait long for a device that hangs. */
  async sign(): Promise<void> {
    const { open, isUpgradeFinal, clock, logger } = this.#parts;
    const signings: Promise<void>[] = [];
    for (const { path, device } of open) {
      if (device === null || this.#begun.has(device) || !isUpgradeFinal()) continue;
      this.#begun.add(device);
      const warn = (reason: unknown): void => logger.warn("a raw device got no signature", { path, reason: CfsError.from(reason).message });
      signings.push(device.sign().catch(warn));
    }
    if (signings.length > 0) await waitAtMost(clock, intervalMs, Promise.all(signings));
  }

  /** A server that stops at once, as in a set-up, must not leave devices that look empty. */
  async close(): Promise<void> {
    await this.#rounds.close();
    await this.sign();
  }
}
