/**
 * The state of a shard as a stream of bytes, for a replica that is too far behind: every record in
 * the order of the keys.
 *
 * | keyBytes varint | key | valueBytes varint | value | …      (keys are binary strings, one byte a character)
 *
 * A store on drives packs and unpacks the records by threads. For other stores it happens here.
 */
import { assert, ByteReader, ByteWriter, CfsError, Serial } from "@cfs/core";
import type { KvKey, KvSnapshot, KvWrite, PackedPage, SnapshotKv } from "@cfs/namespace";
import type { SnapshotReader } from "./state-machine.ts";

const recordsPerScan = 1000;
/** Sorts after every key of a shard. */
const keyEnd: KvKey = "\xff".repeat(1024);
/**
 * A part that was lost on its way is asked for again, while the one after it has been read already.
 */
const partsKept = 3;
/** Less shares a batch with other writes, because hundreds of small shards come at once. */
const pageBytesMin = 32 << 10;

interface Part {
  readonly offset: number;
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
}

/** Reads a snapshot that is on its way; `open` gives it, once. */
export class StateReader implements SnapshotReader {
  readonly index: number;
  readonly #snapshot: Promise<KvSnapshot>;
  #parts: Part[] = [];
  #rest: Uint8Array = new Uint8Array(0);
  #cursor: KvKey = "";
  #isRead = false;
  #offset = 0;
  readonly #reads: Serial = new Serial();

  constructor(index: number, snapshot: Promise<KvSnapshot>) {
    this.index = index;
    this.#snapshot = snapshot;
    // Whoever reads hears of it.
    snapshot.catch(() => undefined);
  }

  read(offset: number, lengthMax: number): Promise<{ readonly bytes: Uint8Array; readonly isLast: boolean }> {
    return this.#reads.run(() => this.#read(offset, lengthMax));
  }

  async #read(offset: number, lengthMax: number): Promise<Part> {
    const kept = this.#parts.find((part) => part.offset === offset);
    if (kept !== undefined) return kept;
    if (offset < this.#offset) this.#rewind();
    for (;;) {
      const part = await this.#next(lengthMax);
      if (part.offset === offset) return part;
      if (part.isLast) throw new CfsError("INVALID", `a snapshot of ${part.offset + part.bytes.length} bytes has no part at ${offset}`);
    }
  }

  #rewind(): void {
    this.#parts = [];
    this.#rest = new Uint8Array(0);
    this.#cursor = "";
    this.#isRead = false;
    this.#offset = 0;
  }

  async #next(lengthMax: number): Promise<Part> {
    const snapshot = await this.#snapshot;
    const pieces = [this.#rest];
    let sizeBytes = this.#rest.length;
    while (!this.#isRead && sizeBytes < lengthMax) {
      const { bytes, next } = await (snapshot.packed?.("", this.#cursor, lengthMax) ?? pack(snapshot, this.#cursor));
      pieces.push(bytes);
      sizeBytes += bytes.length;
      this.#isRead = next === null;
      this.#cursor = next ?? "";
    }
    const all = Buffer.concat(pieces);
    this.#rest = all.subarray(lengthMax);
    const part = { offset: this.#offset, bytes: all.subarray(0, lengthMax), isLast: this.#isRead && this.#rest.length === 0 };
    this.#offset += part.bytes.length;
    this.#parts = [...this.#parts.slice(1 - partsKept), part];
    return part;
  }

  close(): void {
    this.#snapshot.then(
      (snapshot) => snapshot.close(),
      () => undefined, // There is nothing to close.
    );
  }
}

async function pack(snapshot: KvSnapshot, begin: KvKey): Promise<PackedPage> {
  const [entries, writer] = [await snapshot.scan({ begin, end: keyEnd, limit: recordsPerScan }), new ByteWriter()];
  for (const { key, value } of entries) writer.latin1(key).bytes(value);
  return { bytes: writer.lend(), count: entries.length, next: entries.length < recordsPerScan ? null : `${entries.at(-1)?.key}\0` };
}

/** Stores the stream below a prefix; a record may lie in several parts. */
export class StateWriter {
  readonly #kv: SnapshotKv;
  readonly #prefix: KvKey;
  #rest: Uint8Array = new Uint8Array(0);
  #offset = 0;

  constructor(kv: SnapshotKv, prefix: KvKey) {
    this.#kv = kv;
    this.#prefix = prefix;
  }

  async write(offset: number, bytes: Uint8Array): Promise<void> {
    assert(offset === this.#offset, "a snapshot comes in order, without a hole");
    this.#offset += bytes.length;
    const all = Buffer.concat([this.#rest, bytes]);
    const writing = all.length < pageBytesMin ? undefined : this.#kv.writePacked?.(this.#prefix, all);
    this.#rest = all.subarray(await (writing ?? this.#unpack(all)));
  }

  async #unpack(packed: Uint8Array): Promise<number> {
    const records: KvWrite[] = [];
    let end = 0;
    for (let next = recordAt(packed, 0); next !== null; next = recordAt(packed, end)) {
      records.push({ key: this.#prefix + next.record.key, value: next.record.value });
      end = next.end;
    }
    this.#kv.write(records);
    await this.#kv.flush({ sync: false });
    return end;
  }

  /** Throws CORRUPT when a part of a record is left. */
  finish(): void {
    if (this.#rest.length > 0) throw new CfsError("CORRUPT", "a snapshot of a shard ends in the middle of a record");
  }
}

function recordAt(bytes: Uint8Array, begin: number): { readonly record: KvWrite; readonly end: number } | null {
  const keyBytes = lengthAt(bytes, begin);
  if (keyBytes === null) return null;
  const valueBytes = lengthAt(bytes, keyBytes.end + keyBytes.value);
  if (valueBytes === null) return null;
  const end = valueBytes.end + valueBytes.value;
  if (end > bytes.length) return null;
  const reader = new ByteReader(bytes.subarray(begin, end), "record of a snapshot");
  return { record: { key: reader.latin1(), value: reader.bytes() }, end };
}

/** A varint that may not be whole yet. */
function lengthAt(bytes: Uint8Array, begin: number): { readonly value: number; readonly end: number } | null {
  let at = begin;
  while (at < bytes.length && ((bytes[at] as number) & 0x80) !== 0) at++;
  if (at >= bytes.length) return null;
  return { value: new ByteReader(bytes.subarray(begin, at + 1), "length of a record").varint(), end: at + 1 };
}
