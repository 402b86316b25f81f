/**
 * Who may change the fragments of each shard on the drives of this node
 * (docs/adr/0086-fences-by-shard.md).
 *
 * A restart forgets all of it. That costs at most an orphan: no place is used twice, and a leader
 * frees only what no later leader can name.
 */
import { CfsError } from "@cfs/core";

/** The roster with the number `term` has given `shard` to `node`. */
export interface ShardTerm {
  readonly shard: number;
  readonly node: number;
  readonly term: number;
}

/** The right to change a drive: the term of one shard, or the epoch of a server of 0.3.0. */
export type WriterTerm = number | ShardTerm;

/** The term of a link or a drive whose changes each bring their `ShardTerm`. */
export const termByShard = 0;

interface Fence {
  /** The leader in the newest roster that is known, and that roster. */
  readonly node: number;
  readonly term: number;
  /** Invariant: a roster at least as new as this one had another leader, or this is 0. */
  readonly endedTerm: number;
}

export class ShardFences {
  readonly #fences = new Map<number, Fence>();
  /** The newest epoch ends all earlier terms of shards. */
  #epoch = 0;
  /** The newest term of any shard ends all earlier epochs. */
  #newestTerm = 0;

  follow({ epoch: term, owners }: { readonly epoch: number; readonly owners: readonly number[] }): void {
    // A dark shard has no successor.
    for (const [shard, node] of owners.entries()) if (node !== 0) this.#note({ shard, node, term });
  }

  #note({ shard, node, term }: ShardTerm): Fence {
    const known = this.#fences.get(shard) ?? { node, term: 0, endedTerm: 0 };
    if (term <= known.term) return known;
    const fence = { node, term, endedTerm: node === known.node ? known.endedTerm : known.term };
    this.#fences.set(shard, fence);
    this.#newestTerm = Math.max(this.#newestTerm, term);
    return fence;
  }

  /**
   * Throws STALE_HANDLE if the writer has a successor. A leader that keeps its shard passes,
   * whether it hears of a roster before or after this node.
   */
  admit(writer: WriterTerm): void {
    if (typeof writer === "number") {
      if (writer < this.#newestTerm) throw new CfsError("STALE_HANDLE", `term ${writer} has ended with roster ${this.#newestTerm}`);
      this.#epoch = Math.max(this.#epoch, writer);
      return;
    }
    const { node, endedTerm } = this.#note(writer);
    if (node !== writer.node || writer.term <= endedTerm || writer.term < this.#epoch)
      throw new CfsError("STALE_HANDLE", `term ${writer.term} of server ${writer.node} in shard ${writer.shard} has ended`);
  }
}
