/**
 * Finds the keys that have changed behind the chain of a shard, page by page. A leader that has
 * just got its replica lacks them, and asks the other replicas.
 *
 * Invariant: a replica answers only if it has applied both the last entry of the chain and that of
 * the cut, each in its term. Any other chain can show entries that a damaged journal has lost.
 */
import { pause } from "@cfs/core";
import type { CallsOf } from "@cfs/engine";
import type { KvKey } from "@cfs/namespace";
import type { ChangesPage, NamespaceMachine } from "@cfs/replication";
import type { Chain } from "../bucket/stream.ts";
import type { TierContext } from "../tier-context.ts";

export type Position = Pick<Chain, "index" | "term">;

interface ChangeCalls {
  /** How far the replica can list the changes; null if it is no witness. */
  tierWitness(shard: number, chain: Position, cut: Position): Promise<number | null>;
  tierChanges(shard: number, afterIndex: number, index: number): Promise<ChangesPage | null>;
}

/** A follower applies an entry a little later than its leader. */
const [lookMs, looksMax] = [20, 100];

export function hasApplied({ appliedIndex, terms }: NamespaceMachine, { index, term }: Position): boolean {
  return index <= appliedIndex && term > 0 && term === terms.of(index);
}

export class ShardChanges {
  readonly #tier: TierContext;
  readonly #callsOf: CallsOf<ChangeCalls>;

  constructor(tier: TierContext) {
    this.#tier = tier;
    this.#callsOf = tier.engine.shards.offer<ChangeCalls>({
      tierWitness: (shard, chain, cut) => this.#witness(shard, chain, cut),
      tierChanges: (...span) => this.#page(...span),
    });
  }

  /** Pages can repeat keys. A last page of null says that nobody knows the rest. */
  async *between(shard: number, chain: Position, cut: Position): AsyncGenerator<readonly KvKey[] | null, void> {
    const tier = this.#tier;
    let knownIndex = chain.index;
    for await (const { node, index } of this.#witnesses(shard, chain, cut)) {
      while (knownIndex < index) {
        const span = [shard, knownIndex, index] as const;
        const page = await (node === null ? this.#page(...span) : tier.acrossRosters(() => this.#callsOf(node).tierChanges(...span)));
        if (page === null) break;
        yield page.keys;
        knownIndex = page.index;
      }
      if (knownIndex === index) return;
      knownIndex = chain.index;
    }
    yield null;
  }

  /** This node, as null, comes first. */
  async *#witnesses(shard: number, chain: Position, cut: Position): AsyncGenerator<{ node: number | null; index: number }, void> {
    const { engine, hasQueues } = this.#tier;
    if (hasApplied(engine.shards.replicaOf(shard), chain)) yield { node: null, index: cut.index };
    const others = hasQueues ? engine.shards.team.others : [];
    const positions = [chain, cut].map(({ index, term }) => ({ index, term })) as [Position, Position];
    const ends = await Promise.all(others.map(async (node) => this.#callsOf(node).tierWitness(shard, ...positions)));
    for (const [at, index] of ends.entries()) if (index !== null) yield { node: others[at] as number, index };
  }

  #page(shard: number, afterIndex: number, index: number): Promise<ChangesPage | null> {
    return this.#tier.engine.shards.replicaOf(shard).changedKeys(afterIndex, index);
  }

  async #witness(shard: number, chain: Position, cut: Position): Promise<number | null> {
    const { engine, clock } = this.#tier;
    for (let count = 0; count < looksMax; count++, await pause(clock, lookMs)) {
      const machine = engine.shards.replicaOf(shard);
      if (!hasApplied(machine, chain)) return null;
      if (machine.appliedIndex < cut.index || machine.isCutting) continue;
      machine.deferred.catchUp();
      machine.store();
      return hasApplied(machine, cut) ? machine.appliedIndex : null;
    }
    return null;
  }
}
