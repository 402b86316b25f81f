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
/**
 * A chain of transactions takes three commits in a row, however short it is. A smaller window makes
 * it no quicker, and each of its commands dearer. So it gets that many times as long.
 */
const chainCommits = 3;

export class SendWindow {
  readonly #clock: Pick<Clock, "monotonicMs">;
  bytes: number = firstBytes;
  /** The command that is timed, 0 for none, and what was on its way with it. */
  #seq = 0;
  #aheadBytes = 0;
  /** When that command was submitted, or when the last one became durable. */
  #atMs = 0;
  #commits = 1;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** `aheadBytes` includes the command. */
  submitted(seq: number, aheadBytes: number, isInChain = false): void {
    // A chain becomes durable at once. The next command has little ahead, and so proves no rate.
    const provesMore = isInChain && aheadBytes > this.bytes && this.#aheadBytes < this.bytes / 2;
    if (isInChain || this.#seq === 0) this.#commits = isInChain ? chainCommits : 1;
    if (this.#seq !== 0 && !provesMore) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#atMs > idleMs) this.bytes = Math.min(this.bytes, firstBytes);
    [this.#seq, this.#aheadBytes, this.#atMs] = [seq, aheadBytes, nowMs];
  }

  progress(durableSeq: number): void {
    if (this.#seq === 0 || durableSeq < this.#seq) return;
    const nowMs = this.#clock.monotonicMs();
    const factor = Math.min(growthMax, (this.#commits * backlogMs) / (nowMs - this.#atMs));
    this.bytes = Math.max(factor < 1 ? bytesMin : this.bytes, this.#aheadBytes * factor);
    [this.#seq, this.#atMs] = [0, nowMs];
  }

  /** The numbers begin again. */
  reset(): void {
    this.#seq = 0;
  }
}
