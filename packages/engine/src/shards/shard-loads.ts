/**
 * Counts the commands and requests of each shard, so that the coordinator can part busy shards.
 *
 * Only load that lasts is reported. A job that goes from one shard to the next would be gone before
 * a new leader could help it.
 */

export interface ShardLoad {
  readonly shard: number;
  readonly callsPerSecond: number;
}

const periodMs = 10_000;
const periodCount = 3;
/** A report covers at most so much of the past. */
export const loadMemoryMs: number = (periodCount + 1) * periodMs;

export class ShardLoads {
  /** By shard, in the present period. */
  #counts = new Map<number, number>();
  #sinceMs = Number.NEGATIVE_INFINITY;
  #periods: readonly ReadonlyMap<number, number>[] = [];
  #lasting: readonly ShardLoad[] = [];

  count(shard: number): void {
    this.#counts.set(shard, (this.#counts.get(shard) ?? 0) + 1);
  }

  /** The lowest rate of each shard in the last periods. A period ends with a call of this. */
  lasting(nowMs: number): readonly ShardLoad[] {
    const lengthMs = nowMs - this.#sinceMs;
    if (lengthMs < periodMs) return this.#lasting;
    const rates = new Map([...this.#counts].map(([shard, count]) => [shard, Math.floor((1_000 * count) / lengthMs)]));
    const periods = [...this.#periods.slice(1 - periodCount), rates];
    // The first period has no beginning, and so no load.
    this.#lasting = [...rates.keys()]
      .map((shard) => ({ shard, callsPerSecond: Math.min(...periods.map((period) => period.get(shard) ?? 0)) }))
      .filter(({ callsPerSecond }) => callsPerSecond > 0);
    [this.#periods, this.#counts, this.#sinceMs] = [periods, new Map<number, number>(), nowMs];
    return this.#lasting;
  }
}
