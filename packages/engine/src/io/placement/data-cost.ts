/**
 * What codes and copies make of the free space. `Capacity` counts in the usual layout. People want
 * to know what fits at rest, and admission must expect the dearest code of new data.
 *
 * Invariant: both are factors, so all three figures reach 0 together.
 */
import { rootInode } from "@cfs/core";
import type { Code, StorageSetting } from "@cfs/core";
import { rawCostOf, restingSpace } from "@cfs/drives";
import type { Capacity } from "@cfs/drives";
import { usualBytes } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";
import type { Goals } from "./goals.ts";
import type { Shards } from "../../shards/shards.ts";

export interface DataCostParts {
  readonly shards: Pick<Shards, "list">;
  readonly segments: Pick<SegmentStore, "planner" | "table">;
  readonly capacity: Pick<Capacity, "report" | "availableBytes">;
  readonly goals: Goals;
  readonly overview: {
    readonly census: { readonly codes: Iterable<Code & { readonly hasOwnCode: boolean; readonly storedBytes: number }> };
    readonly mover: { readonly waitingBytes: number; readonly dueBytes: number };
  };
}

/** The root's setting weighs as this share of the free space, so that a few files move nothing. */
const rootShare = 0.01;

/** Computes again only when one of the inputs is another object. */
export function lastResult<Result>(inputs: () => readonly unknown[], compute: () => Result): () => Result {
  let last: { readonly inputs: readonly unknown[]; readonly result: Result } | null = null;
  return () => {
    const now = inputs();
    if (last === null || last.inputs.some((one, at) => one !== now[at])) last = { inputs: now, result: compute() };
    return last.result;
  };
}

export class DataCost {
  readonly #parts: DataCostParts;
  readonly #writeFactor: () => number;
  readonly #restingFactor: () => number;

  constructor(parts: DataCostParts) {
    const { segments, goals, capacity } = parts;
    this.#parts = parts;
    this.#writeFactor = lastResult(
      () => [segments.planner, goals.settings],
      () => this.#findWriteFactor(),
    );
    this.#restingFactor = lastResult(
      () => [capacity.report, goals.settings],
      () => this.#findRestingFactor(),
    );
  }

  get rootSetting(): StorageSetting {
    const state = this.#parts.shards.list[0]?.state;
    return state === undefined ? {} : this.#parts.goals.settingOf(state, rootInode);
  }

  /** A new byte takes at most as much space as so many bytes in the usual layout. 1 or more. */
  get writeFactor(): number {
    return this.#parts.goals.settings.length === 0 ? 1 : this.#writeFactor();
  }

  /** So many resting bytes fit where one byte fits in the usual layout. */
  get restingFactor(): number {
    return this.#parts.goals.arePlain ? 1 : this.#restingFactor();
  }

  /** Resting data that fits before the reserve is touched. */
  get availableBytes(): number {
    return Math.floor(this.#parts.capacity.availableBytes * this.restingFactor);
  }

  /** The same with the reserve. */
  get freeBytes(): number {
    return Math.floor(this.#parts.capacity.report.freeBytes * this.restingFactor);
  }

  #findWriteFactor(): number {
    const { segments, goals } = this.#parts;
    const { targets } = segments.planner;
    const costs = goals.settings.map((setting) => rawCostOf(targets.fresh(goals.wishOf(setting, false))));
    return Math.max(1, Math.max(...new Set(costs)) / rawCostOf(targets.fresh({})));
  }

  #findRestingFactor(): number {
    const { segments, capacity, goals } = this.#parts;
    const { drives, availableBytes } = capacity.report;
    if (availableBytes === 0) return 1;
    const free = new Map(drives.map(({ drive, freeBytes, reserveBytes }) => [drive, Math.max(0, freeBytes - reserveBytes)]));
    const measured = segments.table.filter(({ index, isLeaving }) => !isLeaving && free.has(index));
    const sized = measured.map((one) => ({ ...one, bytes: free.get(one.index) ?? 0 }));
    // While drives are missing, `availableBytes` can count with another layout than these alone
    // have.
    const plainBytes = usualBytes(sized);
    if (plainBytes === 0) return 1;
    const { bytes, cost } = restingSpace(sized, this.rootSetting.redundancy);
    return (bytes / plainBytes) * (goals.settings.length === 0 ? 1 : cost / this.#mixedCost(cost, 1 + bytes * rootShare));
  }

  /** Further data is expected to go to the directories that have got the present data. */
  #mixedCost(rootCost: number, rootBytes: number): number {
    const { census, mover } = this.#parts.overview;
    let [bytes, rawBytes, pendingBytes] = [rootBytes, rootBytes * rootCost, mover.waitingBytes + mover.dueBytes];
    for (const load of census.codes) {
      const leavingBytes = load.hasOwnCode ? 0 : Math.min(pendingBytes, load.storedBytes);
      pendingBytes -= leavingBytes;
      bytes += load.storedBytes - leavingBytes;
      rawBytes += (load.storedBytes - leavingBytes) * rawCostOf(load);
    }
    return rawBytes / bytes;
  }
}
