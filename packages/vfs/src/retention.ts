/**
 * Retention for a program on the vfs. The caller must be root. It can
 * only make a lock stronger: a server ends a date, and an administrator ends a hold.
 *
 * As with each change, the lock is durable after a sync.
 */
import { unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { legalHoldName, retainUntilName, xattrLocks } from "@cfs/namespace";
import type { RetentionLock } from "@cfs/namespace";
import type { Caller, Vfs } from "./ports/vfs.ts";

/** Locks the file, or moves its date on. An earlier date than it has is NOT_PERMITTED. */
export async function retainUntil(vfs: Pick<Vfs, "setXattr">, ino: InodeNumber, untilSec: number, caller: Caller): Promise<void> {
  await vfs.setXattr(ino, retainUntilName, Buffer.from(String(untilSec)), xattrLocks, false, caller);
}

export async function setLegalHold(vfs: Pick<Vfs, "setXattr">, ino: InodeNumber, caller: Caller): Promise<void> {
  await vfs.setXattr(ino, legalHoldName, Buffer.from("1"), xattrLocks, false, caller);
}

export async function retentionOf(vfs: Pick<Vfs, "getXattr">, ino: InodeNumber): Promise<RetentionLock> {
  const numberOf = async (name: string): Promise<number> => {
    const value = await unless(["NO_DATA"], () => vfs.getXattr(ino, name));
    return value === null ? 0 : Number(Buffer.from(value).toString());
  };
  return { untilSec: await numberOf(retainUntilName), isHeld: (await numberOf(legalHoldName)) > 0 };
}
