/**
 * Limits the entries that a node has proposed and not yet applied, over all its shards.
 *
 * One turn of the event loop writes or applies all of them. With tens of thousands it takes
 * seconds, and then the other nodes take this one for dead.
 */

/** About 50 ms of work, and enough for 100,000 entries per second at a round trip of 10 ms. */
export const proposalsMax = 1_024;

export class ProposalWindow {
  #count = 0;
  #room: PromiseWithResolvers<void> | null = null;

  /** It never refuses. Only callers that can wait ask `whenRoom` first. */
  enter(): void {
    this.#count++;
  }

  leave(): void {
    if (--this.#count >= proposalsMax) return;
    this.#room?.resolve();
    this.#room = null;
  }

  /** Null when there is room. Each waiter may then propose one entry, so none of them starves. */
  whenRoom(): Promise<void> | null {
    return this.#count < proposalsMax ? null : (this.#room ??= Promise.withResolvers()).promise;
  }
}
