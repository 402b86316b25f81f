/**
 * The free space of a cluster as a mount may count on it.
 *
 * A server learns only after a moment what the others have stored or reserved. So the mount takes
 * off what it has just sent to other servers. The result can be too low, and the vfs asks for the
 * exact figure before a write fails.
 */
import type { Clock } from "@cfs/core";
import type { Lane } from "./lane.ts";

/** After this time every server has measured the drives again. */
const lagMs = 2_000;

export class FreeSpace {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** Bytes by server, in this period and in the one before. */
  #spent: readonly [Map<Lane | null, number>, Map<Lane | null, number>] = [new Map(), new Map()];
  #period = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  spend(lane: Lane | null, bytes: number): void {
    const [now] = this.#recent();
    now.set(lane, (now.get(lane) ?? 0) + bytes);
  }

  /** What is left of the bytes that a server has reported. */
  left(lane: Lane, reportedBytes: number): number {
    let leftBytes = reportedBytes;
    for (const spent of this.#recent()) for (const [other, bytes] of spent) if (other !== lane) leftBytes -= bytes;
    return Math.max(0, leftBytes);
  }

  #recent(): readonly [Map<Lane | null, number>, Map<Lane | null, number>] {
    const period = Math.floor(this.#clock.monotonicMs() / lagMs);
    if (period !== this.#period) this.#spent = [new Map(), period === this.#period + 1 ? this.#spent[0] : new Map<Lane | null, number>()];
    this.#period = period;
    return this.#spent;
  }
}
