/** How full the drives are, and what an S3 tier lets mounts write then. */
import { computeCapacity } from "@cfs/drives";
import type { Capacity, CapacityReport } from "@cfs/drives";
import type { SegmentStore } from "@cfs/storage";

/** From this share of the drives on, only a set in the bucket acknowledges a change. */
export const writeThroughShare = 0.95;
const creditBytesMax = 32 << 20;

export class DriveFill {
  readonly #capacity: Pick<Capacity, "report" | "availableBytes">;
  readonly #segments: Pick<SegmentStore, "table">;
  #empty: { readonly of: CapacityReport; readonly bytes: number } | null = null;

  constructor(capacity: Pick<Capacity, "report" | "availableBytes">, segments: Pick<SegmentStore, "table">) {
    this.#capacity = capacity;
    this.#segments = segments;
  }

  /** User data that would fit if the drives were empty. */
  get capacityBytes(): number {
    const { report } = this.#capacity;
    if (this.#empty?.of !== report) {
      const rooms = report.drives.map((room) => {
        const { host, domain, isLeaving = false } = this.#segments.table.find(({ index }) => index === room.drive) ?? {};
        return { ...room, host, domain, isLeaving, device: room.drive, freeBytes: room.totalBytes - room.reserveBytes, preparedBytes: 0 };
      });
      this.#empty = { of: report, bytes: Math.max(1, computeCapacity(rooms).freeBytes) };
    }
    return this.#empty.bytes;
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
