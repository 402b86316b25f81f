/** Changes blocks in memory, and counts what that costs the drive and the next commit. */
import { assert } from "@cfs/core";
import type { Body, DirtyBlock } from "../catalog/body.ts";
import { wholePages } from "../catalog/stripe-format.ts";
import type { Commits } from "../parity/commits.ts";
import type { Store } from "../store.ts";
import type { BlockReader } from "./block-reader.ts";

/** The old bytes of blocks that change in part, by block. */
export type Loaded = ReadonlyMap<number, Uint8Array> | null;

export class BlockWriter {
  readonly #store: Store;
  readonly #commits: Commits;
  readonly #reader: BlockReader;
  readonly #blockBytes: number;

  constructor(store: Store, commits: Commits, reader: BlockReader) {
    this.#store = store;
    this.#commits = commits;
    this.#reader = reader;
    this.#blockBytes = store.config.blockBytes;
  }

  /** The blocks at both ends of a range that keep some of their bytes. */
  edgesOf(body: Body, beginBytes: number, endBytes: number): number[] {
    const [first, last] = [Math.floor(beginBytes / this.#blockBytes), Math.floor((endBytes - 1) / this.#blockBytes)];
    return (first === last ? [first] : [first, last]).filter((block) => {
      const [offsetBytes, lengthBytes] = [block * this.#blockBytes, this.#reader.lengthOf(body, block)];
      return lengthBytes > 0 && (beginBytes > offsetBytes || endBytes < offsetBytes + lengthBytes);
    });
  }

  /** How much more space the body takes after a write. */
  growthOf(body: Body, beginBytes: number, endBytes: number): number {
    let bytes = 0;
    for (let block = Math.floor(beginBytes / this.#blockBytes); block * this.#blockBytes < endBytes; block++) {
      const end = Math.min(this.#blockBytes, endBytes - block * this.#blockBytes);
      bytes += Math.max(0, wholePages(end) - wholePages(this.#reader.lengthOf(body, block)));
    }
    return bytes;
  }

  write(body: Body, offsetBytes: number, data: Uint8Array, loaded: Loaded): void {
    for (let done = 0; done < data.length;) {
      const begin = (offsetBytes + done) % this.#blockBytes;
      const end = Math.min(this.#blockBytes, begin + data.length - done);
      const dirty = this.#open(body, Math.floor((offsetBytes + done) / this.#blockBytes), begin, end, loaded);
      if (begin > dirty.lengthBytes) dirty.bytes.fill(0, dirty.lengthBytes, begin);
      dirty.bytes.set(data.subarray(done, (done += end - begin)), begin);
      this.#setLength(body, dirty, Math.max(end, dirty.lengthBytes));
    }
  }

  /** Zeroes what a block has of a range of the file. */
  clear(body: Body, block: number, beginBytes: number, endBytes: number, loaded: Loaded): void {
    const lengthBytes = this.#reader.lengthOf(body, block);
    const begin = Math.max(0, beginBytes - block * this.#blockBytes);
    const end = Math.min(lengthBytes, endBytes - block * this.#blockBytes);
    if (begin >= end) return;
    const dirty = this.#open(body, block, begin, end, loaded);
    if (end < lengthBytes) dirty.bytes.fill(0, begin, end);
    this.#setLength(body, dirty, end < lengthBytes ? lengthBytes : begin);
  }

  /** The dirty block, with space up to `end` and with its old bytes outside of the range. */
  #open(body: Body, block: number, begin: number, end: number, loaded: Loaded): DirtyBlock {
    const { buffers } = this.#store;
    let dirty = body.dirty?.get(block);
    if (dirty === undefined) {
      const lengthBytes = this.#reader.lengthOf(body, block);
      dirty = {
        bytes: buffers.take(Math.max(end, lengthBytes)),
        lengthBytes,
        sameBytes: lengthBytes,
        changedEndBytes: 0,
        shownEndBytes: 0,
      };
      if (lengthBytes > 0 && (begin > 0 || end < lengthBytes)) {
        const old = body.frozen?.get(block)?.bytes ?? loaded?.get(block);
        assert(old !== undefined, "a block that changes in part was loaded");
        dirty.bytes.set(old.subarray(0, lengthBytes));
      }
      (body.dirty ??= new Map()).set(block, dirty);
      if (lengthBytes > 0) this.#commits.changedBlocks(this.#blockBytes);
    } else if (dirty.bytes.length < end) {
      const old = dirty.bytes;
      dirty.bytes = buffers.take(end);
      dirty.bytes.set(old);
      buffers.give(old);
    }
    dirty.sameBytes = Math.min(dirty.sameBytes, begin);
    dirty.changedEndBytes = Math.max(dirty.changedEndBytes, end);
    return dirty;
  }

  #setLength(body: Body, dirty: DirtyBlock, lengthBytes: number): void {
    const growthBytes = wholePages(lengthBytes) - wholePages(dirty.lengthBytes);
    // The shortest piece takes a 64th of a block in its stripe.
    const costBytes = Math.max(growthBytes, dirty.lengthBytes === 0 ? this.#blockBytes / 64 : 0);
    dirty.lengthBytes = lengthBytes;
    body.usedBytes += growthBytes;
    this.#store.drives.of(body).pendingBytes += costBytes;
    this.#commits.changedBlocks(costBytes, body);
  }
}
