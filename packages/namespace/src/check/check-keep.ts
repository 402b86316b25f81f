/** The list of locked files agrees with the inodes, and the sums of retention with both lists. */
import * as keys from "../format/keys.ts";
import { decodeInode } from "../format/record-format.ts";
import { keepSettingsCodec, keepSumsCodec, lockedFileCodec, waitingFileCodec } from "../keep/keep-format.ts";
import { dueSecOf, isNoLock } from "../keep/keep-records.ts";
import type { RetentionLock } from "../keep/keep-records.ts";
import { isRetained, lockOf } from "../keep/retention.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import type { Inode } from "../state/records.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr, eachRecord, recordAt, shortPage } from "./stream.ts";
import type { Stage } from "./stream.ts";

function storedLock({ kv }: CheckRun, inode: Inode): RetentionLock {
  return lockOf({ xattr: (ino, name) => kv.get(keys.xattrKey(ino, name)) }, inode);
}

/** For each inode, as the tree is checked. */
export function checkLockOf(run: CheckRun, inode: Inode): void {
  const lock = storedLock(run, inode);
  if (isNoLock(lock)) return;
  if (!isRetained(inode)) run.report("retention", inode.ino, "has a lock, but is not immutable");
  if (run.kv.get(keys.dueKey("locked", { ino: inode.ino, dueSec: dueSecOf(lock) })) === null)
    run.report("retention", inode.ino, "has a lock, but is not in the list of locked files");
}

function checkLocked(run: CheckRun, record: KvEntry): void {
  const { ino, dueSec } = keys.parseDueKey(record.key);
  const isHeld = decodeOr(run, record, lockedFileCodec.decode)?.isHeld === true;
  const inode = recordAt(run, keys.inodeKey(ino), decodeInode);
  const lock = inode === null ? null : storedLock(run, inode);
  if (lock === null || isNoLock(lock) || dueSecOf(lock) !== dueSec || lock.isHeld !== isHeld)
    run.report("retention", ino, "is in the list of locked files, but does not have that lock");
  run.counts.lockedCount++;
  run.counts.heldCount += Number(isHeld);
}

export const keepStages: readonly Stage[] = [
  eachRecord(keys.dueRanges.locked, checkLocked, shortPage),
  eachRecord(keys.dueRanges.waiting, (run, record) => {
    decodeOr(run, record, waitingFileCodec.decode);
    run.counts.waitingCount++;
  }),
];

export function checkKeepSums(run: CheckRun): void {
  recordAt(run, keys.keepSettingsKey, keepSettingsCodec.decode);
  const stored = recordAt(run, keys.keepSumsKey, keepSumsCodec.decode);
  for (const name of ["lockedCount", "heldCount", "waitingCount"] as const) {
    const sum = stored?.[name] ?? 0;
    if (sum !== run.counts[name]) run.report("retention", name, `the sum is ${sum}, but a recount gives ${run.counts[name]}`);
  }
}
