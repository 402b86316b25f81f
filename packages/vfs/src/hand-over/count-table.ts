/**
 * A map from safe integers to small counts in two typed arrays: how many lookups of each inode the
 * kernel holds.
 *
 * Why not a Map: inode numbers are above 2^31, so a Map boxes every key; a million entries cost 90
 * MB and twice the time.
 * Invariant: open addressing with linear probing; a removal moves later entries of its run back, so
 * there are no tombstones and a probe ends at the first free slot. Key 0 means free. 12 bytes per
 * slot, at most 3/4 of the slots in use. A key is stored after its count, so a process that
 * ends at any point leaves each pair whole, once or twice.
 */
import { assert } from "@cfs/core";

const slotsMin = 1024;

const slotBytes = 12;
/** A kernel counts with 64 bits. A count that wrapped would drop an inode that it still uses. */
const countMax = 0xffff_ffff;

export interface CountMemory {
  /** The table of a process that has ended. */
  readonly left: ArrayBuffer | null;
  /** Has `fill` write into zeros, which then take the place of a table of another length. */
  replace(lengthBytes: number, fill: (memory: ArrayBuffer) => void): void;
}

const ownMemory: CountMemory = { left: null, replace: (lengthBytes, fill) => fill(new ArrayBuffer(lengthBytes)) };

export class CountTable {
  readonly #memory: CountMemory;
  #keys: Float64Array = new Float64Array(0);
  #counts: Uint32Array = new Uint32Array(0);
  #mask = slotsMin - 1;
  #size = 0;

  constructor(memory: CountMemory = ownMemory) {
    this.#memory = memory;
    if (memory.left !== null) this.#use(memory.left);
    // What was left may have a gap in a run, so it is sorted in anew.
    const slots = this.#keys.length;
    this.#resize(Math.max(slotsMin, 2 * slots));
    if (slots > 0) this.#resize(slots);
  }

  /** How many keys have a count. */
  get size(): number {
    return this.#size;
  }

  get(key: number): number {
    const slot = this.#find(key);
    return this.#keys[slot] === key ? (this.#counts[slot] as number) : 0;
  }

  add(key: number, count: number): void {
    assert(key >= 1 && Number.isSafeInteger(key), "a counted key is a positive safe integer");
    const slot = this.#find(key);
    if (this.#keys[slot] === key) {
      this.#counts[slot] = Math.min((this.#counts[slot] as number) + count, countMax);
      return;
    }
    this.#counts[slot] = count;
    this.#keys[slot] = key;
    this.#size++;
    if (this.#size * 4 > (this.#mask + 1) * 3) this.#resize((this.#mask + 1) * 2);
  }

  /**
   * Takes `count` away and returns what is left; at 0 the key goes. More than there is counts as
   * all of it.
   */
  subtract(key: number, count: number): number {
    const slot = this.#find(key);
    if (this.#keys[slot] !== key) return 0;
    const left = (this.#counts[slot] as number) - count;
    if (left > 0) {
      this.#counts[slot] = left;
      return left;
    }
    this.#removeAt(slot);
    this.#size--;
    if (this.#mask + 1 > slotsMin && this.#size * 8 < this.#mask + 1) this.#resize((this.#mask + 1) / 2);
    return 0;
  }

  /** The keys as of now, in no order. */
  keys(isWanted: (key: number) => boolean = () => true): number[] {
    const keys: number[] = [];
    for (const key of this.#keys) if (key !== 0 && isWanted(key)) keys.push(key);
    return keys;
  }

  /** The slot that holds the key, or the free slot where it would go. */
  #find(key: number): number {
    let slot = this.#home(key);
    for (;;) {
      const held = this.#keys[slot];
      if (held === key || held === 0) return slot;
      slot = (slot + 1) & this.#mask;
    }
  }

  #home(key: number): number {
    const high = Math.floor(key / 0x1_0000_0000);
    let mixed = Math.imul(key | 0, 0x9e3779b1) ^ Math.imul(high + 0x7f4a7c15, 0x85ebca6b);
    mixed ^= mixed >>> 15;
    return (Math.imul(mixed, 0x2c1b3c6d) >>> 7) & this.#mask;
  }

  #removeAt(at: number): void {
    let hole = at;
    let probe = at;
    for (;;) {
      probe = (probe + 1) & this.#mask;
      const key = this.#keys[probe] as number;
      if (key === 0) break;
      const distanceFromHome = (probe - this.#home(key)) & this.#mask;
      const distanceFromHole = (probe - hole) & this.#mask;
      if (distanceFromHome < distanceFromHole) continue;
      this.#keys[hole] = 0;
      this.#counts[hole] = this.#counts[probe] as number;
      this.#keys[hole] = key;
      hole = probe;
    }
    this.#keys[hole] = 0;
    this.#counts[hole] = 0;
  }

  #resize(slots: number): void {
    const keys = this.#keys;
    const counts = this.#counts;
    this.#memory.replace(slots * slotBytes, (memory) => {
      this.#use(memory);
      this.#size = 0;
      for (let from = 0; from < keys.length; from++) {
        const key = keys[from] as number;
        if (key === 0) continue;
        const slot = this.#find(key);
        if (this.#keys[slot] === 0) this.#size++;
        this.#keys[slot] = key;
        this.#counts[slot] = counts[from] as number;
      }
    });
  }

  #use(memory: ArrayBuffer): void {
    const slots = memory.byteLength / slotBytes;
    this.#keys = new Float64Array(memory, 0, slots);
    this.#counts = new Uint32Array(memory, 8 * slots, slots);
    this.#mask = slots - 1;
  }
}
