/**
 * A question to all servers that the polls of dashboards share in a large cluster.
 *
 * Invariant: however many browsers poll, one round is under way at most, and one begins in 10 s.
 */
import { CfsError, waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { smallClusterNodesMax } from "@cfs/engine";
import type { Ports } from "@cfs/engine";

export const roundMs = 10_000;
/** A server that hangs must not hold up a page. */
export const pollPatienceMs = 150;

/** A small cluster can afford to ask all servers for each poll. */
export function isSharedPoll({ table }: Ports<"table">, isPoll: boolean = false): boolean {
  return isPoll && table.nodes.length > smallClusterNodesMax;
}

export class SharedRound<Result> {
  readonly #clock: Clock;
  readonly #ask: () => Promise<Result>;
  #beganMs = Number.NEGATIVE_INFINITY;
  #running: Promise<void> | null = null;
  #last: { readonly atMs: number; readonly outcome: Result | CfsError } | null = null;

  constructor(clock: Clock, ask: () => Promise<Result>) {
    this.#clock = clock;
    this.#ask = ask;
  }

  /** The result of a recent round. Null if there is none, and the new one takes long. */
  async recent(): Promise<Result | null> {
    const nowMs = this.#clock.monotonicMs();
    if (this.#last !== null && nowMs - this.#last.atMs > 2 * roundMs) this.#last = null;
    if (this.#running === null && nowMs - this.#beganMs >= roundMs) {
      this.#beganMs = nowMs;
      this.#running = this.#round();
    }
    if (this.#last === null && this.#running !== null) await waitAtMost(this.#clock, pollPatienceMs, this.#running);
    const outcome = this.#last?.outcome ?? null;
    if (outcome instanceof CfsError) throw outcome;
    return outcome;
  }

  async #round(): Promise<void> {
    const outcome = await this.#ask().catch((reason: unknown) => CfsError.from(reason));
    this.#last = { atMs: this.#clock.monotonicMs(), outcome };
    this.#running = null;
  }
}
