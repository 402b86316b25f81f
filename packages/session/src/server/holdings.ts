/** What the sessions hold in one shard, as its old leader hands it to the next one. Plain data. */
import type { ClientId, InodeNumber, Lease } from "@cfs/core";
import type { LockRequest } from "../locks/lock-table.ts";

type PlainLock = Omit<LockRequest, "begin" | "end"> & Readonly<Record<"begin" | "end", string>>;

export interface Holdings {
  readonly leases: { readonly session: ClientId; readonly lease: Lease }[];
  readonly openFiles: { readonly session: ClientId; readonly ino: InodeNumber }[];
  readonly locks: PlainLock[];
  /** The lists may lack what these sessions hold, so they have to claim. */
  readonly unknown: ClientId[];
}

export function plainLock(lock: LockRequest): PlainLock {
  return { ...lock, begin: String(lock.begin), end: String(lock.end) };
}

export function lockOf(lock: PlainLock): LockRequest {
  return { ...lock, begin: BigInt(lock.begin), end: BigInt(lock.end) };
}
