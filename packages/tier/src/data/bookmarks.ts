/**
 * How far a worker has come in each shard. The shard stores it whenever the work since is worth a
 * commit, so a start or a fail-over repeats at most about a page.
 */
import type { Shard } from "@cfs/replication";
import type { TierContext } from "../tier-context.ts";

const unstoredMax = 256;

export class Bookmarks {
  readonly #tier: TierContext;
  readonly #name: string;
  /** By tenure. */
  readonly #known = new WeakMap<object, { numbers: readonly number[]; unstoredCount: number }>();

  /** `name` is stored, so it never changes. */
  constructor(tier: TierContext, name: string) {
    this.#tier = tier;
    this.#name = name;
  }

  #entry(shard: Shard): { numbers: readonly number[]; unstoredCount: number } {
    const tenure = this.#tier.engine.shards.tenures.at(shard.id - 1) ?? shard;
    const entry = this.#known.get(tenure) ?? { numbers: shard.state.tierTasks.numbersOf("marks", this.#name) ?? [], unstoredCount: 0 };
    this.#known.set(tenure, entry);
    return entry;
  }

  /** Empty at first, and after damage. */
  of(shard: Shard): readonly number[] {
    return this.#entry(shard).numbers;
  }

  /** `readCount`: the items that a repetition would read again. */
  async set(shard: Shard, numbers: readonly number[], readCount: number): Promise<void> {
    shard.mustLead();
    const entry = this.#entry(shard);
    entry.numbers = numbers.map((number) => Math.max(0, Math.min(Number.MAX_SAFE_INTEGER, Math.floor(number))));
    entry.unstoredCount += readCount;
    if (entry.unstoredCount < unstoredMax || !shard.state.tierTasks.areKept) return;
    await this.#tier.commitIn(shard, [{ kind: "addTask", queue: "marks", name: this.#name, numbers: entry.numbers }]);
    entry.unstoredCount = 0;
  }
}
