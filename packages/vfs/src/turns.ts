/**
 * To pass a slot from mount to mount takes some milliseconds. So a mount that just got a slot uses
 * it for a turn first. The turn ends early when the mount does nothing with the slot.
 */
import type { Clock } from "@cfs/core";

const turnMs = 50;
const idleMs = 4;

export class Turns {
  readonly #clock: Clock;
  readonly #bySlot: Map<number, { readonly endMs: number; usedMs: number }> = new Map();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  begin(slot: number): void {
    const nowMs = this.#clock.monotonicMs();
    this.#bySlot.set(slot, { endMs: nowMs + turnMs, usedMs: nowMs });
  }

  use(slot: number): void {
    const turn = this.#bySlot.size === 0 ? undefined : this.#bySlot.get(slot);
    if (turn !== undefined) turn.usedMs = this.#clock.monotonicMs();
  }

  /** Returns 0 when the turn has ended. */
  leftMs(slot: number): number {
    const turn = this.#bySlot.get(slot);
    if (turn === undefined) return 0;
    const leftMs = Math.max(0, Math.min(turn.endMs, turn.usedMs + idleMs) - this.#clock.monotonicMs());
    if (leftMs === 0) this.#bySlot.delete(slot);
    return leftMs;
  }

  clear(): void {
    this.#bySlot.clear();
  }
}
