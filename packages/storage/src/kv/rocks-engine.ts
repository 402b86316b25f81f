/**
 * One copy of the state store: a RocksDB directory, with a marker that says what it holds.
 *
 * Invariant: every batch is synced and carries the marker. Recovery stops at the first damaged
 * record of the write-ahead log. So a directory that opens holds the state of one exact batch.
 *
 * RocksDB takes some damage in its MANIFEST for the end of that file. It then forgets tables, but
 * replays the log with the newest marker. So each write adds a numbered stamp and deletes the one
 * before it, and stamp 0 stays. After a gap, stamp 0 is missing or a third stamp is left.
 */
import { mkdir, readdir, statfs } from "node:fs/promises";
import { ByteReader, ByteWriter, CfsError, inParallel, slicesOf } from "@cfs/core";
import type { KvEntry, KvKey, KvWrite } from "@cfs/namespace";
import { encodeRocksWrites, Rocks, RocksCache } from "@cfs/native";
import type { RocksPage, RocksPageRequest, RocksWriteOptions, ValueRule, ValueUsage } from "@cfs/native";

import { ByteBudget } from "../segment/byte-budget.ts";
import { openOptions, opensAllTables, shapeOf } from "./rocks-options.ts";
import type { OpenSettings, Shape } from "./rocks-options.ts";
import { RocksTuner, tableBytesIn } from "./rocks-tuner.ts";
import type { RocksTunerParts } from "./rocks-tuner.ts";
import { cacheBytesMin, StateMemory } from "./state-memory.ts";
import { ValueCollector } from "./value-collector.ts";
import type { DriveSpace } from "./value-collector.ts";

export interface Marker {
  /** Whose state this is: two directories with different ones never belong together. */
  readonly storeId: string;
  /** Counts batches of the store, on all its directories alike. */
  readonly batchNumber: number;
  /** A directory that is being filled holds anything but a whole state. */
  readonly isComplete: boolean;
}

export type StoredBatch = readonly Buffer[];

export interface EngineOptions {
  /** Default: a small one of its own. */
  readonly memory?: StateMemory;
  /** Memory that takes writes before they become a table. Default: it follows the state. */
  readonly writeBufferBytes?: number | null;
  /** It is only read: tables stay as they are, and a damaged one fails only its own reads. */
  readonly isFrozen?: boolean;
  /** The key that encrypts a directory. Default: none. */
  readonly keyOf?: (directory: string) => Buffer | undefined;
  /**
   * Asked before each write, until it gives a rule. Releases that know only format 3 cannot open
   * the copy from then on. Default: all values stay in the tables.
   */
  readonly valueRuleOf?: (copy: Pick<RocksEngine, "get">) => ValueRule | null;
}

export type EngineSnapshot = ReturnType<Rocks["snapshot"]>;

/** All keys of entries are below this one. */
export const keyEnd: KvKey = "\xff".repeat(32);
const markerKey = `${keyEnd}marker`;
const stampPrefix = `${keyEnd}stamp`;
export const markerVersion = 4;
const versionWithoutValueFiles = 3;
/** Tables and value files. A database never changes one that it has found. */
export const dataFilePattern: RegExp = /^\d+\.(?:sst|values)$/;
/** The other files that a database needs. */
export const logFilePattern: RegExp = /^(?:CURRENT|MANIFEST-\d+|\d+\.log)$/;
const nothing = new Uint8Array(0);
/** Threads of Node's pool that read ahead in one copy. Writes need others. */
const loadThreadsMax = 16;
/** One caller leaves half of them to others, and gives each back after a few keys. */
const loadThreadsPerCall = 8;
const keysPerLoadMax = 16;
/** While the page cache answers, more threads gain nothing. */
const keysPerWarmLoad = 256;

interface Opened extends Pick<RocksTunerParts, "shapeFor"> {
  readonly db: Rocks;
  readonly stamp: number;
  readonly tableBytes: number;
  readonly memory: StateMemory;
  readonly cache: RocksCache;
}

function stampKey(number: number): KvKey {
  return stampPrefix + String(number).padStart(16, "0");
}

/** Returns 0 before the first write. Throws CORRUPT when earlier writes are missing. */
async function lastStamp(directory: string, db: Rocks): Promise<number> {
  const stamps = await db.scan(stampPrefix, `${stampPrefix}\xff`, 3);
  const [first = 0, last = 0] = stamps.map(({ key }) => Number(key.slice(stampPrefix.length)));
  if (first !== 0 || stamps.length > 2) throw new CfsError("CORRUPT", `the database ${directory} has lost some of its earlier writes`);
  return last;
}

async function spaceOf(directory: string): Promise<DriveSpace> {
  const { bavail, blocks, bsize } = await statfs(directory);
  return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
}

function openRocks(directory: string, settings: OpenSettings, cache: RocksCache, key: Buffer | undefined): Promise<Rocks> {
  return Rocks.open(directory, openOptions(settings, "kXXH3"), cache, key).catch((reason: unknown) => {
    // RocksDB before 6.27 rejects that option, before it touches the directory.
    if (!CfsError.from(reason).message.includes("Invalid argument")) throw reason;
    return Rocks.open(directory, openOptions(settings, "kxxHash64"), cache, key);
  });
}

export class RocksEngine {
  readonly directory: string;
  readonly #db: Rocks;
  readonly #memory: StateMemory;
  readonly #cache: RocksCache;
  readonly #tuner: RocksTuner;
  readonly #loadThreads = new ByteBudget(loadThreadsMax);
  readonly #valueRuleOf: EngineOptions["valueRuleOf"];
  readonly #collector: ValueCollector;
  #hasValueRule: boolean;
  #usage: ValueUsage = { liveBytes: 0, deadBytes: 0, emptyBytes: 0 };
  #stamp: number;

  private constructor(directory: string, { db, stamp, tableBytes, memory, cache, shapeFor }: Opened, { valueRuleOf }: EngineOptions) {
    const space = (): Promise<DriveSpace> => spaceOf(directory);
    const flush = (): Promise<void> => this.#write([], { tableBytesMin: 0 });
    this.directory = directory;
    this.#db = db;
    this.#stamp = stamp;
    this.#valueRuleOf = valueRuleOf;
    this.#hasValueRule = db.hasValueRule();
    this.#collector = new ValueCollector({
      usage: () => this.#usage,
      space,
      hasSnapshot: () => db.hasSnapshot,
      collect: () => this.#write([], { mustCollect: true }),
      removeEmpty: flush,
    });
    this.#memory = memory;
    this.#cache = cache;
    this.#tuner = new RocksTuner({ db, shapeFor, space, flush }, shapeFor(tableBytes));
    memory.noteTables(this.#cache, tableBytes);
    db.onWait = (waitedMs) => memory.noteLoopWait(waitedMs);
  }

  /** Makes the directory if it is missing. BUSY when it is in use, CORRUPT when it is damaged. */
  static async open(directory: string, options: EngineOptions = {}): Promise<RocksEngine> {
    const key = options.keyOf?.(directory);
    await mkdir(directory, { recursive: true });
    const names = await readdir(directory);
    // RocksDB would begin a new database there, and delete the tables.
    if (!names.includes("CURRENT") && names.some((name) => dataFilePattern.test(name)))
      throw new CfsError("CORRUPT", `the database ${directory} has tables, but its file CURRENT is missing`);
    const { memory = new StateMemory(), writeBufferBytes, isFrozen = false } = options;
    const { openTablesMax = 256, spareTables = 0, writeBufferBytes: bufferBytesMax } = memory.limits;
    const [tableBytes, { totalBytes: driveBytes }] = await Promise.all([tableBytesIn(directory, names), spaceOf(directory)]);
    const shapeFor = (bytes: number): Shape => {
      const shape = shapeOf({ tableBytes: bytes, driveBytes, bufferBytesMax });
      return { ...shape, bufferBytes: writeBufferBytes ?? shape.bufferBytes };
    };
    const settings = { ...shapeFor(tableBytes), isFrozen, openTablesMax };
    const cache = new RocksCache(cacheBytesMin);
    const opensAll = !isFrozen && opensAllTables(names.filter((name) => name.endsWith(".sst")).length, spareTables);
    // A damaged table fails the first way. The other tables may still have what other copies lack.
    const opened = opensAll ? await openRocks(directory, { ...settings, openTablesMax: null }, cache, key).catch(() => null) : null;
    const db = opened ?? (await openRocks(directory, settings, cache, key));
    try {
      return new RocksEngine(directory, { db, stamp: await lastStamp(directory, db), tableBytes, memory, cache, shapeFor }, options);
    } catch (reason) {
      await db.close();
      throw reason;
    }
  }

  static destroy(directory: string): Promise<void> {
    return Rocks.destroy(directory);
  }

  snapshot(): EngineSnapshot {
    const snapshot = this.#db.snapshot();
    return {
      get: (key) => {
        this.#memory.noteCaller();
        return snapshot.get(key);
      },
      scan: (...range) => snapshot.scan(...range),
      page: (request) => snapshot.page(request),
      close: () => snapshot.close().then(() => this.#collector.wake()),
    };
  }

  isInMemory(key: KvKey): boolean {
    return this.#db.isInMemory(key);
  }

  /** As `get`, but by threads. Neighbours go to one thread, because they share blocks. */
  async getMany(keys: readonly KvKey[]): Promise<(Uint8Array | null)[]> {
    if (keys.length === 0) return [];
    const found = keys.map((): Uint8Array | null => null);
    const sorted = keys.map((key, at) => ({ key, at })).toSorted((one, other) => (one.key < other.key ? -1 : 1));
    const sliceCount = this.#memory.isCold ? Math.min(keysPerLoadMax, Math.ceil(keys.length / loadThreadsPerCall)) : keysPerWarmLoad;
    const slices = slicesOf(sorted, sliceCount);
    await inParallel(slices, Math.min(Math.ceil(keys.length / sliceCount), loadThreadsPerCall), async (slice) => {
      this.#memory.noteRead(this.#cache);
      const { values, hasWaited } = await this.#loadThreads.run(1, () => this.#db.getMany(slice.map(({ key }) => key)));
      if (hasWaited) this.#memory.noteThreadWait();
      slice.forEach(({ at }, index) => (found[at] = values[index] ?? null));
    });
    return found;
  }

  /** Null when there is none. CORRUPT when a block that could hold the key is damaged. */
  get(key: KvKey): Uint8Array | null {
    this.#memory.noteRead(this.#cache);
    return this.#db.get(key);
  }

  /** Up to `limit` entries of [begin, end) as of the call, in order. `end` is at most `keyEnd`. */
  scan(begin: KvKey, end: KvKey, limit: number, isOnce = false): Promise<KvEntry[]> {
    if (isOnce) return this.#scanOnce(begin, end, limit);
    this.#memory.noteCaller();
    return this.#db.scan(begin, end, limit);
  }

  /** The scan of a snapshot leaves the cache as it is. */
  async #scanOnce(begin: KvKey, end: KvKey, limit: number): Promise<KvEntry[]> {
    const snapshot = this.snapshot();
    try {
      return await snapshot.scan(begin, end, limit);
    } finally {
      await snapshot.close();
    }
  }

  page(request: RocksPageRequest): Promise<RocksPage> {
    return this.#db.page(request);
  }

  /** All of it or nothing, on stable storage when it resolves. */
  async write(batch: StoredBatch, { storeId, batchNumber, isComplete }: Marker): Promise<void> {
    const rule = this.#hasValueRule ? null : (this.#valueRuleOf?.(this.#db) ?? null);
    this.#hasValueRule ||= rule !== null;
    const version = this.#hasValueRule ? markerVersion : versionWithoutValueFiles;
    const marker = new ByteWriter().u8(version).latin1(storeId).i64(batchNumber).u8(Number(isComplete)).take();
    await this.#write([...batch, encodeRocksWrites([{ key: markerKey, value: marker }])], { rule });
    // Not earlier, because a standby and a frozen copy must get no write.
    this.#db.onTombstones ??= (...passed) => this.#tuner.noteTombstones(...passed);
    this.#collector.wake();
  }

  async #write(lists: StoredBatch, options: Partial<RocksWriteOptions>): Promise<void> {
    // Such a batch would soon become a table anyway, and the write-ahead log would be a second
    // copy.
    const tableBytesMin = this.#tuner.shape.bufferBytes / 2;
    const written = await this.#db.write([...lists, this.#nextStamp()], { tableBytesMin, ...options });
    this.#usage = written;
    this.#memory.noteTables(this.#cache, written.tableBytes);
    this.#tuner.noteTables(written.tableBytes);
    // The log must have the newest stamp, or a forgotten table would go unnoticed.
    if (written.isTable) await this.#db.write([this.#nextStamp()], { tableBytesMin });
  }

  /** Resolves when the value files have no more garbage than their drive tolerates. */
  collected(): Promise<void> {
    return this.#collector.settled();
  }

  #nextStamp(): Buffer {
    const before = { key: stampKey(this.#stamp), value: this.#stamp === 0 ? nothing : null };
    return encodeRocksWrites([before, { key: stampKey(++this.#stamp), value: nothing }]);
  }

  /** Null in a directory that was never written to. */
  marker(): Marker | null {
    const bytes = this.#db.get(markerKey);
    if (bytes === null) return null;
    const reader = new ByteReader(bytes, `the marker of ${this.directory}`);
    const version = reader.u8();
    if (version !== markerVersion && version !== versionWithoutValueFiles) {
      const found = `the state store ${this.directory} has format ${version}`;
      throw new CfsError(
        "NOT_SUPPORTED",
        `${found}, this cfs reads ${versionWithoutValueFiles} and ${markerVersion}; start the cfs that wrote it`,
      );
    }
    const marker = { storeId: reader.latin1(), batchNumber: reader.i64(), isComplete: reader.u8() === 1 };
    reader.end();
    return marker;
  }

  async close(): Promise<void> {
    await this.#collector.close();
    await this.#tuner.settled();
    await this.#db.close();
    this.#memory.noteTables(this.#cache, null);
  }
}

/** Encodes a batch once for all copies. A null value deletes. */
export function encodeBatch(writes: readonly KvWrite[]): StoredBatch {
  return [encodeRocksWrites(writes)];
}
