/**
 * Answers reads from a store of named blocks (docs/internals/client-cache.md).
 *
 * Invariant: this is only a shortcut. A read that meets a change, or cannot be put together from
 * its blocks, goes to the servers as it would without a cache.
 */
import { inParallel, namedBlockBytes, RecentMap } from "@cfs/core";
import type { BlockName, Clock, Logger } from "@cfs/core";
import { joinRanges } from "@cfs/storage/reading";
import type { Awaitable, ContentCache, ReadResult, StoredFile, VfsWait } from "@cfs/vfs";
import { untilInterrupted } from "../until-interrupted.ts";
import type { BlockStore } from "./block-store.ts";
import { memoryOf } from "./cache-memory.ts";
import type { CacheCounts, CacheOptions, CacheStatus } from "./cache-options.ts";
import { blockCountOf, FileBlocks } from "./file-blocks.ts";
import type { FileBlock, NamingRemote } from "./file-blocks.ts";
import { Fills } from "./fills.ts";
import type { FillResult } from "./fills.ts";
import { SmallFiles } from "./small-files.ts";
import { WholeFiles } from "./whole-files.ts";

export interface BlockCacheParts {
  readonly store: BlockStore;
  readonly remote: NamingRemote;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface Warming {
  readonly pin?: string | undefined;
  readonly signal: AbortSignal;
  /** For each block that is in the store now, with its size. */
  onBytes(doneBytes: number, isFetched: boolean): void;
}

/** A read of a smaller share of a block fetches all of it only when the block misses again. */
const fillingShareMin = 1 / 16;
const warmingBlocksMax = 8;
const oldServers = "the servers are of an earlier release, so nothing is cached; upgrade all of them";

export class BlockCache implements ContentCache {
  readonly store: BlockStore;
  readonly wholes: WholeFiles;
  readonly counts: CacheCounts = { hitCount: 0, hitBytes: 0, missCount: 0, missBytes: 0, fetchedBytes: 0, passthroughOpenCount: 0 };
  /** A mount sets it, to nothing if its kernel can read whole files. */
  whyNoPassthrough = "only a mount can use it";
  readonly #remote: NamingRemote;
  readonly #options: CacheOptions;
  readonly #blocks: FileBlocks;
  readonly #fills: Fills;
  readonly #small: SmallFiles;
  readonly #missed: RecentMap<BlockName, true>;

  constructor(parts: BlockCacheParts, options: CacheOptions) {
    const { store, remote, clock } = parts;
    this.store = store;
    this.#remote = remote;
    this.#options = options;
    this.#blocks = new FileBlocks(remote, clock, memoryOf(options).blockNamesBytes);
    this.wholes = new WholeFiles(store, this.#blocks, options.sizeBytes);
    this.#fills = new Fills({ store, blocks: this.#blocks, wholes: this.wholes, counts: this.counts });
    this.#small = new SmallFiles({ ...parts, blocks: this.#blocks, fills: this.#fills });
    this.#missed = new RecentMap(Math.min(options.sizeBytes / namedBlockBytes, 65_536));
  }

  get status(): CacheStatus {
    const { directory, sizeBytes } = this.#options;
    const { figures } = this.store;
    const isEncrypted = this.#blocks.isSecret;
    const trouble = this.#remote.namesBlocks ? figures.trouble : oldServers;
    const whyNoPassthrough = this.whyNoPassthrough || (isEncrypted === true ? "the cache is encrypted, as the drives are" : "");
    return { directory, sizeBytes, ...figures, ...this.counts, trouble, isEncrypted, whyNoPassthrough };
  }

  read(file: StoredFile, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult> {
    if (!this.#remote.namesBlocks) return this.#fetch(file, offsetBytes, lengthBytes, wait);
    const isInOneBlock = (offsetBytes % namedBlockBytes) + lengthBytes <= namedBlockBytes;
    const reading = isInOneBlock ? this.#readIn(file, offsetBytes, lengthBytes) : this.#readAcross(file, offsetBytes, lengthBytes);
    return untilInterrupted(reading, wait, (late) => late.release());
  }

  /** Brings all blocks of the file into the store, and evicts others for them. */
  async warm(file: StoredFile, warming: Warming): Promise<FillResult> {
    const isWhole = file.cut > 0 && this.whyNoPassthrough === "";
    if (isWhole) await this.wholes.prepare(file);
    const results = new Set<FillResult>();
    function* indexes(): Generator<number> {
      for (let index = 0; index < blockCountOf(file) && !results.has("full"); index++) yield index;
    }
    await inParallel(indexes(), warmingBlocksMax, async (index) => results.add(await this.#warmBlock(file, index, warming)));
    if (results.has("full")) return "full";
    if (results.has("unsettled")) return "unsettled";
    if (isWhole) await this.wholes.prepare(file);
    return "cached";
  }

  close(): Promise<void> {
    this.#small.close();
    return this.store.close();
  }

  async #warmBlock(file: StoredFile, index: number, warming: Warming): Promise<FillResult> {
    const { pin, signal } = warming;
    signal.throwIfAborted();
    const block = await this.#blocks.find(file, index);
    if (block === null) return "unsettled";
    while (!(await this.store.keep(block, pin))) {
      const other = this.#fills.running(block);
      if (other === undefined) {
        const result = await this.#fills.of(block, { reason: "warmup", pin }).ended;
        if (result === "cached") warming.onBytes(block.sizeBytes, true);
        return result;
      }
      // That fill lacks the pin, and may not evict.
      await Promise.allSettled([other.ended]);
    }
    warming.onBytes(block.sizeBytes, false);
    return "cached";
  }

  async #readAcross(file: StoredFile, offsetBytes: number, lengthBytes: number): Promise<ReadResult> {
    const reads: Promise<ReadResult>[] = [];
    for (let at = offsetBytes, leftBytes = lengthBytes; leftBytes > 0;) {
      const partBytes = Math.min(leftBytes, namedBlockBytes - (at % namedBlockBytes));
      reads.push(this.#readIn(file, at, partBytes));
      at += partBytes;
      leftBytes -= partBytes;
    }
    const joined = await joinRanges(reads);
    const isComplete = joined.parts.reduce((sum, part) => sum + part.length, 0) === lengthBytes;
    if (isComplete && file.isCurrent()) return { lengthBytes, parts: joined.parts, release: () => joined.release() };
    // The parts may be from before and after a write.
    joined.release();
    return this.#fetch(file, offsetBytes, lengthBytes);
  }

  async #readIn(file: StoredFile, offsetBytes: number, lengthBytes: number): Promise<ReadResult> {
    const index = Math.floor(offsetBytes / namedBlockBytes);
    const skipBytes = offsetBytes % namedBlockBytes;
    let block = this.#blocks.known(file, index);
    if (block === null) {
      this.#small.lacksName(file);
      block = await this.#blocks.find(file, index);
      if (block === null) return this.#fetch(file, offsetBytes, lengthBytes);
    }
    let fill = this.#fills.running(block);
    if (fill === undefined) {
      const found = await this.store.read(block, skipBytes, lengthBytes);
      if (typeof found !== "string") {
        this.counts.hitCount++;
        this.counts.hitBytes += lengthBytes;
        return found;
      }
      if (found === "wanted" && this.#isWorthFilling(block, lengthBytes)) {
        fill = this.#fills.of(block, { reason: "read" });
        this.#small.lacksData(file);
      }
    }
    const filled = await fill?.read(skipBytes, lengthBytes);
    if (!filled) return this.#fetch(file, offsetBytes, lengthBytes);
    this.#countMiss(lengthBytes);
    return filled;
  }

  #isWorthFilling({ name, sizeBytes }: FileBlock, lengthBytes: number): boolean {
    if (this.#fills.isBehind) return false;
    if (lengthBytes >= fillingShareMin * sizeBytes || this.#missed.get(name) === true) return true;
    this.#missed.set(name, true);
    return false;
  }

  #fetch(file: StoredFile, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult> {
    this.#countMiss(lengthBytes);
    this.counts.fetchedBytes += lengthBytes;
    return file.fetch(offsetBytes, lengthBytes, wait);
  }

  #countMiss(lengthBytes: number): void {
    this.counts.missCount++;
    this.counts.missBytes += lengthBytes;
  }
}
