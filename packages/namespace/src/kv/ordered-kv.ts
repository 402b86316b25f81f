/**
 * The ordered key-value interface under the namespace: in memory, on RocksDB, later behind Raft.
 *
 * Keys are binary strings (every char code 0 to 255), so that they sort bytewise by `<` and serve as Map keys. Values are bytes,
 * borrowed: a caller never changes what it got or gave. Reads see every write that was made, durable or not.
 */

/** Every char code is 0 to 255. */
export type KvKey = string;

export interface KvEntry {
  readonly key: KvKey;
  readonly value: Uint8Array;
}

/** `value` null deletes. */
export interface KvWrite {
  readonly key: KvKey;
  readonly value: Uint8Array | null;
}

export interface KvRange {
  /** First key that counts. */
  readonly begin: KvKey;
  /** First key that no longer counts. */
  readonly end: KvKey;
  /** 1 to 10,000 entries. */
  readonly limit: number;
  /** A hint that nobody needs these entries again soon, so they need not enter a cache. */
  readonly isOnce?: boolean;
}

/** Both are only hints: what `get` returns does not depend on them. */
export interface ColdReads {
  isInMemory(key: KvKey): boolean;
  /** Brings the keys into memory, without holding up the event loop. */
  load(keys: readonly KvKey[]): Promise<void>;
}

/** What can be read of an ordered key-value store. */
export interface KvReader {
  /** Synchronous, so that a state machine can run without waiting. */
  get(key: KvKey): Uint8Array | null;
  /** Null while no `get` is likely to wait for a drive. prefetch.ts uses it. */
  coldReads?(): ColdReads | null;
  /**
   * The values of the keys, each as of some moment during the call. The event loop does not wait
   * for them. Null: `get` is the better way now. It can fail where `get` does not.
   */
  getMany?(keys: readonly KvKey[]): Promise<readonly (Uint8Array | null)[]> | null;
  /** Up to `limit` entries in order; a state as of some moment during the call. */
  scan(range: KvRange): Promise<readonly KvEntry[]>;
}

/** Records in their order, each as `| keyBytes varint | key | valueBytes varint | value |`. */
export interface PackedPage {
  readonly bytes: Uint8Array;
  readonly count: number;
  /** The first key that the page lacks; null in the last one. */
  readonly next: KvKey | null;
}

/** What a store held at one moment. */
export interface KvSnapshot extends KvReader, AsyncDisposable {
  /** About `bytesMax` of the records below a prefix. `begin` and all keys lack that prefix. */
  packed?(prefix: KvKey, begin: KvKey, bytesMax: number): Promise<PackedPage>;
  close(): Promise<void>;
}

export interface OrderedKv extends KvReader {
  /** Visible to reads at once; all of it or nothing survives a crash. */
  write(batch: readonly KvWrite[]): void;
  /** Resolves when every write made before the call is in the engine; with `sync`, on stable storage. */
  flush(options: { sync: boolean }): Promise<void>;
  close(): Promise<void>;
}

/** A store that can be read as it was while it goes on. */
export interface SnapshotKv extends OrderedKv {
  /** Everything that was written before the call, and nothing that is written after it resolved. To be closed before the store. */
  snapshot(): Promise<KvSnapshot>;
  /**
   * Writes the whole records at the start of `packed` below the prefix, and resolves with their
   * bytes. This and `deletePage` are for keys that nobody else uses, and follow all earlier writes.
   */
  writePacked?(prefix: KvKey, packed: Uint8Array): Promise<number>;
  /** Deletes the first records of a range. Resolves with the first key that is left. */
  deletePage?(begin: KvKey, end: KvKey): Promise<KvKey | null>;
  /** Of a store that buffers writes: null when writers may go on, else a promise to wait for. */
  whenRoom?(): Promise<void> | null;
  /** Set by the store's user. Each key space of the store tells it how many records it has read. */
  onRead?: (count: number) => void;
}
