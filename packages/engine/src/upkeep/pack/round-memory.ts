/**
 * The memory in which the packer's rounds keep their bytes. It is used again, because V8 marks its
 * whole heap for each 64 MB of fresh buffers. An idle server gives it back to the kernel.
 *
 * Invariant: an arena belongs to one call of `lend` at a time. Memory that is used again too early
 * would be stored as wrong bytes with a right checksum, so tests poison what is returned.
 */
import { assert, invariants } from "@cfs/core";
import type { Clock } from "@cfs/core";

/** The bytes are not cleared. */
export type TakeBytes = (sizeBytes: number) => Uint8Array;

const idleMs = 10_000;
const poison = 0xdb;

export class RoundMemory {
  readonly #clock: Pick<Clock, "after">;
  readonly #arenaBytesMax: number;
  /** At most as many as rounds have run at once. They grow and shrink in place. */
  readonly #free: ArrayBuffer[] = [];
  #cancelTimer: (() => void) | null = null;

  constructor(clock: Pick<Clock, "after">, arenaBytesMax: number) {
    this.#clock = clock;
    this.#arenaBytesMax = arenaBytesMax;
  }

  /** What `work` takes is its own until its promise settles. */
  async lend(work: (take: TakeBytes) => Promise<void>): Promise<void> {
    const arena = this.#free.pop() ?? new ArrayBuffer(0, { maxByteLength: this.#arenaBytesMax });
    let usedBytes = 0;
    let isLent = true;
    try {
      await work((sizeBytes) => {
        assert(isLent, "only a running round takes memory");
        // Snapshots can keep more bytes of a write than the write has.
        if (usedBytes + sizeBytes > arena.maxByteLength) return new Uint8Array(sizeBytes);
        usedBytes += sizeBytes;
        if (usedBytes > arena.byteLength) arena.resize(usedBytes);
        return new Uint8Array(arena, usedBytes - sizeBytes, sizeBytes);
      });
    } finally {
      isLent = false;
      if (invariants.enabled) new Uint8Array(arena).fill(poison);
      this.#free.push(arena);
      this.#cancelTimer?.();
      this.#cancelTimer = this.#clock.after(idleMs, () => this.#shrink(), "loose");
    }
  }

  /** It does not wait for a collection, which an idle server may never have. */
  #shrink(): void {
    for (const arena of this.#free) arena.resize(0);
  }

  /** To be called after the last round. */
  close(): void {
    this.#cancelTimer?.();
    this.#shrink();
  }
}
