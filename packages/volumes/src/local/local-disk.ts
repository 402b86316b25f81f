/**
 * An open image of a chunk store. It cuts ranges at the borders of chunks, and fills holes.
 *
 * Reads and writes of whole blocks run together. A write runs alone if it changes a shared chunk,
 * or a part of a block, which it must read first.
 */
import { allEnded } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import { blockBytes, fenced } from "../backend.ts";
import type { Disk, Extent } from "../backend.ts";
import type { Chunk, ChunkStore, Image } from "./chunk-store.ts";

const blockBelow = (offsetBytes: number): number => Math.floor(offsetBytes / blockBytes);
const blockAbove = (offsetBytes: number): number => Math.ceil(offsetBytes / blockBytes);
const isAligned = (offsetBytes: number, { length }: Uint8Array): boolean => offsetBytes % blockBytes === 0 && length % blockBytes === 0;

export function blocksOf(bytes: Uint8Array, begin: number, count: number): Uint8Array {
  return count * blockBytes === bytes.length ? bytes : bytes.subarray(begin * blockBytes, (begin + count) * blockBytes);
}

function joined(work: Promise<void>[]): Awaitable<void> {
  return work.length > 1 ? allEnded(work) : work[0];
}

export class LocalDisk<C extends Chunk> implements Disk {
  readonly #store: ChunkStore<C>;
  readonly #image: Image<C>;

  constructor(store: ChunkStore<C>, image: Image<C>) {
    this.#store = store;
    this.#image = image;
  }

  read(offsetBytes: number, target: Uint8Array): Awaitable<void> {
    const { gate } = this.#image;
    const first = blockBelow(offsetBytes);
    if (isAligned(offsetBytes, target)) return gate.together(() => this.#readBlocks(first, target));
    return gate.together(async () => {
      const whole = Buffer.alloc((blockAbove(offsetBytes + target.length) - first) * blockBytes);
      await this.#readBlocks(first, whole);
      whole.copy(target, 0, offsetBytes % blockBytes);
    });
  }

  write(offsetBytes: number, data: Uint8Array): Awaitable<void> {
    const { gate } = this.#image;
    if (!isAligned(offsetBytes, data)) return gate.alone(() => this.#writeBytes(offsetBytes, data));
    const first = offsetBytes / blockBytes;
    const tried = gate.together<void | "shared">(() =>
      this.#isShared(first, first + data.length / blockBytes) ? "shared" : this.#writeBlocks(first, data),
    );
    const finish = (result: void | "shared"): Awaitable<void> =>
      result === "shared" ? gate.alone(() => this.#writeBlocks(first, data)) : undefined;
    return tried instanceof Promise ? tried.then(finish) : finish(tried);
  }

  zero(offsetBytes: number, lengthBytes: number): Promise<void> {
    const { blocksPerChunk } = this.#store;
    const endBytes = offsetBytes + lengthBytes;
    const [begin, end] = [blockAbove(offsetBytes), blockBelow(endBytes)];
    return this.#image.gate.alone(async () => {
      if (this.#image.writer !== this) throw fenced();
      if (begin >= end) return this.#writeBytes(offsetBytes, new Uint8Array(lengthBytes));
      await this.#writeBytes(offsetBytes, new Uint8Array(begin * blockBytes - offsetBytes));
      for (let index = Math.floor(begin / blocksPerChunk); index * blocksPerChunk < end; index++) {
        if (this.#image.chunks.get(index) === undefined) continue;
        const base = index * blocksPerChunk;
        await this.#store.zero(this.#image, index, Math.max(0, begin - base), Math.min(blocksPerChunk, end - base));
      }
      return this.#writeBytes(end * blockBytes, new Uint8Array(endBytes % blockBytes));
    });
  }

  flush(): Awaitable<void> {
    return this.#store.flush();
  }

  extents(offsetBytes: number, lengthBytes: number, countMax: number): Extent[] {
    const { blocksPerChunk } = this.#store;
    const endBytes = offsetBytes + lengthBytes;
    const extents: { lengthBytes: number; isHole: boolean }[] = [];
    for (let at = offsetBytes; at < endBytes;) {
      const index = Math.floor(blockBelow(at) / blocksPerChunk);
      const block = blockBelow(at) % blocksPerChunk;
      const blocks = this.#image.chunks.get(index)?.blocks;
      const isHole = blocks?.has(block) !== true;
      const end = Math.min(endBytes, (index * blocksPerChunk + (blocks?.runEnd(block, blocksPerChunk) ?? blocksPerChunk)) * blockBytes);
      const last = extents.at(-1);
      if (last?.isHole === isHole) last.lengthBytes += end - at;
      else if (extents.length < countMax) extents.push({ lengthBytes: end - at, isHole });
      else break;
      at = end;
    }
    return extents;
  }

  close(): Awaitable<void> {
    if (this.#image.writer === this) return this.flush();
  }

  #isShared(begin: number, end: number): boolean {
    const { blocksPerChunk } = this.#store;
    for (let index = Math.floor(begin / blocksPerChunk); index * blocksPerChunk < end; index++) {
      if ((this.#image.chunks.get(index)?.userCount ?? 0) > 1) return true;
    }
    return false;
  }

  #readBlocks(first: number, target: Uint8Array): Awaitable<void> {
    const { blocksPerChunk } = this.#store;
    const total = target.length / blockBytes;
    const work: Promise<void>[] = [];
    for (let done = 0; done < total;) {
      const chunk = this.#image.chunks.get(Math.floor((first + done) / blocksPerChunk));
      const block = (first + done) % blocksPerChunk;
      const limit = Math.min(blocksPerChunk, block + total - done);
      const count = (chunk?.blocks.runEnd(block, limit) ?? limit) - block;
      const part = blocksOf(target, done, count);
      const reading = chunk?.blocks.has(block) === true ? this.#store.read(chunk, block, part) : part.fill(0);
      if (reading instanceof Promise) work.push(reading);
      done += count;
    }
    return joined(work);
  }

  #writeBlocks(first: number, data: Uint8Array): Awaitable<void> {
    if (this.#image.writer !== this) throw fenced();
    const { blocksPerChunk } = this.#store;
    const total = data.length / blockBytes;
    const work: Promise<void>[] = [];
    for (let done = 0; done < total;) {
      const block = (first + done) % blocksPerChunk;
      const count = Math.min(blocksPerChunk - block, total - done);
      const writing = this.#store.write(this.#image, Math.floor((first + done) / blocksPerChunk), block, blocksOf(data, done, count));
      if (writing instanceof Promise) work.push(writing);
      done += count;
    }
    return joined(work);
  }

  async #writeBytes(offsetBytes: number, data: Uint8Array): Promise<void> {
    if (data.length === 0) return;
    const first = blockBelow(offsetBytes);
    const count = blockAbove(offsetBytes + data.length) - first;
    const whole = new Uint8Array(count * blockBytes);
    for (const edge of new Set([0, count - 1])) await this.#readBlocks(first + edge, blocksOf(whole, edge, 1));
    whole.set(data, offsetBytes % blockBytes);
    await this.#writeBlocks(first, whole);
  }
}
