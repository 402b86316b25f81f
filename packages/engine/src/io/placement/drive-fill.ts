/** How full the drives are, and what an S3 tier lets mounts write then. */
import type { Capacity } from "@cfs/drives";

/** From this share of the drives on, only a set in the bucket acknowledges a change. */
export const writeThroughShare = 0.95;
const creditBytesMax = 32 << 20;

export class DriveFill {
  readonly #capacity: Pick<Capacity, "report" | "availableBytes">;

  constructor(capacity: Pick<Capacity, "report" | "availableBytes">) {
    this.#capacity = capacity;
  }

  /** User data that would fit if the drives were empty. */
  get capacityBytes(): number {
    return Math.max(1, this.#capacity.report.emptyBytes);
  }

  /** From 0 for empty drives to 1 when only their reserve is free. */
  get share(): number {
    return Math.max(0, 1 - this.#capacity.availableBytes / this.capacityBytes);
  }

  /** So much of the reserve may be used while eviction will follow. */
  get creditBytes(): number {
    return Math.min(creditBytesMax, Math.floor(this.#capacity.report.freeBytes / 4));
  }
}
