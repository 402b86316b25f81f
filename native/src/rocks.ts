/**
 * RocksDB (crates/rocks). Keys are strings of bytes (latin1). Every read verifies checksums.
 *
 * Errors are CfsErrors: CORRUPT for damaged files, BUSY when somebody else has the directory open,
 * BAD_HANDLE after `close`, NO_SPACE, and IO.
 */
import { fileURLToPath } from "node:url";
import { CfsError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { loadAddon } from "./binding.ts";

/** Which values lie in value files: the large ones whose key has this byte at this offset. */
export interface ValueRule {
  readonly keyOffset: number;
  readonly keyByte: number;
  readonly valueBytesMin: number;
}

export interface ValueUsage {
  readonly liveBytes: number;
  /** A collection can free these. */
  readonly deadBytes: number;
  /** Files without a living value. The next write that becomes a table removes them. */
  readonly emptyBytes: number;
}

export interface RocksWriteOptions {
  /** A write with so many bytes for the tables is flushed, and spares the write-ahead log. */
  readonly tableBytesMin: number;
  /** The first rule that a database gets stays for its life. */
  readonly rule?: ValueRule | null;
  /** The write also moves the living values out of one value file, if they have space. */
  readonly mustCollect?: boolean;
}

export interface RocksPageRequest {
  readonly begin: string;
  readonly end: string;
  /** A list for `Rocks.write` that writes or deletes the records, or packed ones (pages.rs). */
  readonly form: "writes" | "deletes" | "packed";
  /** Packed keys lack so many first bytes. */
  readonly prefixBytes?: number;
  /** The page ends with the record that reaches this size. */
  readonly bytesMax: number;
}

export interface RocksPage {
  readonly bytes: Buffer;
  readonly count: number;
  /** The first key of the range that the page lacks. */
  readonly next: string | null;
}

interface Unpacked {
  readonly list: Buffer;
  readonly usedBytes: number;
}

interface Written extends ValueUsage {
  readonly isTable: boolean;
  /** Of all tables. */
  readonly tableBytes: number;
}

interface NativeView {
  get(scratch: Uint8Array, keyBytes: number): number;
  isInMemory(key: Uint8Array): boolean;
  getMany(keys: Buffer): Promise<Buffer>;
  setOptions(options: string): Promise<void>;
  suggestCompaction(begin: Uint8Array, end: Uint8Array): Promise<void>;
  scan(begin: Uint8Array, end: Uint8Array, limit: number): Promise<Buffer>;
  write(lists: readonly Buffer[], tableBytesMin: number, rule: ValueRule | null, mustCollect: boolean): Promise<Written>;
  page(
    begin: Buffer,
    end: Buffer,
    form: string,
    prefixBytes: number,
    bytesMax: number,
  ): Promise<Omit<RocksPage, "next"> & { next?: Buffer }>;
  hasValueRule(): boolean;
  snapshot(): NativeView;
  close(): Promise<void>;
}

interface RocksAddon {
  rocksNewCache(capacityBytes: number): object;
  rocksResizeCache(cache: object, capacityBytes: number): void;
  rocksCacheBytes(cache: object): number;
  rocksOpen(path: string, options: string, cache: object, library: string, key: Buffer | undefined): Promise<NativeView>;
  rocksEncryptionProblem(library: string): string | null;
  rocksUnpack(prefix: Buffer, packed: Buffer): Promise<Unpacked>;
  rocksDestroy(path: string): Promise<void>;
}

const envLibrary = fileURLToPath(new URL("../rocks-env.so", import.meta.url));
const deleted = 0xffff_ffff;
/** Holds a key and its value during `get`. */
let scratch = Buffer.allocUnsafeSlow(16_384);

/** Encodes writes for `Rocks.write` (crates/rocks/src/entries.rs). A null value deletes. */
export function encodeRocksWrites(writes: readonly { readonly key: string; readonly value: Uint8Array | null }[]): Buffer {
  let sizeBytes = 0;
  writes.forEach(({ key, value }) => (sizeBytes += 8 + key.length + (value?.length ?? 0)));
  const list = Buffer.allocUnsafe(sizeBytes);
  let at = 0;
  writes.forEach(({ key, value }) => {
    at = list.writeUInt32LE(key.length, at);
    // Keys are short, and a call of `write` costs more than this loop.
    for (let index = 0; index < key.length; index++) list[at++] = key.charCodeAt(index);
    at = list.writeUInt32LE(value?.length ?? deleted, at);
    if (value !== null) list.set(value, at);
    at += value?.length ?? 0;
  });
  return list;
}

const bytesOf = (key: string): Buffer => Buffer.from(key, "latin1");

/** Blocks, indexes and filters of the database that was opened with it. */
export class RocksCache {
  readonly handle: object;

  constructor(capacityBytes: number) {
    this.handle = (loadAddon() as RocksAddon).rocksNewCache(capacityBytes);
  }

  get usedBytes(): number {
    return (loadAddon() as RocksAddon).rocksCacheBytes(this.handle);
  }

  resize(capacityBytes: number): void {
    (loadAddon() as RocksAddon).rocksResizeCache(this.handle, capacityBytes);
  }
}

/** A thread makes a list for `Rocks.write` of the whole records at the start of `packed`. */
export function unpackRocksWrites(prefix: string, packed: Buffer): Promise<Unpacked> {
  return (loadAddon() as RocksAddon).rocksUnpack(bytesOf(prefix), packed).catch((reason: unknown) => fail("unpack", "of a peer", reason));
}

/** A database, or a snapshot of one. */
export class Rocks {
  readonly #path: string;
  readonly #view: NativeView;
  readonly #snapshots: Set<Rocks> = new Set();
  readonly #running: Set<Promise<unknown>> = new Set();
  readonly #origin: Rocks | null;
  #written: Promise<unknown> = Promise.resolve();
  #closed: Promise<void> | null = null;
  /** A `get` has waited for the drive, also one of a snapshot. */
  onWait: ((waitedMs: number) => void) | null = null;
  /** A scan has passed more deleted entries than it has found, in this range. */
  onTombstones: ((count: number, begin: string, end: string) => void) | null = null;

  private constructor(path: string, view: NativeView, origin: Rocks | null) {
    this.#path = path;
    this.#view = view;
    this.#origin = origin;
  }

  /** `options` is an option string of RocksDB: `name=value;name=value`. A key has 32 bytes. */
  static async open(path: string, options: string, cache: RocksCache, key?: Buffer): Promise<Rocks> {
    const opening = (loadAddon() as RocksAddon).rocksOpen(path, options, cache.handle, envLibrary, key);
    return new Rocks(path, await opening.catch((reason: unknown) => fail("open", path, reason)), null);
  }

  /** Why this build cannot open a database with a key; null if it can. */
  static encryptionProblem(): string | null {
    return (loadAddon() as RocksAddon).rocksEncryptionProblem(envLibrary);
  }

  static destroy(path: string): Promise<void> {
    return (loadAddon() as RocksAddon).rocksDestroy(path).catch((reason: unknown) => fail("remove", path, reason));
  }

  /** Small values share slabs of memory. Copy a value to keep it for long. */
  get(key: string): Uint8Array | null {
    const beganMs = performance.now();
    let answer: number;
    try {
      answer = this.#view.get(scratch, scratch.write(key, 0, "latin1"));
    } catch (reason) {
      return fail("read", this.#path, reason);
    }
    if ((answer & 1) === 1) (this.#origin ?? this).onWait?.(performance.now() - beganMs);
    const valueBytes = answer >> 1;
    if (valueBytes < 0) return null;
    if (key.length + valueBytes > scratch.length) {
      scratch = Buffer.allocUnsafeSlow(2 * (key.length + valueBytes));
      return this.get(key);
    }
    const value = Buffer.allocUnsafe(valueBytes);
    scratch.copy(value, 0, key.length, key.length + valueBytes);
    return value;
  }

  /** A hint that `get` would read no file. */
  isInMemory(key: string): boolean {
    return this.#closed !== null || this.#view.isInMemory(bytesOf(key));
  }

  /**
   * A thread reads the keys by one MultiGet, at some moment during the call. Values share one
   * buffer.
   */
  async getMany(keys: readonly string[]): Promise<{ values: (Uint8Array | null)[]; hasWaited: boolean }> {
    const list = await this.#run("read", () => this.#view.getMany(encodeRocksWrites(keys.map((key) => ({ key, value: null })))));
    let at = 0;
    const values = keys.map(() => {
      const valueBytes = list.readUInt32LE(at);
      at += 4;
      return valueBytes === deleted ? null : list.subarray(at, (at += valueBytes));
    });
    return { values, hasWaited: list[at] === 1 };
  }

  /** For those that RocksDB can change while it runs. */
  setOptions(options: string): Promise<void> {
    return this.#run("tune", () => this.#view.setOptions(options));
  }

  /** The tables of the range move one level down soon. Tombstones end in the last level. */
  suggestCompaction(begin: string, end: string): Promise<void> {
    return this.#run("compact", () => this.#view.suggestCompaction(bytesOf(begin), bytesOf(end)));
  }

  /**
   * The first `limit` entries of [begin, end), as they are at the call. Values share one buffer.
   */
  async scan(begin: string, end: string, limit: number): Promise<{ key: string; value: Uint8Array }[]> {
    const list = await this.#run("scan", () => this.#view.scan(bytesOf(begin), bytesOf(end), limit));
    const entries = [];
    const listEnd = list.length - 8;
    for (let at = 0; at < listEnd;) {
      const keyEnd = at + 4 + list.readUInt32LE(at);
      const key = list.toString("latin1", at + 4, keyEnd);
      at = keyEnd + 4 + list.readUInt32LE(keyEnd);
      entries.push({ key, value: list.subarray(keyEnd + 4, at) });
    }
    const tombstoneCount = list.readDoubleLE(listEnd);
    if (tombstoneCount > entries.length) this.onTombstones?.(tombstoneCount, begin, entries[limit - 1]?.key ?? end);
    return entries;
  }

  /** As `scan`, but the records stay in one buffer. */
  async page({ begin, end, form, prefixBytes = 0, bytesMax }: RocksPageRequest): Promise<RocksPage> {
    const page = await this.#run("scan", () => this.#view.page(bytesOf(begin), bytesOf(end), form, prefixBytes, bytesMax));
    return { ...page, next: page.next?.toString("latin1") ?? null };
  }

  /**
   * Writes all lists atomically. They are on stable storage when this resolves. After a failed
   * write all later ones fail here, because a RocksDB with assertions would abort the process.
   */
  write(lists: readonly Buffer[], { tableBytesMin, rule = null, mustCollect = false }: RocksWriteOptions): Promise<Written> {
    const written = this.#written.then(() => this.#run("write to", () => this.#view.write(lists, tableBytesMin, rule, mustCollect)));
    this.#written = written;
    return written;
  }

  hasValueRule(): boolean {
    return this.#view.hasValueRule();
  }

  get hasSnapshot(): boolean {
    return this.#snapshots.size > 0;
  }

  snapshot(): Pick<Rocks, "get" | "scan" | "page" | "close"> {
    if (this.#closed !== null) throw new CfsError("BAD_HANDLE", `the database ${this.#path} is closed`);
    const snapshot = new Rocks(this.#path, this.#view.snapshot(), this);
    this.#snapshots.add(snapshot);
    return snapshot;
  }

  /** Closes the snapshots too. When this resolves, the directory can be opened again. */
  close(): Promise<void> {
    return (this.#closed ??= this.#close());
  }

  async #close(): Promise<void> {
    await Promise.allSettled([this.#view.close(), ...this.#running, ...[...this.#snapshots].map((one) => one.close())]);
    if (this.#origin !== null) this.#origin.#snapshots.delete(this);
  }

  async #run<T>(verb: string, begin: () => Promise<T>): Promise<T> {
    let work: Promise<T> | null = null;
    try {
      this.#running.add((work = begin()));
      return await work;
    } catch (reason) {
      return fail(verb, this.#path, reason);
    } finally {
      if (work !== null) this.#running.delete(work);
    }
  }
}

/** The first match counts. A file that the database names and that is missing is damage too. */
const codes: readonly (readonly [RegExp, ErrorCode])[] = [
  [/^Closed:/, "BAD_HANDLE"],
  [/No space left/, "NO_SPACE"],
  [/[Qq]uota exceeded/, "QUOTA"],
  [/While lock file|lock hold by current process/, "BUSY"],
  [/^Corruption:|^Not implemented:|No such file.*for (random|sequentially) read/s, "CORRUPT"],
];

function fail(verb: string, path: string, cause: unknown): never {
  const text = cause instanceof Error ? cause.message : String(cause);
  throw new CfsError(codes.find(([pattern]) => pattern.test(text))?.[1] ?? "IO", `cannot ${verb} the database ${path}: ${text}`, { cause });
}
