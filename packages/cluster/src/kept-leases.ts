/**
 * Carries over from one epoch to the next which mounts have leases in which slots. A request then
 * waits only for the claims of those mounts, and not for every mount that is late.
 *
 * Invariant: that counts only for a shard which this node still leads in the same Raft term. So no
 * other node has served the shard in between, however many epochs this one has missed.
 */
import type { Shards } from "@cfs/engine";
import type { Sharing } from "@cfs/session/server";

export class KeptLeases {
  #last: { readonly terms: Shards["terms"]; readonly sharing: Sharing } | null = null;

  /** To be called before the node takes the first mount of an epoch. */
  passOn({ terms, count }: Pick<Shards, "terms" | "count">, sharing: Sharing): void {
    const { terms: before, sharing: earlier } = this.#last ?? {};
    this.#last = { terms, sharing };
    const kept = new Set([...terms].flatMap(([shard, term]) => (before?.get(shard) === term ? shard : [])));
    if (earlier !== undefined) sharing.inherit(earlier, (slot) => kept.has(slot % count));
  }
}
