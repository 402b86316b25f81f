/** Buffers for records and file data. Using one again costs much less than touching new memory. */
import { recordBytesMax } from "../limits.ts";
import type { RecordMemory } from "./record-format.ts";

/** Node has a pool of its own for smaller buffers. */
const pooledBytesMin = 1024;
const keptCountMax = 32;
/**
 * On AMD Zen 3 and 4, the kernel copies four times slower if the target lies 1 to 31 bytes behind
 * the source in its page. Large memory begins at byte 16, file data at byte 0 in the page cache,
 * and behind a short header in a socket. So a large buffer begins in the middle of a page.
 */
const skippedBytes = 2032;

export class BufferPool implements RecordMemory {
  /** Each size holds a usual transfer with its headers. */
  readonly #classes = [9 << 10, 33 << 10, 129 << 10, recordBytesMax].map((sizeBytes) => ({ sizeBytes, free: [] as ArrayBufferLike[] }));

  /** The buffer has old content. */
  take(lengthBytes: number): Buffer {
    const fitting = lengthBytes < pooledBytesMin ? undefined : this.#classes.find(({ sizeBytes }) => sizeBytes >= lengthBytes);
    if (fitting === undefined) return Buffer.allocUnsafe(lengthBytes);
    return Buffer.from(fitting.free.pop() ?? new ArrayBuffer(skippedBytes + fitting.sizeBytes), skippedBytes, lengthBytes);
  }

  give(taken: Buffer): void {
    if (taken.length < pooledBytesMin) return;
    const { buffer } = taken;
    const free = this.#classes.find(({ sizeBytes }) => skippedBytes + sizeBytes === buffer.byteLength)?.free;
    if (free !== undefined && free.length < keptCountMax) free.push(buffer);
  }
}
