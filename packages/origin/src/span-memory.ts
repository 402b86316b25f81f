/**
 * The memory of large requests. A fresh buffer costs a page fault for each 4 KiB, and makes V8
 * collect its heap, so a stream uses the same ones again.
 *
 * Invariant: a buffer is used again only after each holder has given it back. One that is never
 * given back goes to the collector.
 */
import { assert, pause } from "@cfs/core";
import type { Clock } from "@cfs/core";

/** The size of most requests of a stream. */
export const spanBytes: number = 8 << 20;
const freeMax = 8;
/** After so long without a new span, the free buffers go. */
const keptMs = 250;

export class SpanBuffer {
  readonly #memory: SpanMemory;
  #bytes: Uint8Array | undefined;
  #holdCount = 0;

  constructor(memory: SpanMemory) {
    this.#memory = memory;
  }

  /** Undefined for a shorter request. */
  take(lengthBytes: number): Uint8Array | undefined {
    assert(this.#holdCount > 0, "a span is held while it is used");
    return (this.#bytes = this.#memory.take(lengthBytes));
  }

  /** Returns the function that ends the hold. It may be called twice. */
  hold(): () => void {
    let isHeld = true;
    this.#holdCount++;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      if (--this.#holdCount === 0 && this.#bytes !== undefined) this.#memory.give(this.#bytes);
    };
  }
}

export class SpanMemory {
  readonly #clock: Clock;
  readonly #own: (work: Promise<void>) => void;
  #free: Uint8Array[] | null = null;
  #takenCount = 0;

  constructor(clock: Clock, own: (work: Promise<void>) => void) {
    this.#clock = clock;
    this.#own = own;
  }

  take(lengthBytes: number): Uint8Array | undefined {
    if (lengthBytes !== spanBytes) return undefined;
    this.#takenCount++;
    if (this.#free === null) this.#own(this.#keep());
    return this.#free?.pop() ?? new Uint8Array(Buffer.allocUnsafeSlow(lengthBytes).buffer);
  }

  give(bytes: Uint8Array): void {
    if (this.#free !== null && this.#free.length < freeMax) this.#free.push(bytes);
  }

  async #keep(): Promise<void> {
    this.#free = [];
    for (let count = 0; count < this.#takenCount;) {
      count = this.#takenCount;
      await pause(this.#clock, keptMs);
    }
    this.#free = null;
  }
}
