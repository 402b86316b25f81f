/**
 * Chunks of 1 MiB in one sparse file, `data`. The log `map` says which image has which place.
 *
 * A write goes to its place at once. A flush syncs the data first, and then logs the changes of the
 * map. So the map on the disk never names a block that is not there. An image counts as a user of a
 * chunk until the disk knows that it has left. So nobody overwrites what a crash would bring back.
 */
import { CfsError, Periodic, Serial } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import type { Io } from "@cfs/storage";
import { blockBytes } from "../backend.ts";
import { BlockSet } from "./block-set.ts";
import { ImageTable } from "./chunk-store.ts";
import type { Chunk, ChunkStore, Image, TableChange } from "./chunk-store.ts";
import { DataFile } from "./data-file.ts";
import { FreeSpace } from "./free-space.ts";
import { Places } from "./places.ts";
import { WriteAheadLog } from "./write-ahead-log.ts";

export interface DirectoryParts {
  readonly io: Io;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface FileChunk extends Chunk {
  /** Its offset in `data`, in chunks. */
  readonly place: number;
}

/** An image has a chunk at an index, or none. */
type Placed = [image: string, index: number, place?: number, blocks?: string];
type MapChange = TableChange | Placed;

const chunkBytes = 1 << 20;
const changesPerEntry = 10_000;
/** After so many flushes of a single write, the next write is expected to be one too. */
const singleFlushesMin = 3;
const smallBytes = 64 << 10;
/** The copy of a chunk includes holes of up to so many blocks, because each transfer takes time. */
const copiedHoleBlocksMax = 8;

export class FileChunks implements ChunkStore<FileChunk> {
  readonly location: string;
  readonly blocksPerChunk: number = chunkBytes / blockBytes;
  readonly table: ImageTable<FileChunk> = new ImageTable((chunk) => void this.#left.push(chunk));
  readonly #parts: DirectoryParts;
  readonly #data: DataFile;
  readonly #space: FreeSpace;
  readonly #slackChanges: number;
  readonly #commits = new Serial();
  readonly #background: Periodic;
  readonly #places: Places;
  /** What has happened since the last commit. */
  readonly #changes: MapChange[] = [];
  readonly #left: FileChunk[] = [];
  /** Since a client last asked for a flush. */
  #writeCount = 0;
  #singleFlushCount = 0;
  #map!: WriteAheadLog<MapChange[]>;
  /** The work to replay the log, in changes: now, and after it was last rewritten. */
  #loggedCount = 0;
  #rewrittenCount = 0;
  #nextCommit: Promise<void> | null = null;
  #failure: CfsError | null = null;

  private constructor(parts: DirectoryParts, directory: string, data: DataFile, slackChanges: number) {
    this.location = directory;
    this.#parts = parts;
    this.#data = data;
    this.#places = new Places(parts.clock, (first, count) => this.#punch(first * chunkBytes, count * chunkBytes));
    this.#space = new FreeSpace(parts.io, directory, () => this.#places.step);
    this.#slackChanges = slackChanges;
    this.#background = new Periodic(parts, { intervalMs: 5_000, failure: "the volumes were not flushed" }, async () => {
      if (this.#changes.length > 0) await this.#commitSoon();
    });
  }

  /** The log is rewritten when it has twice as many changes as needed, and `slackChanges` more. */
  static async open(parts: DirectoryParts, directory: string, slackChanges = 100_000): Promise<FileChunks> {
    const { io } = parts;
    const hasMap = (await io.list(directory)).includes("map");
    const data = await DataFile.open(io, `${directory}/data`, !hasMap);
    const store = new FileChunks(parts, directory, data, slackChanges);
    try {
      if (!hasMap && data.sizeBytes > 0) throw new CfsError("CORRUPT", `${directory}/map is missing`, { details: { next: "restore it" } });
      await io.syncDirectory(directory);
      if (hasMap) await store.#recover();
      else store.#map = await WriteAheadLog.create(parts, `${directory}/map`, []);
    } catch (reason) {
      await data.close();
      throw reason;
    }
    store.#background.start();
    return store;
  }

  read({ place }: FileChunk, block: number, target: Uint8Array): Promise<void> {
    return this.#data.read(target, place * chunkBytes + block * blockBytes);
  }

  async write(image: Image<FileChunk>, index: number, begin: number, data: Uint8Array): Promise<void> {
    const end = begin + data.length / blockBytes;
    const isSingle = ++this.#writeCount === 1 && this.#singleFlushCount >= singleFlushesMin && data.length <= smallBytes;
    const old = image.chunks.get(index);
    if (old !== undefined && old.userCount > 1) return this.#unshare(image, index, begin, end, data);
    const isOverwrite = old !== undefined && hasAll(old.blocks, begin, end) && this.#failure === null;
    if (isSingle && isOverwrite && this.#data.writeEarly(data, old.place * chunkBytes + begin * blockBytes)) return;
    const chunk = old ?? this.#newChunk();
    this.table.put(image, index, chunk);
    if (await this.#store(chunk, begin, data)) this.#place(image, index, chunk);
    // The disk works while the reply and the flush cross the network. The flush meets any error
    // again.
    if (isSingle) this.#commitSoon().catch(() => undefined);
  }

  async zero(image: Image<FileChunk>, index: number, begin: number, end: number): Promise<void> {
    const chunk = image.chunks.get(index) as FileChunk;
    const blocks = chunk.blocks.copy();
    if (!blocks.set(begin, end, false)) return;
    if (blocks.count === 0) return this.#place(image, index, null);
    if (chunk.userCount > 1) return this.#unshare(image, index, begin, end, null);
    chunk.blocks = blocks;
    this.#place(image, index, chunk);
    await this.#punch(chunk.place * chunkBytes + begin * blockBytes, (end - begin) * blockBytes);
  }

  change(change: TableChange): void {
    this.#apply(change);
    this.#changes.push(change);
  }

  flush(): Promise<void> {
    if (this.#writeCount > 0) this.#singleFlushCount = this.#writeCount === 1 ? this.#singleFlushCount + 1 : 0;
    this.#writeCount = 0;
    return this.#commitSoon();
  }

  /** All calls that arrive during one commit share the next one. */
  #commitSoon(): Promise<void> {
    this.#nextCommit ??= this.#commits.run(() => {
      this.#nextCommit = null;
      return this.#commit();
    });
    return this.#nextCommit;
  }

  async close(): Promise<void> {
    await this.#background.close();
    try {
      await this.flush();
      await this.#map.seal();
    } finally {
      await this.#places.ended();
      await this.#map.close();
      await this.#data.close();
    }
  }

  /** A copy is one entry, but its replay visits the whole map. */
  #apply(change: TableChange): void {
    this.table.apply(change);
    if (change.type === "image") this.#loggedCount += this.table.image(change.id).chunks.pageCount;
  }

  #newChunk(): FileChunk {
    return { userCount: 0, blocks: new BlockSet(this.blocksPerChunk), place: this.#places.take() };
  }

  #place(image: Image<FileChunk>, index: number, chunk: FileChunk | null): void {
    this.table.put(image, index, chunk);
    this.#changes.push(placed(image.id, index, chunk));
  }

  /** Returns whether the chunk has new blocks. */
  async #store({ place, blocks }: FileChunk, begin: number, data: Uint8Array): Promise<boolean> {
    if (this.#failure !== null) throw this.#failure;
    const end = begin + data.length / blockBytes;
    const write = (): Promise<void> => this.#data.write(data, place * chunkBytes + begin * blockBytes);
    await (hasAll(blocks, begin, end) ? write() : this.#space.use(data.length, write));
    return blocks.set(begin, end, true);
  }

  /** Gives the image a chunk of its own, which has `data` or a hole from `begin` to `end`. */
  async #unshare(image: Image<FileChunk>, index: number, begin: number, end: number, data: Uint8Array | null): Promise<void> {
    const old = image.chunks.get(index) as FileChunk;
    const kept = old.blocks.copy();
    kept.set(begin, end, false);
    const chunk = this.#newChunk();
    try {
      for (const [from, to] of kept.runs(copiedHoleBlocksMax)) {
        const bytes = Buffer.allocUnsafe((to - from) * blockBytes);
        await this.read(old, from, bytes);
        await this.#store(chunk, from, bytes);
      }
      chunk.blocks = kept;
      if (data !== null) await this.#store(chunk, begin, data);
    } catch (reason) {
      this.#places.release([chunk.place]);
      throw reason;
    }
    this.#place(image, index, chunk);
  }

  async #commit(): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    const changes = this.#changes.slice();
    const leftCount = this.#left.length;
    const wholeMap = changes.length > 0 && this.#isLogLong() ? this.#wholeMap() : null;
    await this.#data.sync().catch(this.#fail);
    if (changes.length === 0) return;
    if (wholeMap === null || !(await this.#rewrite(wholeMap))) {
      await this.#map.append(changes);
      await this.#map.sync();
      this.#loggedCount += changes.length;
    }
    this.#changes.splice(0, changes.length);
    this.#places.release(this.#left.splice(0, leftCount).flatMap((chunk) => (--chunk.userCount === 0 ? chunk.place : [])));
  }

  #isLogLong(): boolean {
    const { records, images } = this.table;
    const neededCount = Math.max(this.#rewrittenCount, records.size + images.size + this.#places.usedCount);
    return this.#loggedCount > 2 * neededCount + this.#slackChanges || this.#map.sizeBytes > 1_000 * (neededCount + this.#slackChanges);
  }

  #wholeMap(): MapChange[] {
    const changes: MapChange[] = [];
    for (const [change, chunks] of this.table.outline()) {
      changes.push(change);
      if (change.type === "image") for (const [index, chunk] of chunks) changes.push(placed(change.id, index, chunk));
    }
    return changes;
  }

  /** False if the disk has no space for a second log. */
  async #rewrite(changes: MapChange[]): Promise<boolean> {
    const old = this.#map;
    if ((await this.#parts.io.freeBytes(this.location)) < old.sizeBytes) return false;
    const entries: MapChange[][] = [];
    for (let at = 0; at < changes.length; at += changesPerEntry) entries.push(changes.slice(at, at + changesPerEntry));
    this.#map = await WriteAheadLog.create(this.#parts, old.path, entries).catch(this.#fail);
    this.#loggedCount = this.#rewrittenCount = changes.length;
    await old.close().catch(this.#fail);
    return true;
  }

  /** Nobody knows what the disk has now. Only a new start finds out. */
  readonly #fail = (cause: unknown): never => {
    this.#failure = new CfsError("IO", `the disk of ${this.location} has failed: ${CfsError.from(cause).text}`, {
      details: { next: "check the disk, then start the gateway again" },
    });
    throw this.#failure;
  };

  /** The map decides what a hole is. So a failure costs only space. */
  async #punch(offsetBytes: number, lengthBytes: number): Promise<void> {
    const { logger } = this.#parts;
    await this.#data.punch(offsetBytes, lengthBytes).catch((reason: unknown) => {
      logger.warn("unused space was not given back", { reason: CfsError.from(reason).message });
    });
  }

  async #recover(): Promise<void> {
    const byPlace: (FileChunk | undefined)[] = [];
    const put = ([id, index, place, text = ""]: Placed): void => {
      const blocks = BlockSet.parse(text, this.blocksPerChunk);
      const chunk = place === undefined ? null : Object.assign((byPlace[place] ??= { userCount: 0, place, blocks }), { blocks });
      this.table.put(this.table.image(id), index, chunk);
    };
    this.#map = await WriteAheadLog.open<MapChange[]>(this.#parts.io, `${this.location}/map`, (changes) => {
      for (const change of changes) {
        if (Array.isArray(change)) put(change);
        else this.#apply(change);
      }
      for (const chunk of this.#left.splice(0)) chunk.userCount--;
      this.#loggedCount += changes.length;
    });
    const count = Math.max(byPlace.length, Math.ceil(this.#data.sizeBytes / chunkBytes));
    this.#places.recover(count, (place) => (byPlace[place]?.userCount ?? 0) > 0);
  }
}

function placed(image: string, index: number, chunk: FileChunk | null): Placed {
  return chunk === null ? [image, index] : [image, index, chunk.place, chunk.blocks.text];
}

function hasAll(blocks: BlockSet, begin: number, end: number): boolean {
  return blocks.has(begin) && blocks.runEnd(begin, end) === end;
}
