/**
 * How much a mount may have on its way: about what has become durable in one second.
 *
 * A mount gives a lease back behind all its commands, so others wait for its backlog. On a slow
 * link a limit in bytes would be a minute. As in TCP, the window starts small, grows while commands
 * come back quickly, and starts small again after a pause. One command at a time is timed.
 */
import type { Clock } from "@cfs/core";

const backlogMs = 1_000;
const firstBytes = 2 << 20;
const bytesMin = 256 << 10;
/** A link can pass a small burst much faster than a stream. */
const growthMax = 4;
/** After so long without commands, the mount may be on another network. */
const idleMs = 5_000;

export class SendWindow {
  readonly #clock: Pick<Clock, "monotonicMs">;
  bytes: number = firstBytes;
  /** The command that is timed, 0 for none, and what was on its way with it. */
  #seq = 0;
  #aheadBytes = 0;
  /** When that command was submitted, or when the last one became durable. */
  #atMs = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** `aheadBytes` includes the command. */
  submitted(seq: number, aheadBytes: number): void {
    if (this.#seq !== 0) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#atMs > idleMs) this.bytes = Math.min(this.bytes, firstBytes);
    [this.#seq, this.#aheadBytes, this.#atMs] = [seq, aheadBytes, nowMs];
  }

  progress(durableSeq: number): void {
    if (this.#seq === 0 || durableSeq < this.#seq) return;
    const nowMs = this.#clock.monotonicMs();
    const factor = Math.min(growthMax, backlogMs / (nowMs - this.#atMs));
    this.bytes = Math.max(factor < 1 ? bytesMin : this.bytes, this.#aheadBytes * factor);
    [this.#seq, this.#atMs] = [0, nowMs];
  }

  /** The numbers begin again. */
  reset(): void {
    this.#seq = 0;
  }
}
