/**
 * One pass of a rebalance: fragments move from the drives that have the most for their size to
 * those that have the least. Each node does that for the segments of its own shards. Pure.
 *
 * Invariant: each move lowers the sum of load² / size over the drives, so the passes come to an
 * end.
 */
import type { PlannedDrive, PlannedSegment, Planner } from "./planner.ts";

export interface BalanceMove {
  readonly fragment: number;
  readonly to: number;
}

/** A smaller difference between the loads of two drives is not worth a move. */
const loadMargin = 1.03;
/** Journal, state and other programs also fill a drive. Of its size. */
const freeMargin = 0.02;

interface Load {
  readonly drive: PlannedDrive;
  readonly sizeBytes: number;
  bytes: number;
}

const fillOf = ({ bytes, sizeBytes }: Load, moreBytes = 0): number => (bytes + moreBytes) / sizeBytes;

export class Balance {
  readonly planner: Planner;
  readonly #loads: ReadonlyMap<number, Load>;
  /** The emptiest is the first. */
  readonly #takers: Load[];

  /** `bytesOn`: the fragments that a drive has of the segments which this pass will see. */
  constructor(planner: Planner, bytesOn: (drive: number) => number) {
    const loads = planner.writable.map((drive) => ({
      drive,
      sizeBytes: planner.rooms.get(drive.index)?.sizeBytes ?? drive.weight ?? 1,
      bytes: bytesOn(drive.index),
    }));
    this.planner = planner;
    this.#loads = new Map(loads.map((load) => [load.drive.index, load]));
    this.#takers = loads.filter(({ drive }) => drive.isAvoided !== true);
    this.#sort();
  }

  /** At most one move for a segment. It counts as done. */
  next(segment: PlannedSegment & { readonly fragmentBytes: number }): BalanceMove | null {
    const { places, fragmentBytes } = segment;
    const givers = places.flatMap(({ drive }) => this.#loads.get(drive) ?? []);
    if (givers.length < places.length) return null;
    const keptClass = this.planner.keptClassOf(segment);
    for (const from of givers.toSorted((one, other) => fillOf(other) - fillOf(one))) {
      const fragment = givers.indexOf(from);
      for (const to of this.#takers) {
        if (fillOf(to) * loadMargin >= fillOf(from)) break;
        if (keptClass !== undefined && to.drive.driveClass !== keptClass) continue;
        if (fillOf(to, fragmentBytes) > fillOf(from, -fragmentBytes)) continue;
        if (this.#freeShareOf(to) + freeMargin < this.#freeShareOf(from)) continue;
        if (!this.planner.mayMove(segment, fragment, to.drive.index)) continue;
        from.bytes -= fragmentBytes;
        to.bytes += fragmentBytes;
        this.#sort();
        return { fragment, to: to.drive.index };
      }
    }
    return null;
  }

  /** The drives above the mean of their class that another one can relieve, the fullest first. */
  get givers(): { readonly drive: number; readonly excessBytes: number }[] {
    const isByClass = this.planner.targets.classes.length > 1;
    const classes = Map.groupBy(this.#loads.values(), ({ drive }) => isByClass && drive.driveClass);
    return [...classes.values()].flatMap((loads) => {
      const meanFill = loads.reduce((sum, { bytes }) => sum + bytes, 0) / loads.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
      const relieves = (from: Load, to: Load): boolean =>
        !to.drive.isAvoided && fillOf(to) * loadMargin < fillOf(from) && this.#freeShareOf(to) + freeMargin >= this.#freeShareOf(from);
      return loads
        .filter((from) => fillOf(from) > meanFill && loads.some((to) => relieves(from, to)))
        .sort((one, other) => fillOf(other) - fillOf(one))
        .map(({ drive, bytes, sizeBytes }) => ({ drive: drive.index, excessBytes: Math.ceil(bytes - meanFill * sizeBytes) }));
    });
  }

  #freeShareOf({ drive, sizeBytes }: Load): number {
    return Math.min(1, (this.planner.rooms.get(drive.index)?.freeBytes ?? sizeBytes) / sizeBytes);
  }

  #sort(): void {
    this.#takers.sort((one, other) => fillOf(one) - fillOf(other));
  }
}
