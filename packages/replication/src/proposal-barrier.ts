/**
 * Holds the proposals of a node's shards back, so that the states of all nodes can be cut at one
 * moment. While all nodes hold, nothing that follows from a change behind the cut can get before
 * it.
 *
 * Invariant: proposals pass in the order in which they came, also those of different shards.
 */
export class ProposalBarrier {
  /** Null while everything passes. The windows of the mounts bound it. */
  #waiting: (() => void)[] | null = null;

  get isHolding(): boolean {
    return this.#waiting !== null;
  }

  hold(): void {
    this.#waiting ??= [];
  }

  /** Calls `propose` when the barrier opens. */
  behind<Result>(propose: () => Promise<Result>): Promise<Result> {
    const waiting = this.#waiting;
    if (waiting === null) return propose();
    return new Promise((resolve) => waiting.push(() => resolve(propose())));
  }

  /** In one turn, or a later proposal could overtake one that has waited. */
  open(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = null;
    for (const go of waiting) go();
  }
}
