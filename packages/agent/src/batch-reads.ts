/**
 * `cat`: reads many ranges ahead, and sends them in their order.
 *
 * A reply lists its pieces: a length that ends a range, a negative length if the range goes on, or
 * a failure. A range that gets no slab is read at its turn, so a stopped program blocks nobody.
 */
import type { FileHandle, FileSystem } from "@cfs/library";
import { beginBatch } from "@cfs/library/streamed-batch";
import type { ReadResult, StreamedBatch } from "@cfs/library/streamed-batch";
import { failureOf } from "./call.ts";
import type { Call, Failure } from "./call.ts";
import { payloadBytesMax } from "./frame-format.ts";
import { LongRead } from "./long-read.ts";
import type { Range } from "./requests.ts";
import type { Slabs } from "./slabs.ts";

/** For all callers together, and the least for each. */
const [rangesAhead, rangesAheadMin] = [64, 4];
/** So many small ranges stay in the memory that has received them. A disk cache lends as many. */
const [borrowedMax, borrowedBytesMax] = [64, 128 << 10];
const noMemory = new Error("the range is read at its turn");

class Reply {
  readonly #call: Call;
  pieces: (number | Failure)[] = [];

  constructor(call: Call) {
    this.#call = call;
  }

  /** `fill` returns a short count only at the end of the file. */
  async add(lengthBytes: number, fill: (target: Buffer, offset: number) => number | Promise<number>): Promise<void> {
    const call = this.#call;
    for (let offset = 0, isLast = false; !isLast;) {
      // The program must copy a range twice if it is split.
      const wanted = Math.min(lengthBytes - offset, payloadBytesMax);
      if (call.replyBytes + wanted > payloadBytesMax) {
        await call.channel.sendMore({ part: this.pieces }, call.replyBytes);
        [this.pieces, call.replyBytes] = [[], 0];
      }
      const count = await fill(call.channel.space.subarray(call.replyBytes, call.replyBytes + wanted), offset);
      offset += count;
      call.replyBytes += count;
      isLast = count < wanted || offset === lengthBytes;
      this.pieces.push(isLast ? count : -count);
    }
  }
}

async function boundsOf(handle: FileHandle, { start, end }: Range): Promise<{ readonly position: number; readonly length: number }> {
  const { size } = await handle.stat();
  const inFile = (offset: number): number => (offset < 0 ? Math.max(0, size + offset) : Math.min(size, offset));
  return { position: inFile(start), length: Math.max(0, inFile(end) - inFile(start)) };
}

async function readFromEnd(fs: FileSystem, range: Range, allocate: (sizeBytes: number) => Buffer): Promise<ReadResult> {
  await using handle = await fs.open(range.path);
  const bounds = await boundsOf(handle, range);
  const { buffer, bytesRead } = await handle.read(allocate(bounds.length), bounds);
  return { lengthBytes: bytesRead, parts: [buffer.subarray(0, bytesRead)], release: () => undefined };
}

/** Fills the target, or copies all that the parts have behind the offset. */
function copyParts(parts: readonly Uint8Array[], target: Buffer, offset: number): number {
  let [count, skipBytes] = [0, offset];
  for (const part of parts) {
    const taken = part.subarray(skipBytes, skipBytes + target.length - count);
    target.set(taken, count);
    count += taken.length;
    skipBytes = Math.max(0, skipBytes - part.length);
  }
  return count;
}

async function readInTurn(fs: FileSystem, slabs: Slabs, range: Range, reply: Reply): Promise<void> {
  await using handle = await fs.open(range.path);
  const { position, length } = await boundsOf(handle, range);
  await using read = new LongRead(handle, slabs, position, position + length);
  await reply.add(length, (target) => read.next(target));
}

interface Fetched {
  readonly range: Range;
  slab: Buffer | null;
  isBorrowed: boolean;
  result?: ReadResult;
  reason?: unknown;
}

export class BatchReads {
  readonly #slabs: Slabs;
  #callCount = 0;
  #borrowedCount = 0;

  constructor(slabs: Slabs) {
    this.#slabs = slabs;
  }

  async cat(ranges: readonly Range[], call: Call): Promise<Reply["pieces"]> {
    const [reply, ahead] = [new Reply(call), [] as Promise<Fetched>[]];
    using batch = beginBatch(call.fs);
    this.#callCount++;
    try {
      for (const range of ranges) {
        ahead.push(this.#fetch(call.fs, batch, range));
        while (ahead.length >= Math.max(rangesAheadMin, rangesAhead / this.#callCount)) await this.#sendFirst(ahead, reply, call);
      }
      while (ahead.length > 0) await this.#sendFirst(ahead, reply, call);
      return reply.pieces;
    } finally {
      this.#callCount--;
      for (const fetched of await Promise.all(ahead)) this.#release(fetched);
    }
  }

  async #fetch(fs: FileSystem, batch: StreamedBatch, range: Range): Promise<Fetched> {
    const fetched: Fetched = { range, slab: null, isBorrowed: false };
    const { path, start, end } = range;
    try {
      fetched.result = await (start < 0 || end < 0
        ? readFromEnd(fs, range, (sizeBytes) => this.#slabFor(fetched, sizeBytes))
        : batch.read({ path, position: start, length: Math.max(0, end - start) }, (sizeBytes) => this.#memoryFor(fetched, sizeBytes)));
    } catch (reason) {
      fetched.reason = reason;
    }
    return fetched;
  }

  #memoryFor(fetched: Fetched, sizeBytes: number): Buffer | null {
    if (sizeBytes > borrowedBytesMax || this.#borrowedCount === borrowedMax) return this.#slabFor(fetched, sizeBytes);
    this.#borrowedCount++;
    fetched.isBorrowed = true;
    return null;
  }

  #slabFor(fetched: Fetched, sizeBytes: number): Buffer {
    fetched.slab = this.#slabs.lend(sizeBytes);
    if (fetched.slab === null) throw noMemory;
    return fetched.slab;
  }

  #release({ result, slab, isBorrowed }: Fetched): void {
    result?.release();
    this.#slabs.takeBack(slab);
    if (isBorrowed) this.#borrowedCount--;
  }

  async #sendFirst(ahead: Promise<Fetched>[], reply: Reply, { fs, channel }: Call): Promise<void> {
    const fetched = (await ahead.shift()) as Fetched;
    const { range, result, reason } = fetched;
    try {
      if (result !== undefined) await reply.add(result.lengthBytes, (target, offset) => copyParts(result.parts, target, offset));
      else if (reason === noMemory) await readInTurn(fs, this.#slabs, range, reply);
      else throw reason;
    } catch (failure) {
      channel.signal.throwIfAborted();
      reply.pieces.push(failureOf(failure));
    } finally {
      this.#release(fetched);
    }
  }
}
