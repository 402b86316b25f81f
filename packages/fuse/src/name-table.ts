/**
 * The names that the kernel may have cached. FUSE can expire a name only by its directory and its
 * text, so the session has to remember them. Each name has an owner, the inode whose lease keeps it
 * true: the inode that it leads to, or the directory for a missing name.
 *
 * A million names as objects would take 200 MiB. So they are records in one buffer, of which the
 * system provides only the pages that were used. A record is known by its offset in units of 8:
 *
 * | directory 8 | owner 8 | next by name 4 | next by owner 4 | previous by owner 4 | end 4 |
 * | units 1 | state 1 | name length 1 | name … | padding to 8 |
 *
 * Invariant: a record that is expiring stays as it is until `remove` is called for it.
 */
import type { InodeNumber, Name } from "@cfs/core";

/** The offset of a record. 0 is none. */
export type NameRecord = number;

/** This holds 1.1 million names of up to 21 bytes. */
export const tableBytesDefault: number = 60 << 20;
const bucketCount = 1 << 19;
const word = { nextByName: 4, nextByOwner: 5, previousByOwner: 6, endSeconds: 7 } as const;
const byte = { units: 32, state: 33, nameLength: 34, name: 35 } as const;
const state = { free: 0, cached: 1, expiring: 2 } as const;
const nameBytesMax = 255;
const unitsMax = (byte.name + nameBytesMax + 7) >>> 3;
/** With each new name, so many records are checked for a time that has ended. */
const sweepCount = 2;

export class NameTable {
  readonly #bytes: Buffer;
  readonly #words: Uint32Array;
  readonly #numbers: Float64Array;
  readonly #byName: Uint32Array = new Uint32Array(new SharedArrayBuffer(4 * bucketCount));
  readonly #byOwner: Uint32Array = new Uint32Array(new SharedArrayBuffer(4 * bucketCount));
  /** Lists of free records, by their units. */
  readonly #free: Uint32Array = new Uint32Array(unitsMax + 1);
  #end: NameRecord = 1;
  #sweepAt: NameRecord = 1;

  /** `kept` outlives the process. Its records are taken over, but not the links between them. */
  constructor(tableBytes: number = tableBytesDefault, kept?: ArrayBuffer) {
    // The garbage collector would count an ArrayBuffer as used, and run more often.
    const memory = kept ?? new SharedArrayBuffer(tableBytes);
    this.#bytes = Buffer.from(memory);
    this.#words = new Uint32Array(memory);
    this.#numbers = new Float64Array(memory);
    for (; this.#byte(this.#end, byte.units) > 0; this.#end += this.#byte(this.#end, byte.units)) {
      if (this.#byte(this.#end, byte.state) === state.free) this.#release(this.#end);
      else this.#link(this.#end, bucketOfName(this.directoryOf(this.#end), this.nameOf(this.#end)));
    }
  }

  get isUnused(): boolean {
    return this.#end === 1;
  }

  /** Replaces an older record of the name. Returns 0 if the table is full. */
  add(directory: InodeNumber, name: Name, owner: InodeNumber, endSeconds: number): NameRecord {
    if (name.length > nameBytesMax) return 0;
    const bucket = bucketOfName(directory, name);
    this.drop(this.#findIn(bucket, directory, name));
    const record = this.#allocate((byte.name + name.length + 7) >>> 3);
    if (record === 0) return 0;
    const [bytes, words, at] = [this.#bytes, this.#words, 8 * record];
    this.#numbers[record] = directory;
    this.#numbers[record + 1] = owner;
    words[2 * record + word.endSeconds] = endSeconds;
    bytes[at + byte.nameLength] = name.length;
    for (let index = 0; index < name.length; index++) bytes[at + byte.name + index] = name.charCodeAt(index);
    this.#link(record, bucket);
    return record;
  }

  #link(record: NameRecord, bucket: number): void {
    const words = this.#words;
    this.#bytes[8 * record + byte.state] = state.cached;
    words[2 * record + word.nextByName] = this.#byName[bucket] as number;
    this.#byName[bucket] = record;
    const ownerBucket = bucketOfInode(this.ownerOf(record));
    const next = this.#byOwner[ownerBucket] as number;
    words[2 * record + word.nextByOwner] = next;
    words[2 * record + word.previousByOwner] = 0;
    if (next !== 0) words[2 * next + word.previousByOwner] = record;
    this.#byOwner[ownerBucket] = record;
  }

  /** The newest record of the name, or 0. */
  find(directory: InodeNumber, name: Name): NameRecord {
    return this.#findIn(bucketOfName(directory, name), directory, name);
  }

  ownedBy(owner: InodeNumber): NameRecord[] {
    const records: NameRecord[] = [];
    for (let record = this.#byOwner[bucketOfInode(owner)] as number; record !== 0; record = this.#word(record, word.nextByOwner))
      if (this.ownerOf(record) === owner) records.push(record);
    return records;
  }

  all(): NameRecord[] {
    const records: NameRecord[] = [];
    for (let record = 1; record < this.#end; record += this.#byte(record, byte.units))
      if (this.#byte(record, byte.state) !== state.free) records.push(record);
    return records;
  }

  directoryOf(record: NameRecord): InodeNumber {
    return this.#numbers[record] as InodeNumber;
  }

  ownerOf(record: NameRecord): InodeNumber {
    return this.#numbers[record + 1] as InodeNumber;
  }

  nameOf(record: NameRecord): Name {
    const at = 8 * record + byte.name;
    return this.#bytes.toString("latin1", at, at + this.#byte(record, byte.nameLength)) as Name;
  }

  endSecondsOf(record: NameRecord): number {
    return this.#word(record, word.endSeconds);
  }

  isExpiring(record: NameRecord): boolean {
    return this.#byte(record, byte.state) === state.expiring;
  }

  markExpiring(record: NameRecord): void {
    this.#bytes[8 * record + byte.state] = state.expiring;
  }

  /** Removes the record, unless it is 0 or expiring. */
  drop(record: NameRecord): void {
    if (record !== 0 && this.#byte(record, byte.state) === state.cached) this.remove(record);
  }

  remove(record: NameRecord): void {
    const words = this.#words;
    this.#unlinkByName(record);
    const [previous, next] = [this.#word(record, word.previousByOwner), this.#word(record, word.nextByOwner)];
    if (previous === 0) this.#byOwner[bucketOfInode(this.ownerOf(record))] = next;
    else words[2 * previous + word.nextByOwner] = next;
    if (next !== 0) words[2 * next + word.previousByOwner] = previous;
    this.#release(record);
  }

  #release(record: NameRecord): void {
    const units = this.#byte(record, byte.units);
    this.#bytes[8 * record + byte.state] = state.free;
    this.#words[2 * record + word.nextByName] = this.#free[units] as number;
    this.#free[units] = record;
  }

  /** Drops a few names whose time has ended. The kernel does not report when it drops a name. */
  sweep(nowSeconds: number): void {
    for (let step = 0; step < sweepCount && this.#end > 1; step++) {
      const record = this.#sweepAt < this.#end ? this.#sweepAt : 1;
      this.#sweepAt = record + this.#byte(record, byte.units);
      if (this.endSecondsOf(record) < nowSeconds) this.drop(record);
    }
  }

  #allocate(units: number): NameRecord {
    if (this.#free[units] === 0 && this.#end + units <= this.#numbers.length) {
      this.#bytes[8 * this.#end + byte.units] = units;
      this.#end += units;
      return this.#end - units;
    }
    for (let larger = units; larger <= unitsMax; larger++) {
      const record = this.#free[larger] as number;
      if (record === 0) continue;
      this.#free[larger] = this.#word(record, word.nextByName);
      return record;
    }
    return 0;
  }

  #findIn(bucket: number, directory: InodeNumber, name: Name): NameRecord {
    let record = this.#byName[bucket] as number;
    while (record !== 0 && !(this.directoryOf(record) === directory && this.#hasName(record, name)))
      record = this.#word(record, word.nextByName);
    return record;
  }

  #hasName(record: NameRecord, name: Name): boolean {
    if (this.#byte(record, byte.nameLength) !== name.length) return false;
    for (let index = 0; index < name.length; index++) if (this.#byte(record, byte.name + index) !== name.charCodeAt(index)) return false;
    return true;
  }

  #unlinkByName(record: NameRecord): void {
    let hash = hashOfInode(this.directoryOf(record));
    for (let index = 0; index < this.#byte(record, byte.nameLength); index++) hash = mixed(hash, this.#byte(record, byte.name + index));
    const bucket = bucketOf(hash);
    const next = this.#word(record, word.nextByName);
    let before = this.#byName[bucket] as number;
    if (before === record) {
      this.#byName[bucket] = next;
      return;
    }
    while (this.#word(before, word.nextByName) !== record) before = this.#word(before, word.nextByName);
    this.#words[2 * before + word.nextByName] = next;
  }

  #word(record: NameRecord, index: number): number {
    return this.#words[2 * record + index] as number;
  }

  #byte(record: NameRecord, index: number): number {
    return this.#bytes[8 * record + index] as number;
  }
}

function hashOfInode(ino: InodeNumber): number {
  return Math.imul(ino >>> 16, 0x9e3779b1) ^ Math.imul(ino & 0xffff, 0x85ebca6b) ^ Math.floor(ino / 0x1_0000_0000);
}

/** One step of FNV-1a. */
function mixed(hash: number, code: number): number {
  return Math.imul(hash ^ code, 0x01000193);
}

function bucketOf(hash: number): number {
  return (Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d) >>> 8) & (bucketCount - 1);
}

function bucketOfInode(ino: InodeNumber): number {
  return bucketOf(hashOfInode(ino));
}

function bucketOfName(directory: InodeNumber, name: Name): number {
  let hash = hashOfInode(directory);
  for (let index = 0; index < name.length; index++) hash = mixed(hash, name.charCodeAt(index));
  return bucketOf(hash);
}
