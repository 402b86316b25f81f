/**
 * The options of RocksDB. Tables, levels and write buffers grow with the state, so a large one has
 * hundreds of tables and few levels, and a small one fits a tiny drive.
 * Source: include/rocksdb/options.h, advanced_options.h and table.h.
 */
import { reserveBytesOf } from "../device/drive.ts";

export interface Shape {
  /** Of one table. */
  readonly fileBytes: number;
  readonly bufferBytes: number;
}

export interface ShapeFacts {
  /** Of all tables. */
  readonly tableBytes: number;
  readonly driveBytes: number;
  readonly bufferBytesMax: number;
}

export interface OpenSettings extends Shape {
  readonly isFrozen: boolean;
  /** Null opens all tables at the start. With a limit, each is opened at its first read. */
  readonly openTablesMax: number | null;
}

const fileBytesMin = 2 << 20;
const fileBytesMax = 64 << 20;
const tableCountMin = 64;
/** The tables that one compaction rewrites at most. */
export const compactionTables = 25;

/** Three compactions at once fit the reserve of the drive. */
export function shapeOf({ tableBytes, driveBytes, bufferBytesMax }: ShapeFacts): Shape {
  const wantedBytes = Math.min(tableBytes / tableCountMin, reserveBytesOf(driveBytes) / (3 * compactionTables), fileBytesMax);
  const fileBytes = 2 ** Math.floor(Math.log2(Math.max(fileBytesMin, wantedBytes)));
  return { fileBytes, bufferBytes: Math.min(fileBytes, bufferBytesMax) };
}

/**
 * A read that opens a table loads its whole index and filter, which are a tenth of its size. The
 * start loads only their tops. It sets no limit then, so the descriptors must allow much growth.
 */
export function opensAllTables(tableCount: number, spareTables: number): boolean {
  return tableCount >= tableCountMin / 2 && spareTables >= Math.max(512, 2 * tableCount);
}

/** RocksDB can change these while it runs. */
export function shapeOptions({ fileBytes, bufferBytes }: Shape): string {
  // Each compaction of level 0 rewrites level 1, so that level follows the buffers.
  const levelBytes = 5 * Math.max(fileBytesMin, Math.min(fileBytes, bufferBytes));
  const tables = `target_file_size_base=${fileBytes};max_compaction_bytes=${compactionTables * fileBytes}`;
  return `${tables};write_buffer_size=${bufferBytes};max_bytes_for_level_base=${levelBytes}`;
}

/**
 * Indexes and filters lie in the cache, in pieces of a block. An open table pins only their top.
 */
const indexOptions =
  "index_type=kTwoLevelIndexSearch;partition_filters=true;cache_index_and_filter_blocks=true;pin_l0_filter_and_index_blocks_in_cache=true";

export function openOptions({ isFrozen, openTablesMax, ...shape }: OpenSettings, checksum: string): string {
  // RocksDB does not open a table with a damaged piece of its filter, and a salvage needs none.
  const filter = isFrozen ? "" : ";filter_policy=bloomfilter:10:false";
  return [
    `create_if_missing=true;paranoid_checks=${!isFrozen};disable_auto_compactions=${isFrozen};wal_recovery_mode=kPointInTimeRecovery`,
    // Distributions build RocksDB without the CRC instruction, so XXH3 is much faster.
    `block_based_table_factory={${indexOptions};checksum=${checksum};format_version=5${filter}}`,
    `${shapeOptions(shape)};compression=kLZ4Compression;memtable_prefix_bloom_size_ratio=0.02;memtable_whole_key_filtering=true`,
    // The allocator maps larger buffers anew each time, and their page faults take longer than
    // filling them.
    "arena_block_size=64K;writable_file_max_buffer_size=64K",
    `level_compaction_dynamic_level_bytes=false;max_open_files=${openTablesMax ?? -1}`,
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
