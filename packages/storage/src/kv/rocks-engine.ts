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
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { KvEntry, KvKey, KvWrite } from "@cfs/namespace";
import { encodeRocksWrites, Rocks } from "@cfs/native";
import type { RocksWriteOptions, ValueRule, ValueUsage } from "@cfs/native";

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
  /** Block cache; default 8 MiB. */
  readonly cacheBytes?: number;
  /** Memory that takes writes before they become a table; there can be two. Default 2 MiB. */
  readonly writeBufferBytes?: number;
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
const mebibyte = 1024 * 1024;
const defaultBufferBytes = 2 * mebibyte;

/** Source: include/rocksdb/options.h, advanced_options.h and table.h. */
function optionString(
  { cacheBytes = 8 * mebibyte, writeBufferBytes = defaultBufferBytes, isFrozen = false }: EngineOptions,
  checksum: string,
): string {
  return [
    `create_if_missing=true;paranoid_checks=${!isFrozen};disable_auto_compactions=${isFrozen};wal_recovery_mode=kPointInTimeRecovery`,
    // Distributions build RocksDB without the CRC instruction, so XXH3 is much faster.
    `block_based_table_factory={block_cache=${cacheBytes};checksum=${checksum};format_version=5;filter_policy=bloomfilter:10:false}`,
    `write_buffer_size=${writeBufferBytes};compression=kLZ4Compression;memtable_prefix_bloom_size_ratio=0.02;memtable_whole_key_filtering=true`,
    // The allocator maps larger buffers anew each time, and their page faults take longer than
    // filling them.
    "arena_block_size=64K;writable_file_max_buffer_size=64K",
    // Small files and levels: a compaction needs little free space, and open tables little memory.
    "target_file_size_base=2M;max_bytes_for_level_base=10M;level_compaction_dynamic_level_bytes=false;max_open_files=256",
    // Each compaction of level 0 rewrites level 1, and a table may be half a write buffer.
    "level0_file_num_compaction_trigger=8",
    // A flush would take the newest stamp out of the log.
    "avoid_flush_during_shutdown=true",
    "allow_fallocate=false;max_manifest_file_size=4M;max_file_opening_threads=1;table_cache_numshardbits=0",
    // All copies share the threads. Two drives that hang must leave one of each kind.
    "max_background_flushes=3;max_background_compactions=3",
    // Debian builds RocksDB with assertions, and its logger fails one when the drive returns
    // errors.
    "info_log_level=HEADER_LEVEL;keep_log_file_num=1;stats_dump_period_sec=0;stats_persist_period_sec=0",
  ].join(";");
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

export class RocksEngine {
  readonly directory: string;
  readonly #db: Rocks;
  readonly #tableBytesMin: number;
  readonly #valueRuleOf: EngineOptions["valueRuleOf"];
  readonly #collector: ValueCollector;
  #hasValueRule: boolean;
  #usage: ValueUsage = { liveBytes: 0, deadBytes: 0, emptyBytes: 0 };
  #stamp: number;

  private constructor(directory: string, db: Rocks, stamp: number, { writeBufferBytes = defaultBufferBytes, valueRuleOf }: EngineOptions) {
    // Such a batch would soon become a table anyway, and the write-ahead log would be a second
    // copy.
    this.#tableBytesMin = writeBufferBytes / 2;
    this.directory = directory;
    this.#db = db;
    this.#stamp = stamp;
    this.#valueRuleOf = valueRuleOf;
    this.#hasValueRule = db.hasValueRule();
    this.#collector = new ValueCollector({
      usage: () => this.#usage,
      space: () => spaceOf(directory),
      hasSnapshot: () => db.hasSnapshot,
      collect: () => this.#write([], { mustCollect: true }),
      removeEmpty: () => this.#write([], { tableBytesMin: 0 }),
    });
  }

  /** Makes the directory if it is missing. BUSY when it is in use, CORRUPT when it is damaged. */
  static async open(directory: string, options: EngineOptions = {}): Promise<RocksEngine> {
    const key = options.keyOf?.(directory);
    await mkdir(directory, { recursive: true });
    const names = await readdir(directory);
    // RocksDB would begin a new database there, and delete the tables.
    if (!names.includes("CURRENT") && names.some((name) => dataFilePattern.test(name)))
      throw new CfsError("CORRUPT", `the database ${directory} has tables, but its file CURRENT is missing`);
    const db = await Rocks.open(directory, optionString(options, "kXXH3"), key).catch((reason: unknown) => {
      // RocksDB before 6.27 rejects that option, before it touches the directory.
      if (!CfsError.from(reason).message.includes("Invalid argument")) throw reason;
      return Rocks.open(directory, optionString(options, "kxxHash64"), key);
    });
    try {
      return new RocksEngine(directory, db, await lastStamp(directory, db), options);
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
      get: (key) => snapshot.get(key),
      scan: (...range) => snapshot.scan(...range),
      close: () => snapshot.close().then(() => this.#collector.wake()),
    };
  }

  /** Null when there is none. CORRUPT when a block that could hold the key is damaged. */
  get(key: KvKey): Uint8Array | null {
    return this.#db.get(key);
  }

  /** Up to `limit` entries of [begin, end) as of the call, in order. `end` is at most `keyEnd`. */
  scan(begin: KvKey, end: KvKey, limit: number): Promise<KvEntry[]> {
    return this.#db.scan(begin, end, limit);
  }

  /** All of it or nothing, on stable storage when it resolves. */
  async write(batch: StoredBatch, { storeId, batchNumber, isComplete }: Marker): Promise<void> {
    const rule = this.#hasValueRule ? null : (this.#valueRuleOf?.(this) ?? null);
    this.#hasValueRule ||= rule !== null;
    const version = this.#hasValueRule ? markerVersion : versionWithoutValueFiles;
    const marker = new ByteWriter().u8(version).latin1(storeId).i64(batchNumber).u8(Number(isComplete)).take();
    await this.#write([...batch, encodeRocksWrites([{ key: markerKey, value: marker }])], { rule });
    this.#collector.wake();
  }

  async #write(lists: StoredBatch, options: Partial<RocksWriteOptions>): Promise<void> {
    const tableBytesMin = this.#tableBytesMin;
    const written = await this.#db.write([...lists, this.#nextStamp()], { tableBytesMin, ...options });
    this.#usage = written;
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
    await this.#db.close();
  }
}

/** Encodes a batch once for all copies. A null value deletes. */
export function encodeBatch(writes: readonly KvWrite[]): StoredBatch {
  return [encodeRocksWrites(writes)];
}
