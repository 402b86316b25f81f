/** The rate and the remaining time of work that is counted in items, and has phases. */
import type { ItemProgress } from "@cfs/api";
import type { Clock } from "@cfs/core";

export type ItemCounts = Pick<ItemProgress, "phase" | "doneCount" | "totalCount">;

/** The rate is that of the last one or two such times. */
const windowMs = 60_000;
/** The first steps meet cold caches and code that is not compiled yet. */
const measuredMsMin = 5_000;

export class ItemPace {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #samples: (ItemCounts & { readonly atMs: number })[] = [];
  /** The wait for the first items, as for the freeze of all shards, says nothing of the rate. */
  #hasMoved = false;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** A total or a rate of 0 is unknown. An estimate that was too low grows with the work. */
  of(counts: ItemCounts): ItemProgress {
    const [{ phase, doneCount }, atMs, last] = [counts, this.#clock.monotonicMs(), this.#samples.at(-1)];
    const isNew = last?.phase !== phase || last.doneCount > doneCount;
    if (isNew || !this.#hasMoved) {
      this.#hasMoved = !isNew && doneCount > last.doneCount;
      this.#samples = [{ ...counts, atMs }];
    } else if (atMs - last.atMs >= windowMs) this.#samples = [last, { ...counts, atMs }];
    const first = this.#samples[0] ?? { doneCount, atMs };
    const perMs = atMs - first.atMs < measuredMsMin ? 0 : (doneCount - first.doneCount) / (atMs - first.atMs);
    const totalCount = counts.totalCount && Math.max(counts.totalCount, doneCount);
    const remainingMs = perMs === 0 || totalCount === 0 ? 0 : Math.round((totalCount - doneCount) / perMs);
    return { phase, doneCount, totalCount, countPerSecond: Math.round(1000 * perMs), remainingMs };
  }
}
