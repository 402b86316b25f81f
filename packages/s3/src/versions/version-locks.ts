/**
 * The lock of a version. A locked version has a file of its own in its history, so the file at the
 * key stays free to be replaced.
 *
 * COMPLIANCE is the retention of cfs on that file, which the servers enforce. GOVERNANCE and legal
 * holds can end early, which retention cannot. So gateways enforce those two.
 * Format of the attribute of `NUMBER.ID.lock`: {"retention": {"mode", "untilMs"} or null, "isHeld"}
 * Until that exists, the attribute `first-lock` of the file counts: the same, and the version's
 * "id".
 */
import type { InodeNumber } from "@cfs/core";
import { retainUntil, retentionOf } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import type { Bucket } from "../store/store.ts";
import { superuser } from "../store/walk.ts";
import { damaged, readStored, writeStored } from "../store/xattrs.ts";
import type { History, LockFiles, Version } from "./history.ts";
import { binds, checkLockOfTenant, noLock } from "./lock-rules.ts";
import type { ObjectLock } from "./lock-rules.ts";

function isLock(value: unknown): value is ObjectLock {
  const { retention, isHeld } = value as Partial<ObjectLock>;
  if (retention === undefined || (isHeld !== null && typeof isHeld !== "boolean")) return false;
  if (retention === null) return true;
  return (
    ["GOVERNANCE", "COMPLIANCE"].includes(retention.mode) && Number.isInteger(retention.untilMs) && Math.abs(retention.untilMs) < 2 ** 47
  );
}

/** Before the file gets its key, so that no crash leaves the version without its lock. */
export function writeFirstLock({ vfs }: Bucket, ino: InodeNumber, id: string | null, lock: ObjectLock): Promise<void> {
  return writeStored(vfs, ino, "first-lock", { id, ...lock });
}

/** A file that a mount has changed is another version. */
async function readFirstLock({ vfs }: Bucket, { id, current, kept }: Version): Promise<unknown> {
  const ino = current?.attributes.ino ?? kept?.ino;
  const stored = ino === undefined ? null : await readStored(vfs, ino, "first-lock");
  const { id: lockedId, ...lock } = (stored ?? {}) as { readonly id?: unknown };
  return lockedId === id ? lock : null;
}

export async function readLock(bucket: Bucket, version: Version): Promise<ObjectLock> {
  const [{ vfs }, { kept }] = [bucket, version];
  const lockIno = kept?.lockIno ?? null;
  const lock = (lockIno && (await readStored(vfs, lockIno, "lock"))) ?? (await readFirstLock(bucket, version)) ?? noLock;
  if (!isLock(lock)) throw damaged("lock");
  if (kept === null || lockIno === null) return lock;
  // The file is ahead of the record after a crash, or if an administrator has moved its date.
  const { untilSec } = await retentionOf(vfs, kept.ino);
  const isAhead = untilSec > (lock.retention?.mode === "COMPLIANCE" ? Math.ceil(lock.retention.untilMs / 1000) : 0);
  return isAhead && untilSec * 1000 >= (lock.retention?.untilMs ?? 0)
    ? { ...lock, retention: { mode: "COMPLIANCE", untilMs: untilSec * 1000 } }
    : lock;
}

/** The caller holds the key's lock, and has judged the change. */
export async function writeLock(
  history: History,
  version: Version,
  lock: ObjectLock,
  nowMs: number,
  reserved: LockFiles | null = null,
): Promise<void> {
  const { vfs, tenant } = history.bucket;
  const { retention } = lock;
  const retainedSec = version.kept === null ? 0 : (await retentionOf(vfs, version.kept.ino)).untilSec;
  if (retention !== null && retention.untilMs > Math.max(nowMs, retainedSec * 1000)) checkLockOfTenant(retention, tenant);
  const { ino, lockIno } = await history.keepApart(version, reserved);
  if (await history.isSealed(lockIno))
    throw new S3Error(
      "AccessDenied",
      "A retention default has locked the record of this lock, so the lock cannot change before that ends.",
    );
  if (retention?.mode === "COMPLIANCE" && retention.untilMs > nowMs)
    await retainUntil(vfs, ino, Math.ceil(retention.untilMs / 1000), superuser);
  await writeStored(vfs, lockIno, "lock", lock);
}

export async function isLocked(bucket: Bucket, version: Version, mayBypass: boolean, nowMs: number): Promise<boolean> {
  const { retention, isHeld } = await readLock(bucket, version);
  if (isHeld === true || binds(retention, mayBypass, nowMs)) return true;
  if (version.kept === null) return false;
  // The server's clock ends a retention, and an administrator can have set a hold.
  const ofFile = await retentionOf(bucket.vfs, version.kept.ino);
  return ofFile.untilSec > 0 || ofFile.isHeld;
}

export function headersOfLock({ retention, isHeld }: ObjectLock): Record<string, string> {
  return {
    ...(retention !== null && {
      "x-amz-object-lock-mode": retention.mode,
      "x-amz-object-lock-retain-until-date": new Date(retention.untilMs).toISOString(),
    }),
    ...(isHeld !== null && { "x-amz-object-lock-legal-hold": isHeld ? "ON" : "OFF" }),
  };
}
