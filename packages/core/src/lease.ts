/**
 * Leases and file locks, as mounts and servers speak of them (docs/internals/leases.md).
 */
import { shardKeyCount } from "./brand.ts";
import type { InodeNumber } from "./brand.ts";

/**
 * `none` only where a lease is given back. `shared` is for single inodes: many mounts make changes
 * that commute, so the record of each one lags. It excludes `read` and `write`, also of the same
 * mount. So a record that lags is dropped before it could count as exact.
 */
export type LeaseMode = "none" | "read" | "shared" | "write";

/**
 * The lease that a fetched record comes with. `held`: the mount has one, and no command of it that
 * is on its way can have changed the record; so the answer does not wait for these. The same holds
 * for `readAhead` and `writeAhead`, which ask for a lease. `ifFree` is `readAhead` for an inode,
 * but fails with BUSY instead of a recall. Only mounts of 0.4.0 send it.
 */
export type RecordLease = "held" | "read" | "write" | "readAhead" | "writeAhead" | "ifFree";

export function isLeaseToWrite(lease: RecordLease): boolean {
  return lease === "write" || lease === "writeAhead";
}

export type HeldMode = Exclude<LeaseMode, "none">;

/** For what a holder must give up. A stronger lease need not allow more: see `modeAllows`. */
export const leaseStrength: Readonly<Record<LeaseMode, number>> = { none: 0, read: 1, shared: 2, write: 3 };

export function modeAllows(held: LeaseMode, wanted: LeaseMode): boolean {
  return held === "write" || held === wanted || wanted === "none";
}

/** What remains of a lease whose holder may keep `kept` at most. */
export function modeLeft(held: LeaseMode, kept: LeaseMode): LeaseMode {
  if (modeAllows(kept, held)) return held;
  return held === "write" && kept === "read" ? "read" : "none";
}

/**
 * What a lease covers: all inodes of a slot (below 65,536), the inode with this number, or a name
 * in a shared directory.
 */
export type LeaseKey = number;

export function isSlotKey(key: LeaseKey): boolean {
  return key < shardKeyCount;
}

export function slotOfKey(key: LeaseKey): number {
  return key % shardKeyCount;
}

/**
 * So many counts of each slot stand for names. After 68 billion inodes some have these numbers too.
 * They then share a lease with a name, so only speed may depend on `isNameKey`.
 */
export const nameKeyCount: number = 2 ** 28;
export const firstNameKey: number = 2 ** 36 * shardKeyCount;

export function isNameKey(key: LeaseKey): boolean {
  return key >= firstNameKey && key < firstNameKey + nameKeyCount * shardKeyCount;
}

export interface Lease {
  readonly key: LeaseKey;
  readonly mode: LeaseMode;
}

export interface WantedLease extends Lease {
  /**
   * The operation holds other inodes of the slot until it has this one. So the request must not
   * wait behind a request for the whole slot.
   */
  readonly isUrgent?: true;
  /** A shared lease will do instead, if the key is a directory that several mounts change. */
  readonly mayShare?: true;
}

/** Numbers rise with each grant of the shard: who gives a lease back names the one that it had. */
export interface GrantedLease extends Lease {
  readonly number: number;
}

/** Without a `kind`, the mount gives the lease back, but for what `mode` says. */
export interface Recall extends GrantedLease {
  /**
   * Only for slots. `split`: another mount wants one inode, so the mount may keep leases on single
   * inodes. `unused` is a hint of servers before 0.5.0, which mounts ignore.
   * `range` is for a file, and has the number of a range lease (docs/internals/shared-files.md).
   */
  readonly kind?: "split" | "unused" | "range";
}

/** What a mount says beside the lease that it gives back. */
export interface ReleaseDetails {
  /** The leases on inodes that take the place of the one on their slot. */
  readonly kept: readonly GrantedLease[];
  /** No command on its way uses what is given back, so the release need not wait for any. */
  readonly isAhead: boolean;
  /** More leases of the same slot that go back. None covers an open file. Needs `sharesWork`. */
  readonly along?: readonly GrantedLease[];
}

export interface FileLock {
  /** `range`: fcntl(2), of a process or of an open file; `whole`: flock(2). */
  readonly kind: "range" | "whole";
  readonly ino: InodeNumber;
  readonly type: "read" | "write";
  /** Both ends count; `lockEndMax` is the end of any file. */
  readonly begin: bigint;
  readonly end: bigint;
  /** The number that the kernel of the mount has for who asks: 16 hex digits. */
  readonly owner: string;
  readonly pid: number;
}

export const lockEndMax: bigint = 2n ** 64n - 1n;
/** The last byte that fcntl(2) can name. Only NFS has locks beyond it. */
export const posixLockEndMax: bigint = 2n ** 63n - 1n;
