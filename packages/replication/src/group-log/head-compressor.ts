/**
 * Compresses long heads of the log, where that saves a block (decision 0118).
 *
 * Entries of one stream of writes differ in a few bytes, and so do the swaps of the packer. The
 * event loop does the work, so it has a budget: about a hundredth of a slow core.
 */
import type { Clock } from "@cfs/core";
import { compressRecords } from "./compressed-head.ts";

const savedBytesMin = 4096;
const [periodMs, periodBytes] = [1_000, 1 << 20];
/** To set up the compressor takes as long as so many bytes. */
const callBytes = 16 << 10;
/** A longer head would hold up the event loop. */
const headBytesMax = 256 << 10;

export class HeadCompressor {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #periodEndMs = 0;
  #leftBytes = 0;
  /** Releases before rules 11 cannot read such heads. */
  isPermitted = false;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Returns the head itself, or a shorter one with the same records. */
  shorten(head: Uint8Array): Uint8Array {
    if (!this.isPermitted || head.length <= savedBytesMin || head.length > headBytesMax) return head;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#periodEndMs) [this.#periodEndMs, this.#leftBytes] = [nowMs + periodMs, periodBytes];
    if (this.#leftBytes <= 0) return head;
    this.#leftBytes -= callBytes + head.length;
    const compressed = compressRecords(head);
    return compressed.length + savedBytesMin <= head.length ? compressed : head;
  }
}
