/**
 * Memory for what the server sends: buffers in size classes that are used again, because touching
 * fresh memory costs more than filling it.
 *
 * Bounded: past `keptBytesMax` a buffer that comes back is left to the garbage collector. Beyond
 * 48 MiB, buffers are freed when nobody has needed them for a while.
 */
import { assert } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { PayloadPool } from "@cfs/rpc";

const pageBytes = 4096;
/**
 * A large buffer of malloc begins 16 bytes behind a page. On AMD Zen 3 and 4 the kernel copies
 * pages to such a place four times slower. With this lead, a payload begins at a page.
 */
const leadBytes = pageBytes - 16;
/** A whole fragment has a header page, and its share of the chunk table. */
const extraBytes = 4 * pageBytes;
/** It holds the read-ahead of the kernel and that of one reader. */
const alwaysKeptBytes = 48 << 20;
const trimMs = 2_000;

export class PayloadMemory implements PayloadPool {
  readonly #free = new Map<number, ArrayBuffer[]>();
  readonly #keptBytesMax: number;
  readonly #clock: Pick<Clock, "after">;
  #keptBytes = 0;
  /** The least that was kept since the last trim. Null: no trim is due. */
  #unusedBytes: number | null = null;

  constructor(clock: Pick<Clock, "after">, keptBytesMax: number = alwaysKeptBytes) {
    this.#clock = clock;
    this.#keptBytesMax = keptBytesMax;
  }

  allocate(lengthBytes: number): Uint8Array {
    const size = classOf(lengthBytes);
    const kept = this.#free.get(size)?.pop();
    if (kept) this.#keptBytes -= size;
    this.#unusedBytes &&= Math.min(this.#unusedBytes, this.#keptBytes);
    return new Uint8Array(kept ?? new ArrayBuffer(size), size % pageBytes, lengthBytes);
  }

  /** Any part of a payload stands for the whole. */
  release({ buffer }: Uint8Array): void {
    const size = buffer.byteLength;
    assert(buffer instanceof ArrayBuffer && size === classOf(size - (size % pageBytes)), "the buffer came from here");
    if (this.#keptBytes + size > this.#keptBytesMax) return;
    this.#keptBytes += size;
    const free = this.#free.get(size);
    if (free) free.push(buffer);
    else this.#free.set(size, [buffer]);
    this.#planTrim();
  }

  #planTrim(): void {
    if (this.#unusedBytes !== null || this.#keptBytes <= alwaysKeptBytes) return;
    this.#unusedBytes = this.#keptBytes;
    this.#clock.after(trimMs, () => this.#trim());
  }

  #trim(): void {
    const wantedBytes = Math.max(alwaysKeptBytes, this.#keptBytes - (this.#unusedBytes ?? 0));
    for (const [size, free] of this.#free) {
      // An idle process collects no garbage, but this frees the memory at once.
      for (; this.#keptBytes > wantedBytes && free.length > 0; this.#keptBytes -= size) free.shift()?.transfer(0);
    }
    this.#unusedBytes = null;
    this.#planTrim();
  }
}

/** A power of two. From 128 KiB on, the lead and the extra bytes of a fragment come on top. */
function classOf(lengthBytes: number): number {
  if (lengthBytes <= 64 << 10) return powerOfTwo(Math.max(lengthBytes, pageBytes));
  return leadBytes + extraBytes + powerOfTwo(Math.max(lengthBytes - extraBytes, 128 << 10));
}

function powerOfTwo(atLeast: number): number {
  return 2 ** (32 - Math.clz32(atLeast - 1));
}
