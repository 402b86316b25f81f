/**
 * The lock of a file: a date, a legal hold, or both.
 *
 * A locked file has the flag immutable, and its lock in extended attributes. So a mount knows the
 * lock like any other part of the inode, and all rules for names that the flag has apply.
 * Invariant: no command of a client weakens a lock, and none of them is compared with a time.
 */
import type { ErrorCode, InodeNumber } from "@cfs/core";
import type { Moment, SetXattr } from "../commands.ts";
import { fileChanged } from "../effects.ts";
import { hasOrigin } from "../origins/origin-marks.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithSnapshots } from "../rules-version.ts";
import { inodeFlag } from "../state/records.ts";
import type { Inode } from "../state/records.ts";
import type { Outcome, State } from "../state/state.ts";
import { storeXattr } from "../state/store-xattr.ts";
import { isCached, markValue } from "./cache-marks.ts";
import { dateSecMax, dueSecOf, isNoLock, noLock } from "./keep-records.ts";
import type { RetentionLock } from "./keep-records.ts";

/** Seconds since 1970, in decimal digits. */
export const retainUntilName = "system.cfs.retain-until";
/** "1". */
export const legalHoldName = "system.cfs.legal-hold";
/** A flag of `setXattr` that no kernel passes on. So no copy of attributes locks a file. */
export const xattrLocks = 4;

/** Root marks the copy of a file that is open on another site. A default then takes it for open. */
export const openElsewhereName = "trusted.cfs.open-elsewhere";

/** It names its inode, so a copy of the mark does not count. */
export function openElsewhereValue(ino: InodeNumber): Uint8Array {
  return Buffer.from(String(ino));
}

export function isOpenElsewhere(state: Pick<State, "xattr">, { ino, xattrNames }: Inode): boolean {
  const value = xattrNames.includes(openElsewhereName) ? state.xattr(ino, openElsewhereName) : null;
  return value !== null && Buffer.compare(value, openElsewhereValue(ino)) === 0;
}

/** cfs keeps these attributes itself. Programs can read them, but no list or copy has them. */
export function isOwnXattr(name: string): boolean {
  return name.startsWith("system.cfs.");
}

export function isLockByClient({ flags, name }: SetXattr): boolean {
  return flags === xattrLocks && isOwnXattr(name);
}

export function isRetained({ flags, xattrNames }: Pick<Inode, "flags" | "xattrNames">): boolean {
  return (flags & inodeFlag.immutable) !== 0 && (xattrNames.includes(retainUntilName) || xattrNames.includes(legalHoldName));
}

/** 0 if the value is no date. */
function dateOf(value: Uint8Array | null): number {
  const text = value === null || value.length > 12 ? "" : String.fromCharCode(...value);
  return /^[1-9]\d*$/.test(text) && Number(text) <= dateSecMax ? Number(text) : 0;
}

export function lockOf(state: Pick<State, "xattr">, { ino, xattrNames }: Inode): RetentionLock {
  const untilSec = xattrNames.includes(retainUntilName) ? dateOf(state.xattr(ino, retainUntilName)) : 0;
  return { untilSec, isHeld: xattrNames.includes(legalHoldName) };
}

export function lockError(inode: Inode): ErrorCode | null {
  if (inode.kind !== "file") return inode.kind === "directory" ? "IS_DIRECTORY" : "INVALID";
  if (isCached(inode) || hasOrigin(inode)) return "NOT_SUPPORTED";
  return inode.nlink === 0 ? "NOT_FOUND" : null;
}

/** The caller has judged the change. At the end of a lock the file gets its earlier flags back. */
export function setLock(state: State, inode: Inode, old: RetentionLock, lock: RetentionLock, time: Moment): void {
  if (old.untilSec === lock.untilSec && old.isHeld === lock.isHeld) return;
  const { ino } = inode;
  const keep = state.contentOf(ino)?.keep;
  const listed = isNoLock(old) ? null : keep?.locked({ ino, dueSec: dueSecOf(old) });
  const wasImmutable = isNoLock(old) ? (inode.flags & inodeFlag.immutable) !== 0 : listed?.wasImmutable === true;
  if (!isNoLock(old)) keep?.setLocked({ ino, dueSec: dueSecOf(old) }, null);
  if (!isNoLock(lock)) keep?.setLocked({ ino, dueSec: dueSecOf(lock) }, { wasImmutable, isHeld: lock.isHeld });
  fileChanged(state, "attributes", { caller: { uid: 0, gid: 0, groups: null }, time }, inode);
  state.changeInode(inode);
  storeXattr(state, inode, legalHoldName, lock.isHeld ? markValue : null);
  storeXattr(state, inode, retainUntilName, lock.untilSec > 0 ? Buffer.from(String(lock.untilSec)) : null);
  inode.flags = isNoLock(lock) && !wasImmutable ? inode.flags & ~inodeFlag.immutable : inode.flags | inodeFlag.immutable;
  inode.ctimeSec = time.sec;
  inode.ctimeNsec = time.nsec;
}

/** A `setXattr` with the flag `xattrLocks`: root sets a date, moves it on, or sets a hold. */
export function lockByClient(state: State, inode: Inode, { name, value, caller, time }: SetXattr): Outcome {
  if (state.content !== null && (state.content.superblock()?.rulesVersion ?? 1) < rulesWithSnapshots) return fail("NOT_SUPPORTED");
  if (name !== retainUntilName && name !== legalHoldName) return fail("INVALID");
  if (caller.uid !== 0 || value === null) return fail("NOT_PERMITTED");
  const number = dateOf(value);
  const error = lockError(inode) ?? (number === 0 || (name === legalHoldName && number !== 1) ? "INVALID" : null);
  if (error !== null) return fail(error);
  const old = isRetained(inode) ? lockOf(state, inode) : noLock;
  const lock = name === legalHoldName ? { ...old, isHeld: true } : { ...old, untilSec: number };
  if (lock.untilSec < old.untilSec) return fail("NOT_PERMITTED");
  setLock(state, inode, old, lock, time);
  return done;
}
