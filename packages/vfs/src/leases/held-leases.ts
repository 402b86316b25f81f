/**
 * The leases that this mount has, with the numbers under which the server knows them.
 *
 * Replies can come in another order than their leases were granted, and even after the lease was
 * given back. The numbers show which grants are old.
 */
import { isNameKey, isSlotKey, modeAllows, modeLeft, slotOfKey } from "@cfs/core";
import type { GrantedLease, Lease, LeaseKey, LeaseMode } from "@cfs/core";
import { SlotIndex } from "./slot-index.ts";

export interface HeldLease {
  /** Never `none`. */
  mode: LeaseMode;
  /** 0 for a new file, and from a claim until its answer. */
  number: number;
  /** The kernel may keep attributes and names under this lease. */
  isTrusted: boolean;
  /** This mount has made a change under this lease. */
  isChanged: boolean;
  /** `HeldLeases.useCount` at its last use; 0 before the first. */
  usedAt: number;
  tenure?: object | undefined;
  /** From then on the kernel may cache a directory that others use too. */
  steadyAtMs?: number | undefined;
}

/** `doubtful`: the lease may have been given back. It does not count, and the server must know. */
export type GrantOutcome = "taken" | "old" | "doubtful";

export class HeldLeases {
  readonly #slots: Map<LeaseKey, HeldLease> = new Map();
  /** The oldest comes first. */
  readonly #inodes: Map<LeaseKey, HeldLease> = new Map();
  readonly #index: SlotIndex<LeaseKey> = new SlotIndex();
  /** By slot: the highest number of a lease in it that was given back. */
  readonly #releasedNumbers: Map<number, number> = new Map();
  /** Orders the uses of leases, at less cost than a clock. */
  useCount = 0;

  get inodeCount(): number {
    return this.#inodes.size;
  }

  /** The lease on exactly this key. */
  get(key: LeaseKey): HeldLease | undefined {
    return this.#mapOf(key).get(key);
  }

  /** A lease that allows `mode` for the key. That on the slot comes first. */
  covering(key: LeaseKey, mode: LeaseMode): HeldLease | undefined {
    const whole = this.#slots.get(slotOfKey(key));
    if (whole !== undefined && modeAllows(whole.mode, mode)) return whole;
    const own = this.#inodes.get(key);
    return own !== undefined && modeAllows(own.mode, mode) ? own : undefined;
  }

  /** The same object only while the lease to write has had no break. */
  tenureOf(key: LeaseKey): object | undefined {
    const held = this.covering(key, "write");
    return held && (held.tenure ??= {});
  }

  inodesIn(slot: number): LeaseKey[] {
    return this.#index.in(slot);
  }

  /** Names and shared directories are not. */
  isPlain(key: LeaseKey): boolean {
    return !isNameKey(key) && this.get(key)?.mode !== "shared";
  }

  countIn(slot: number): number {
    return this.#index.countIn(slot);
  }

  oldestInodes(): IterableIterator<LeaseKey> {
    return this.#inodes.keys();
  }

  grant(lease: GrantedLease): GrantOutcome {
    const held = this.get(lease.key);
    if (held !== undefined && lease.number <= held.number) return "old";
    if (!this.mayBeReleased(lease)) {
      this.set(lease);
      return "taken";
    }
    if (held !== undefined) held.number = lease.number;
    return "doubtful";
  }

  mayBeReleased({ key, number }: GrantedLease): boolean {
    return number <= (this.#releasedNumbers.get(slotOfKey(key)) ?? 0);
  }

  set({ key, mode, number }: GrantedLease): HeldLease {
    const held = this.get(key) ?? { mode, number, isTrusted: false, isChanged: false, usedAt: 0 };
    if (held.mode !== mode) held.tenure = held.steadyAtMs = undefined;
    [held.mode, held.number] = [mode, number];
    this.#mapOf(key).set(key, held);
    if (!isSlotKey(key)) this.#index.add(key);
    return held;
  }

  /** Keeps at most `mode`. Returns the release for the server. */
  reduce(key: LeaseKey, mode: LeaseMode): GrantedLease {
    const held = this.get(key);
    const released = { key, mode, number: held?.number ?? 0 };
    if (held !== undefined) held.mode = modeLeft(held.mode, mode);
    if (mode !== "none") return released;
    this.#mapOf(key).delete(key);
    this.#index.delete(key);
    if (!this.mayBeReleased(released)) this.#releasedNumbers.set(slotOfKey(key), released.number);
    return released;
  }

  /**
   * What this mount has, for a server that it comes back to: that gives each lease a new number,
   * and one that was started anew begins with 1. Until then a lease has number 0, so that what is
   * given back meanwhile is not taken for the new one.
   */
  claim(within: (key: LeaseKey) => boolean = () => true): Lease[] {
    for (const slot of this.#releasedNumbers.keys()) if (within(slot)) this.#releasedNumbers.delete(slot);
    return [...this.#slots, ...this.#inodes]
      .filter(([key]) => within(key))
      .map(([key, held]) => {
        held.number = 0;
        held.tenure = undefined;
        return { key, mode: held.mode };
      });
  }

  /** Returns the slots in which this mount had leases. */
  clear(): Set<number> {
    const slots = new Set([...this.#slots.keys(), ...this.#inodes.keys()].map(slotOfKey));
    for (const all of [this.#slots, this.#inodes, this.#index, this.#releasedNumbers]) all.clear();
    return slots;
  }

  #mapOf(key: LeaseKey): Map<LeaseKey, HeldLease> {
    return isSlotKey(key) ? this.#slots : this.#inodes;
  }
}
