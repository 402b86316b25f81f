/** Chunks of 64 KiB in the memory of this process. They end with it. */
import { CfsError, formatBytes } from "@cfs/core";
import { blockBytes } from "../backend.ts";
import { BlockSet } from "./block-set.ts";
import { ImageTable } from "./chunk-store.ts";
import type { Chunk, ChunkStore, Image, TableChange } from "./chunk-store.ts";

export interface MemoryChunk extends Chunk {
  readonly bytes: Uint8Array;
}

const chunkBytes = 64 << 10;

export class MemoryChunks implements ChunkStore<MemoryChunk> {
  readonly location: string = "the memory of the gateway";
  readonly blocksPerChunk: number = chunkBytes / blockBytes;
  readonly table: ImageTable<MemoryChunk> = new ImageTable((chunk) => {
    if (--chunk.userCount === 0) this.#usedBytes -= chunkBytes;
  });
  readonly #bytesMax: number;
  #usedBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  read({ bytes }: MemoryChunk, block: number, target: Uint8Array): void {
    target.set(bytes.subarray(block * blockBytes, block * blockBytes + target.length));
  }

  write(image: Image<MemoryChunk>, index: number, block: number, data: Uint8Array): void {
    const { bytes, blocks } = this.#own(image, index);
    bytes.set(data, block * blockBytes);
    blocks.set(block, block + data.length / blockBytes, true);
  }

  zero(image: Image<MemoryChunk>, index: number, begin: number, end: number): void {
    const blocks = (image.chunks.get(index) as MemoryChunk).blocks.copy();
    if (!blocks.set(begin, end, false)) return;
    if (blocks.count === 0) this.table.put(image, index, null);
    else this.#own(image, index).blocks = blocks;
  }

  change(change: TableChange): void {
    this.table.apply(change);
  }

  flush(): void {}

  close(): void {}

  #own(image: Image<MemoryChunk>, index: number): MemoryChunk {
    const old = image.chunks.get(index);
    if (old?.userCount === 1) return old;
    if (this.#usedBytes + chunkBytes > this.#bytesMax)
      throw new CfsError("NO_SPACE", `the volumes use all ${formatBytes(this.#bytesMax)} that --memory allows`);
    this.#usedBytes += chunkBytes;
    const blocks = old?.blocks.copy() ?? new BlockSet(this.blocksPerChunk);
    const chunk = { userCount: 0, blocks, bytes: old?.bytes.slice() ?? new Uint8Array(chunkBytes) };
    this.table.put(image, index, chunk);
    return chunk;
  }
}
