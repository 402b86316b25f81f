/**
 * Buffers for the payloads of writes: copied into once, sent from, and used again.
 *
 * Why a pool: memory that was never touched costs 6 to 10 µs per page on first use, and a fresh large buffer per write
 * over 1 ms; a buffer that comes back is warm. Size classes are powers of two from 256 B to 1 MiB; a class takes its buffers
 * from slabs of 1 MiB. Freed buffers are used last in, first out. A class that needs a slab first takes an unused one of
 * another class, so the pool grows with what is on its way at once, and not with each new size of writes.
 * Invariant: slabs never exceed `bytesMax` together; past it a write gets memory of its own that is not pooled.
 */
import { assert, Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";

const classBytesMin = 256;
export const pieceBytesMax: number = 1 << 20;
/** Slabs beyond this number are freed when they were not used for `idleMs`. */
const keptSlabCount = 8;
const idleMs = 2_000;

interface Slab {
  readonly bytes: Uint8Array;
  /** Index of the class that it is cut for. */
  index: number;
  usedCount: number;
  /** Since the last trim. */
  wasUsed: boolean;
}

interface SlabBuffer {
  readonly slab: Slab;
  readonly buffer: Uint8Array;
}

/** Bytes of one payload in pieces of at most 1 MiB. `release` gives the memory back, once. */
export interface PooledPayload {
  readonly parts: readonly Uint8Array[];
  /** What the payload occupies, at least its length. */
  readonly memoryBytes: number;
  readonly release: () => void;
  /** Its pooled memory may hold other bytes now. */
  readonly isReleased?: boolean;
  /** Of a payload that may grow: the whole buffer, which begins with its only part. */
  readonly buffer?: Uint8Array | undefined;
}

export interface WriteMemoryOptions {
  /** Slabs together, bytes; 0 pools nothing. Default 96 MiB. */
  readonly bytesMax: number;
}

/** Where slabs come from. */
export interface Slabs {
  /** Null when there is none left. Then the slab is ordinary memory. */
  allocate(lengthBytes: number): Uint8Array | null;
  free(slab: Uint8Array): void;
}

export interface WriteMemoryParts {
  readonly clock: Pick<Clock, "after">;
  readonly logger: Pick<Logger, "warn">;
  readonly slabs?: Slabs | undefined;
}

export class WriteMemory {
  readonly #bytesMax: number;
  readonly #source: Slabs | undefined;
  readonly #trims: Periodic;
  readonly #free: SlabBuffer[][] = [];
  #slabs: Slab[] = [];

  constructor(parts: WriteMemoryParts, options: WriteMemoryOptions) {
    this.#bytesMax = options.bytesMax;
    this.#source = parts.slabs;
    this.#trims = new Periodic(parts, { intervalMs: idleMs, failure: "freeing the memory of writes failed" }, () => this.#trim());
    for (let bytes = classBytesMin; bytes <= pieceBytesMax; bytes *= 2) this.#free.push([]);
  }

  /** Buffers that were handed out and have not come back. */
  get buffersInUse(): number {
    return this.#slabs.reduce((sum, { usedCount }) => sum + usedCount, 0);
  }

  get slabBytes(): number {
    return this.#slabs.length * pieceBytesMax;
  }

  /** Copies `data` (borrowed). */
  copy(data: Uint8Array): PooledPayload {
    if (data.length <= pieceBytesMax) return this.#copyOne(data);
    const pieces: PooledPayload[] = [];
    for (let at = 0; at < data.length; at += pieceBytesMax) {
      pieces.push(this.#copyOne(data.subarray(at, Math.min(at + pieceBytesMax, data.length))));
    }
    return {
      parts: pieces.map((piece) => piece.parts[0] as Uint8Array),
      memoryBytes: pieces.reduce((sum, piece) => sum + piece.memoryBytes, 0),
      release: () => {
        for (const piece of pieces) piece.release();
      },
    };
  }

  /** As `copy`, into a buffer of `capacityBytes` or more (at most 1 MiB) if the pool has one. */
  copyToGrow(data: Uint8Array, capacityBytes: number): PooledPayload {
    return this.#copyOne(data, capacityBytes);
  }

  #copyOne(data: Uint8Array, capacityBytes = data.length): PooledPayload {
    const index = classOf(capacityBytes);
    const taken = this.#free[index]?.pop() ?? this.#grow(index);
    if (taken === null) {
      const own = Buffer.allocUnsafeSlow(data.length);
      own.set(data);
      return { parts: [own], memoryBytes: data.length, release: () => {} };
    }
    const { slab, buffer } = taken;
    buffer.set(data);
    slab.usedCount++;
    slab.wasUsed = true;
    const payload = {
      parts: [buffer.length === data.length ? buffer : buffer.subarray(0, data.length)],
      memoryBytes: buffer.length,
      buffer: capacityBytes > data.length ? buffer : undefined,
      isReleased: false,
      release: () => {
        assert(!payload.isReleased, "a pooled payload is released once");
        payload.isReleased = true;
        slab.usedCount--;
        this.#free[index]?.push(taken);
      },
    };
    return payload;
  }

  /** Adds a slab to a class and returns one buffer of it; null when the pool is as large as it may be. */
  #grow(index: number): SlabBuffer | null {
    const slab = this.#unusedSlab() ?? this.#newSlab();
    if (slab === null) return null;
    slab.index = index;
    const bytes = classBytesMin << index;
    for (let at = pieceBytesMax - bytes; at > 0; at -= bytes)
      this.#free[index]?.push({ slab, buffer: slab.bytes.subarray(at, at + bytes) });
    return { slab, buffer: slab.bytes.subarray(0, bytes) };
  }

  /** Takes a slab from its class. Each class keeps one, or two classes would cut it in turns. */
  #unusedSlab(): Slab | null {
    const seen = new Set<number>();
    for (const slab of this.#slabs) {
      if (slab.usedCount === 0 && seen.has(slab.index)) {
        this.#free[slab.index] = (this.#free[slab.index] as SlabBuffer[]).filter((one) => one.slab !== slab);
        return slab;
      }
      seen.add(slab.index);
    }
    return null;
  }

  #newSlab(): Slab | null {
    if (this.slabBytes + pieceBytesMax > this.#bytesMax) return null;
    const slab = {
      bytes: this.#source?.allocate(pieceBytesMax) ?? Buffer.allocUnsafeSlow(pieceBytesMax),
      index: 0,
      usedCount: 0,
      wasUsed: true,
    };
    if (this.#slabs.push(slab) > keptSlabCount) this.#trims.start();
    return slab;
  }

  #trim(): "done" | void {
    const idle = new Set(
      this.#slabs.filter(({ usedCount, wasUsed }) => usedCount === 0 && !wasUsed).slice(0, this.#slabs.length - keptSlabCount),
    );
    for (const [index, free] of this.#free.entries()) this.#free[index] = free.filter(({ slab }) => !idle.has(slab));
    for (const { bytes } of idle) this.#source?.free(bytes);
    this.#slabs = this.#slabs.filter((slab) => !idle.has(slab));
    for (const slab of this.#slabs) slab.wasUsed = false;
    if (this.#slabs.length <= keptSlabCount) return "done";
  }

  close(): Promise<void> {
    return this.#trims.close();
  }
}

function classOf(lengthBytes: number): number {
  return lengthBytes <= classBytesMin ? 0 : 24 - Math.clz32(lengthBytes - 1);
}
