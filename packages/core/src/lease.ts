/**
 * Leases and file locks, as mounts and servers speak of them (docs/internals/leases.md).
 */
import { shardKeyCount } from "./brand.ts";
import type { InodeNumber } from "./brand.ts";

/** `none` only where a lease is given back. */
export type LeaseMode = "none" | "read" | "write";

/**
 * The lease that a fetched record comes with. `held`: the mount has one, and no command of it that
 * is on its way can have changed the record; so the answer does not wait for these. The
 * same holds for `readAhead` and `writeAhead`, which ask for a lease.
 */
export type RecordLease = "held" | "read" | "write" | "readAhead" | "writeAhead";

export function isLeaseToWrite(lease: RecordLease): boolean {
  return lease === "write" || lease === "writeAhead";
}

export type HeldMode = Exclude<LeaseMode, "none">;

export const leaseStrength: Readonly<Record<LeaseMode, number>> = { none: 0, read: 1, write: 2 };

/** What a lease covers: all inodes of a slot (below 65,536), or the inode with this number. */
export type LeaseKey = number;

export function isSlotKey(key: LeaseKey): boolean {
  return key < shardKeyCount;
}

export function slotOfKey(key: LeaseKey): number {
  return key % shardKeyCount;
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
}

/** Numbers rise with each grant of the shard: who gives a lease back names the one that it had. */
export interface GrantedLease extends Lease {
  readonly number: number;
}

/** Without a `kind`, the mount gives the lease back, but for what `mode` says. */
export interface Recall extends GrantedLease {
  /**
   * Only for slots. `split`: another mount wants one inode, so the mount may keep leases on single
   * inodes. `unused`: another mount works through the slot, so the mount reduces its leases on
   * inodes that are not open to `mode`. That is a hint, which nobody waits for, with number 0.
   */
  readonly kind?: "split" | "unused";
}

/** What a mount says beside the lease that it gives back. */
export interface ReleaseDetails {
  /** The leases on inodes that take the place of the one on their slot. */
  readonly kept: readonly GrantedLease[];
  /** No command on its way uses what is given back, so the release need not wait for any. */
  readonly isAhead: boolean;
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
