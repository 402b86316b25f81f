/**
 * What operations are using at the moment: a recall waits for that.
 *
 * An operation pins keys in one order, by slot and then by inode. So operations of two mounts never
 * wait for each other in a circle.
 */
import { ChurnMap, isSlotKey, modeAllows, slotOfKey } from "@cfs/core";
import type { HeldMode, LeaseKey } from "@cfs/core";

/**
 * No command needs more inodes of one slot. An operation that does is chasing a name which others
 * keep replacing, and it ends that by taking the whole slot.
 */
const inodesPerSlotMax = 8;

/** A slot comes before its inodes. */
export function compareKeys(one: LeaseKey, other: LeaseKey): number {
  return slotOfKey(one) - slotOfKey(other) || one - other;
}

/** An operation that has to wait for leases. */
export class Operation {
  /** It has a slot or inodes of that slot, never both. */
  readonly needs: Map<LeaseKey, HeldMode> = new Map();
  readonly pinned: Set<LeaseKey> = new Set();
  /** The keys for which a shared lease will not do. */
  readonly #exact: LeaseKey[] = [];

  mayShare(key: LeaseKey): boolean {
    return !isSlotKey(key) && !this.#exact.includes(key);
  }

  /** Returns the key that stands for the inode in `needs`. */
  need(ino: LeaseKey, mode: HeldMode, mayShare = false): LeaseKey {
    if (!mayShare && this.mayShare(ino)) this.#exact.push(ino);
    const slot = slotOfKey(ino);
    const key = this.needs.has(slot) ? slot : ino;
    const before = this.needs.get(key) ?? "none";
    if (!modeAllows(before, mode)) this.needs.set(key, before === "none" ? mode : "write");
    const inSlot = [...this.needs].filter(([other]) => slotOfKey(other) === slot);
    if (key !== slot && inSlot.length <= inodesPerSlotMax) return key;
    for (const [other] of inSlot) this.needs.delete(other);
    this.needs.set(slot, inSlot.some(([, wanted]) => wanted !== "read") ? "write" : "read");
    return slot;
  }

  hasPinned(key: LeaseKey): boolean {
    return this.pinned.has(key) || this.pinned.has(slotOfKey(key));
  }

  hasPinnedIn(slot: number): boolean {
    for (const key of this.pinned) if (slotOfKey(key) === slot) return true;
    return false;
  }
}

export class Pins {
  readonly #byKey: ChurnMap<LeaseKey, number> = new ChurnMap();
  /** Of the slot and of its inodes together. */
  readonly #bySlot: ChurnMap<number, number> = new ChurnMap();

  add(key: LeaseKey): void {
    count(this.#byKey, key, 1);
    count(this.#bySlot, slotOfKey(key), 1);
  }

  remove(key: LeaseKey): void {
    count(this.#byKey, key, -1);
    count(this.#bySlot, slotOfKey(key), -1);
  }

  /** Exactly this key. */
  has(key: LeaseKey): boolean {
    return this.#byKey.get(key) !== undefined;
  }

  /** Whether a pin covers an inode that the key covers too. */
  overlap(key: LeaseKey): boolean {
    return isSlotKey(key) ? this.#bySlot.get(key) !== undefined : this.has(key) || this.has(slotOfKey(key));
  }

  clear(): void {
    this.#byKey.clear();
    this.#bySlot.clear();
  }

  keysIn(slot: number): LeaseKey[] {
    return this.#byKey
      .entries()
      .map(([key]) => key)
      .filter((key) => slotOfKey(key) === slot);
  }
}

function count(counts: ChurnMap<number, number>, key: number, change: number): void {
  const left = (counts.get(key) ?? 0) + change;
  if (left > 0) counts.set(key, left);
  else counts.delete(key);
}
