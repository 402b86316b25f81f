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
import { mkdir, readdir } from "node:fs/promises";
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { KvEntry, KvKey } from "@cfs/namespace";
import { encodeRocksWrites, Rocks } from "@cfs/native";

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
}

export type EngineSnapshot = ReturnType<Rocks["snapshot"]>;

/** All keys of entries are below this one. */
export const keyEnd: KvKey = "\xff".repeat(32);
const markerKey = `${keyEnd}marker`;
const stampPrefix = `${keyEnd}stamp`;
export const markerVersion = 3;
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

export class RocksEngine {
  readonly directory: string;
  readonly #db: Rocks;
  readonly #tableBytesMin: number;
  #stamp: number;

  private constructor(directory: string, db: Rocks, stamp: number, { writeBufferBytes = defaultBufferBytes }: EngineOptions) {
    this.#tableBytesMin = writeBufferBytes / 2;
    this.directory = directory;
    this.#db = db;
    this.#stamp = stamp;
  }

  /** Makes the directory if it is missing. BUSY when it is in use, CORRUPT when it is damaged. */
  static async open(directory: string, options: EngineOptions = {}): Promise<RocksEngine> {
    const key = options.keyOf?.(directory);
    await mkdir(directory, { recursive: true });
    const names = await readdir(directory);
    // RocksDB would begin a new database there, and delete the tables.
    if (!names.includes("CURRENT") && names.some((name) => name.endsWith(".sst")))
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
    return this.#db.snapshot();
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
    const marker = new ByteWriter().u8(markerVersion).latin1(storeId).i64(batchNumber).u8(Number(isComplete)).take();
    // It would soon become a table anyway, and the write-ahead log would be a second copy.
    const asTable = batch.reduce((sum, list) => sum + list.length, 0) >= this.#tableBytesMin;
    await this.#db.write([...batch, this.#stamped(marker)], asTable);
    // The log must have the newest stamp, or a forgotten table would go unnoticed.
    if (asTable) await this.#db.write([this.#stamped(marker)]);
  }

  #stamped(marker: Uint8Array): Buffer {
    const own = new Map<KvKey, Uint8Array | null>([[markerKey, marker]]);
    own.set(stampKey(this.#stamp), this.#stamp === 0 ? nothing : null);
    own.set(stampKey(++this.#stamp), nothing);
    return encodeRocksWrites(own);
  }

  /** Null in a directory that was never written to. */
  marker(): Marker | null {
    const bytes = this.#db.get(markerKey);
    if (bytes === null) return null;
    const reader = new ByteReader(bytes, `the marker of ${this.directory}`);
    const version = reader.u8();
    if (version !== markerVersion) {
      const found = `the state store ${this.directory} has format ${version}`;
      throw new CfsError("NOT_SUPPORTED", `${found}, this cfs reads ${markerVersion}; start the cfs that wrote it`);
    }
    const marker = { storeId: reader.latin1(), batchNumber: reader.i64(), isComplete: reader.u8() === 1 };
    reader.end();
    return marker;
  }

  close(): Promise<void> {
    return this.#db.close();
  }
}

/** Encodes a batch once for all copies. A null value deletes. */
export function encodeBatch(values: ReadonlyMap<KvKey, Uint8Array | null>): StoredBatch {
  return [encodeRocksWrites(values)];
}
