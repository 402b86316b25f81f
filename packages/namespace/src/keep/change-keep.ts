/**
 * changeKeep: the settings, the locks of files and snapshots, the files that wait for a lock, and
 * the marks and access times of caches.
 *
 * Invariant: this is the only command that weakens a lock. Only a server makes it, with the time of
 * its own clock, and a date goes only when that time has reached it.
 */
import { hasOrigin } from "../origins/origin-marks.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithSnapshots } from "../rules-version.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { storeXattr } from "../state/store-xattr.ts";
import { cacheName, isCached, isKeptTop, markValue, topName } from "./cache-marks.ts";
import { isNoLock, noLock } from "./keep-records.ts";
import type { ChangeKeep, KeepChange, RetentionLock } from "./keep-records.ts";
import { lockError, lockOf, setLock } from "./retention.ts";

type LockChange = KeepChange & { readonly kind: "date" | "hold" };

/** Null: the date would shrink before its time. */
function lockAfter(old: RetentionLock, change: LockChange): RetentionLock | null {
  if (change.kind === "hold") return { ...old, isHeld: change.isHeld };
  return change.untilSec < old.untilSec && change.time.sec < old.untilSec ? null : { ...old, untilSec: change.untilSec };
}

function changeLock(state: State, { versions }: ContentState, change: LockChange): Outcome {
  const { target } = change;
  if (typeof target === "string") {
    const snapshot = versions.snapshot(target);
    if (snapshot === null) return fail("NOT_FOUND");
    const { lock: old = noLock, ...rest } = snapshot;
    const lock = lockAfter(old, change);
    if (lock === null) return fail("NOT_PERMITTED");
    versions.setSnapshot(target, isNoLock(lock) ? rest : { ...rest, lock });
    return done;
  }
  const inode = state.inode(target);
  if (inode === null) return fail("NOT_FOUND");
  const old = lockOf(state, inode);
  const lock = lockAfter(old, change);
  const error = lockError(inode);
  if (lock === null || error !== null) return fail(error ?? "NOT_PERMITTED");
  setLock(state, inode, old, lock, change.time);
  return done;
}

function markTop(state: State, { target, use }: KeepChange & { readonly kind: "top" }): Outcome {
  const inode = state.inode(target);
  if (inode === null || inode.nlink === 0) return fail("NOT_FOUND");
  if (inode.kind !== "directory") return fail("NOT_DIRECTORY");
  if (hasOrigin(inode) || (isCached(inode) && !isKeptTop(inode))) return fail("INVALID");
  if (isCached(inode) !== (use === "cache") && inode.entryCount > 0) return fail("NOT_EMPTY");
  state.changeInode(inode);
  storeXattr(state, inode, topName, use === "none" ? null : markValue);
  storeXattr(state, inode, cacheName, use === "cache" ? markValue : null);
  return done;
}

function noteUses(state: State, { uses }: KeepChange & { readonly kind: "used" }): Outcome {
  for (const { ino, time } of uses) {
    const inode = state.inode(ino);
    if (inode === null || !isCached(inode)) continue;
    state.changeInode(inode);
    inode.atimeSec = time.sec;
    inode.atimeNsec = time.nsec;
  }
  return done;
}

export function changeKeep(state: State, { change }: ChangeKeep): Outcome {
  const { content } = state;
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithSnapshots) return fail("NOT_SUPPORTED");
  const { keep } = content;
  if (change.kind === "settings") {
    if (change.settings.number > keep.settings.number) keep.setSettings(change.settings);
    return done;
  }
  if (change.kind === "top") return markTop(state, change);
  if (change.kind === "used") return noteUses(state, change);
  if (change.kind === "arrive") {
    for (const ino of change.inos) keep.arrived(ino, change.directory);
    return done;
  }
  if (change.kind !== "wait") return changeLock(state, content, change);
  for (const { next, round, ...due } of change.steps) {
    const old = keep.waiting(due);
    if (old?.round !== round) continue;
    keep.setWaiting(due, null);
    if (next !== null) keep.setWaiting({ ino: due.ino, dueSec: next.dueSec }, { ...old, stamp: next.stamp, sinceSec: next.sinceSec });
  }
  return done;
}
