/**
 * Changes that a mount has answered and the server does not have durably yet, in memory that
 * outlives the process of the mount (replay.ts).
 *
 * Layout of the memory, numbers are u32, little-endian:
 *   | header, 4096 bytes | two areas for records, 80 MiB each | slabs with the payloads of writes, 96 MiB |
 *   header: kept-header.ts
 *   record: | its bytes, a multiple of 8 | bytes of the head | seq, lower half | upper half | parts | later ns |
 *           | fate | bytes of the basis | offset, length of each part | head | basis |
 * Version 1 has neither fate nor basis.
 * Records fill one area; once that has grown, and the other is free again, they go on there. A
 * record of 0 bytes sends the reader to the other area.
 * The last record may grow: its only part gets longer, and its time is `later ns` behind the time
 * in its head (growing-write.ts).
 * The fate is 0, or 1 for a record that later ones replace, or the rank of a late change: no server
 * has applied it, whatever its number says. Late changes are redone in the order of their ranks.
 * While changes wait for a dark shard, the durable ones behind them get the fate 1. `compact`
 * copies the others to the end. A reader that meets a lower number again has found the start of
 * that copy.
 * Invariant: a process may end between any two stores. `begin`, `end` and `has records` are stored
 * last, so what they span is whole. What is kept is always a run of commands without a gap: when
 * one finds no room, those after it are not kept either until all of them are durable.
 */
import { damaged, headerBytes, readHeader, readOwner, tailAt, version, word, writeHeader, writeOwner } from "./kept-header.ts";
import type { KeptBy, KeptOwner } from "./kept-header.ts";

/** What a process has left behind. */
export interface Left {
  readonly by: KeptBy;
  readonly owner: KeptOwner | null;
  readonly changes: readonly KeptChange[];
}

export interface KeptChange {
  readonly seq: number;
  readonly head: Uint8Array;
  readonly payload: readonly Uint8Array[];
  /** The command is so many nanoseconds newer than its head says. */
  readonly laterNs: number;
  /** Encoded; empty if an older release has kept the change. */
  readonly basis: Uint8Array;
  readonly fate: number;
  readonly record: KeptRecord;
}

/** Where a record begins, and where the next one does. */
export interface KeptRecord {
  begin: number;
  end: number;
}

export const fates = { plain: 0, replaced: 1, rankMax: 0x7fff_ffff } as const;

/** Memory whose pages have to be reserved before they are touched. */
export interface KeptMemory {
  readonly memory: ArrayBuffer;
  reserve(offsetBytes: number, lengthBytes: number): boolean;
  release(offsetBytes: number, lengthBytes: number): void;
}

const tail = { lastSeq: 0, missing: 1 } as const;
const recordHeadBytes = 32;
const firstRecordHeadBytes = 24;
/** Words of a record. */
const partsWord = 4;
const laterWord = 5;
const fateWord = 6;
const firstLengthWord = 9;
/** More than the heads of all that a mount may have on its way (vfs: writeBytesMax). */
const areaBytes = 80 << 20;
/** As much as the vfs pools (poolBytesMax). */
const slabsBytes = 96 << 20;
export const keptMemoryBytes: number = headerBytes + 2 * areaBytes + slabsBytes;
const growthBytes = 1 << 20;
/** An area that holds more is left as soon as the other is free, so that both stay small. */
const leftAtBytes = (1 << 20) - (16 << 10);

const noBasis: Uint8Array = new Uint8Array(0);

export class KeptChanges {
  readonly #region: KeptMemory;
  readonly #words: Int32Array;
  readonly #bytes: Uint8Array;
  readonly #tail: Float64Array;
  /** Records of another process point into the slabs. */
  #hasForeignSlabs = false;
  #begin = 0;
  #end = 0;
  /** Index of the first word of the last record. */
  #lastWord = 0;
  #isEmpty = true;
  readonly #reserved = [0, 0];
  #slabsUsed = 0;
  /** Slabs whose pages were given back. */
  readonly #freed: Uint8Array[] = [];
  /** Changes on their way that found no room. */
  #missing = 0;
  #skippedBytes = 0;
  #skippedMissing = 0;
  #compactedBytes = 0;

  /** Null when there is no room for the first records. */
  static over(region: KeptMemory): KeptChanges | null {
    const kept = new KeptChanges(region);
    return region.reserve(0, headerBytes) && kept.#grow(0, growthBytes) ? kept : null;
  }

  /** Goes on with what a process has left. Null for version 1, whose records have no fate. */
  static resume(region: KeptMemory): KeptChanges | null {
    const kept = new KeptChanges(region);
    if (kept.#words[word.version] !== version) return null;
    kept.#hasForeignSlabs = true;
    if (kept.#words[word.hasRecords] !== 1) {
      kept.#clear();
      return kept;
    }
    kept.#begin = kept.#words[word.begin] as number;
    kept.#end = kept.#words[word.end] as number;
    kept.#isEmpty = false;
    return kept;
  }

  private constructor(region: KeptMemory) {
    this.#region = region;
    this.#words = new Int32Array(region.memory);
    this.#bytes = new Uint8Array(region.memory);
    this.#tail = new Float64Array(region.memory, tailAt, 2);
  }

  /** A session begins: what was kept of the one before is void. */
  begin(by: KeptBy): void {
    this.#clear();
    this.#missing = this.#skippedMissing = 0;
    this.#tail.fill(0);
    writeHeader(this.memory, by);
  }

  get owner(): KeptOwner | null {
    return readOwner(this.memory);
  }

  nameOwner(owner: KeptOwner): void {
    writeOwner(this.memory, owner);
  }

  /** Everything that is on its way is kept. */
  get isComplete(): boolean {
    return this.#missing === 0;
  }

  /** The same for the process that has left this memory. */
  get wasComplete(): boolean {
    return this.#tail[tail.missing] === 0;
  }

  get memory(): ArrayBuffer {
    return this.#region.memory;
  }

  /**
   * Of the newest command, which may be durable already. After `resume`, call `inventory` first.
   */
  get lastSeq(): number {
    return this.#tail[tail.lastSeq] as number;
  }

  /** The result tells whether the process before has kept a command, and so much of its payload. */
  inventory(): (seq: number, lengthBytes: number) => boolean {
    const last = readKept(this.memory)?.changes.at(-1);
    const lastSeq = (this.#tail[tail.lastSeq] = last?.seq ?? this.lastSeq);
    const lastBytes = last?.payload[0]?.length ?? Infinity;
    return (seq, lengthBytes) => seq < lastSeq || (seq === lastSeq && lengthBytes <= lastBytes);
  }

  /** Memory for payloads that need not be copied to be kept; null when there is none left. */
  allocate(lengthBytes: number): Uint8Array | null {
    if (this.#hasForeignSlabs) return null;
    const freed = this.#freed.at(-1);
    if (freed?.length === lengthBytes) return this.#region.reserve(freed.byteOffset, lengthBytes) ? (this.#freed.pop() ?? null) : null;
    const offset = headerBytes + 2 * areaBytes + this.#slabsUsed;
    if (this.#slabsUsed + lengthBytes > slabsBytes || !this.#region.reserve(offset, lengthBytes)) return null;
    this.#slabsUsed += lengthBytes;
    return new Uint8Array(this.#region.memory, offset, lengthBytes);
  }

  /** Takes back a slab that no kept change uses. */
  free(slab: Uint8Array): void {
    if (!this.holds(slab)) return;
    this.#region.release(slab.byteOffset, slab.length);
    this.#freed.push(slab);
  }

  /** Keeps a change until `release` is called with what this returns, in the same order. */
  add(seq: number, head: Uint8Array, payload: readonly Uint8Array[], basis: Uint8Array = noBasis): KeptRecord | null {
    let copiedBytes = 0;
    for (const part of payload) if (!this.holds(part)) copiedBytes += part.length;
    const bytes = (recordHeadBytes + 8 * payload.length + head.length + basis.length + copiedBytes + 7) & ~7;
    const at = this.#missing > 0 ? null : this.#place(bytes);
    if (at === null) {
      this.#tail[tail.missing] = ++this.#missing;
      this.#tail[tail.lastSeq] = seq;
      return null;
    }
    this.#write(headerBytes + at, bytes, { seq, head, payload, basis });
    this.#lastWord = (headerBytes + at) >>> 2;
    this.#end = at + bytes;
    this.#store(word.end, this.#end);
    if (this.#isEmpty) this.#store(word.hasRecords, 1);
    this.#isEmpty = false;
    this.#tail[tail.lastSeq] = seq;
    return { begin: at, end: this.#end };
  }

  setFate({ begin }: KeptRecord, fate: number): void {
    this.#store(((headerBytes + begin) >>> 2) + fateWord, fate);
  }

  /** Whether these bytes are kept without a copy. Only then a payload can grow. */
  holds(bytes: Uint8Array): boolean {
    return bytes.buffer === this.#region.memory;
  }

  /** The only part of the last record has become longer. Its new bytes must be there already. */
  growLast(lengthBytes: number, laterNs: number): void {
    this.#store(this.#lastWord + laterWord, laterNs);
    this.#store(this.#lastWord + firstLengthWord, lengthBytes);
  }

  release(record: KeptRecord | null): void {
    if (record === null) this.#tail[tail.missing] = --this.#missing;
    else if (record.end === this.#end) this.#clear();
    else {
      this.#begin = record.end;
      this.#store(word.begin, record.end);
    }
  }

  /** As `release`, while earlier changes stay. */
  skip(record: KeptRecord | null): void {
    // No record has its number, so the run stays incomplete.
    if (record === null) return void this.#skippedMissing++;
    this.setFate(record, fates.replaced);
    this.#skippedBytes += record.end - record.begin;
  }

  /** All changes that have stayed are skipped too. `last` is the newest skipped record. */
  releaseSkipped(last: KeptRecord | null): void {
    if (last !== null) this.release(last);
    this.#tail[tail.missing] = this.#missing -= this.#skippedMissing;
    this.#skippedMissing = 0;
  }

  get isWorthCompacting(): boolean {
    return this.#skippedBytes > Math.max(leftAtBytes, this.#compactedBytes);
  }

  /** Moves these records, and frees all others. They are in order, and end with the newest one. */
  compact(records: readonly KeptRecord[]): void {
    this.#skippedBytes = 0;
    this.#compactedBytes = records.reduce((sum, { begin, end }) => sum + end - begin, 0);
    const first = this.#missing > 0 || records.length === 0 ? null : this.#place(this.#compactedBytes);
    if (first === null) return;
    this.#begin = this.#end = first;
    for (const record of records) {
      const distance = this.#end - record.begin;
      this.#bytes.copyWithin(headerBytes + this.#end, headerBytes + record.begin, headerBytes + record.end);
      this.#lastWord = (headerBytes + this.#end) >>> 2;
      for (let part = 0; part < (this.#words[this.#lastWord + partsWord] as number); part++) {
        const at = this.#lastWord + firstLengthWord - 1 + 2 * part;
        const offset = this.#words[at] as number;
        if (offset < headerBytes + 2 * areaBytes) this.#words[at] = offset + distance;
      }
      record.begin += distance;
      this.#end = record.end += distance;
    }
    this.#store(word.end, this.#end);
    this.#store(word.begin, first);
  }

  #clear(): void {
    this.#store(word.hasRecords, 0);
    this.#store(word.begin, 0);
    this.#begin = 0;
    this.#end = 0;
    this.#isEmpty = true;
    if (this.#hasForeignSlabs) this.#region.release(headerBytes + 2 * areaBytes, slabsBytes);
    this.#hasForeignSlabs = false;
  }

  #store(index: number, value: number): void {
    Atomics.store(this.#words, index, value);
  }

  /**
   * Where `bytes` fit behind the last record, with room for a mark after them; null when they do
   * not.
   */
  #place(bytes: number): number | null {
    const area = areaOf(this.#end);
    const used = this.#end - area * areaBytes;
    if (used > leftAtBytes && areaOf(this.#begin) === area && this.#grow(1 - area, bytes + 8)) {
      this.#words[(headerBytes + this.#end) >>> 2] = 0;
      return (1 - area) * areaBytes;
    }
    return this.#grow(area, used + bytes + 8) ? this.#end : null;
  }

  #grow(area: number, neededBytes: number): boolean {
    const reserved = this.#reserved[area] as number;
    if (neededBytes <= reserved) return true;
    const bytes = Math.ceil(neededBytes / growthBytes) * growthBytes;
    if (bytes > areaBytes || !this.#region.reserve(headerBytes + area * areaBytes + reserved, bytes - reserved)) return false;
    this.#reserved[area] = bytes;
    return true;
  }

  #write(at: number, bytes: number, { seq, head, payload, basis }: Pick<KeptChange, "seq" | "head" | "payload" | "basis">): void {
    const words = this.#words;
    let next = at >>> 2;
    words[next++] = bytes;
    words[next++] = head.length;
    words[next++] = (seq % 0x1_0000_0000) | 0;
    words[next++] = Math.floor(seq / 0x1_0000_0000);
    words[next++] = payload.length;
    words[next++] = 0;
    words[next++] = fates.plain;
    words[next++] = basis.length;
    const headAt = at + recordHeadBytes + 8 * payload.length;
    this.#bytes.set(head, headAt);
    this.#bytes.set(basis, headAt + head.length);
    let copyAt = headAt + head.length + basis.length;
    for (const part of payload) {
      const isHere = this.holds(part);
      words[next++] = isHere ? part.byteOffset : copyAt;
      words[next++] = part.length;
      if (isHere) continue;
      this.#bytes.set(part, copyAt);
      copyAt += part.length;
    }
  }
}

/**
 * What a process left behind; null when it had no session. The views are of `memory`. Throws
 * as `readHeader` does.
 */
export function readKept(memory: ArrayBuffer): Left | null {
  const by = readHeader(memory);
  if (by === null) return null;
  const [words, owner] = [new Uint32Array(memory, 0, memory.byteLength >>> 2), readOwner(memory)];
  const changes: KeptChange[] = [];
  if (words[word.hasRecords] !== 1) return { by, owner, changes };
  const end = words[word.end] as number;
  let at = words[word.begin] as number;
  let hasMoved = false;
  while (at !== end) {
    const bytes = words[(headerBytes + at) >>> 2] as number;
    if (bytes === 0) {
      if (hasMoved) throw damaged(`no record at ${at}`);
      hasMoved = true;
      at = (1 - areaOf(at)) * areaBytes;
      continue;
    }
    const change = readRecord(memory, words, { begin: at, end: at + bytes });
    if (change.seq <= (changes.at(-1)?.seq ?? 0)) changes.length = 0;
    changes.push(change);
    at += bytes;
    if (at >= 2 * areaBytes) throw damaged(`a record ends at ${at}`);
  }
  return { by, owner, changes };
}

/** Records end before the end of their area. */
function areaOf(at: number): number {
  return at < areaBytes ? 0 : 1;
}

function readRecord(memory: ArrayBuffer, words: Uint32Array, record: KeptRecord): KeptChange {
  const at = headerBytes + record.begin;
  const partsAt = (at + (words[word.version] === 1 ? firstRecordHeadBytes : recordHeadBytes)) >>> 2;
  const [, headBytes = 0, lower = 0, upper = 0, parts = 0, laterNs = 0, fate = 0, basisBytes = 0] = words.subarray(at >>> 2, partsAt);
  const payload = Array.from({ length: parts }, (_, index) => {
    const part = view(memory, words[partsAt + 2 * index] as number, words[partsAt + 2 * index + 1] as number);
    // The record that replaces this one must not point into it.
    return part.byteOffset < headerBytes + 2 * areaBytes ? part.slice() : part;
  });
  const headAt = 4 * partsAt + 8 * parts;
  const [head, basis] = [view(memory, headAt, headBytes), view(memory, headAt + headBytes, basisBytes)];
  return { seq: upper * 0x1_0000_0000 + lower, head, payload, laterNs, basis, fate, record };
}

function view(memory: ArrayBuffer, offset: number, length: number): Uint8Array {
  if (offset + length > memory.byteLength) throw damaged(`${length} bytes at ${offset}`);
  return new Uint8Array(memory, offset, length);
}
