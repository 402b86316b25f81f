/**
 * Locks that hold among all gateways: single bytes of the file `.cfs-s3/locks` of a bucket.
 *
 * The server frees the locks of a gateway that is gone. Keys and background jobs have separate
 * ranges, so a job can lock a key.
 * Invariant: a gateway that has lost the lock of a key changes no name and no object lock until
 * that request has ended. So the next holder finds what a crash would have left.
 */
import { hash } from "node:crypto";
import { constants } from "node:fs";
import type { InodeNumber, Name } from "@cfs/core";
import { isSealed } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import { ensureFile, makeHidden } from "../store/hidden.ts";
import { Advance } from "../store/quota-advance.ts";
import type { Bucket } from "../store/store.ts";
import { despiteRaces, hasCode, superuser } from "../store/walk.ts";
import { decodeStored, storedBytes, storedName, writeStored } from "../store/xattrs.ts";

/** Deletes need it. A bucket has only one, so a full quota does not refuse it. */
async function lockFile(bucket: Bucket): Promise<InodeNumber> {
  const payer = { ...bucket, advance: new Advance({ ino: bucket.ino, uid: 0, gid: 0 }, { bytes: 0, inodes: Infinity }) };
  return ensureFile(payer, await makeHidden(payer, []), "locks" as Name);
}

/** A retention default of release 0.2.0 may have locked the file. Then its directory takes over. */
async function keeperOf(bucket: Bucket, name: string): Promise<{ readonly reader: InodeNumber; readonly writer: InodeNumber }> {
  const file = await lockFile(bucket);
  const directory = await makeHidden(bucket, []);
  const reader = (await storedBytes(bucket.vfs, directory, name)) === null ? file : directory;
  return { reader, writer: isSealed((await bucket.vfs.getAttributes(file, false)).attributes) ? directory : reader };
}

/** How far a job has come. Null if that is unknown or damaged. */
export async function readProgress(bucket: Bucket, name: string): Promise<unknown> {
  const bytes = await storedBytes(bucket.vfs, (await keeperOf(bucket, name)).reader, name);
  return (bytes && decodeStored(bytes)) ?? null;
}

/** It does not wait for the server. */
export async function writeProgress(bucket: Bucket, name: string, value: string): Promise<void> {
  await writeStored(bucket.vfs, (await keeperOf(bucket, name)).writer, name, value);
}

/**
 * Not the bytes and the record of a new file: its request could go on later, and give a name to a
 * file without them.
 */
function needsKeyLock(command: ClientCommand): boolean {
  return command.type === "setXattr" ? command.name === storedName("lock") : ["link", "rename", "unlink"].includes(command.type);
}

async function locked<T>(bucket: Bucket, kind: "key" | "job", name: string, work: () => Promise<T>): Promise<T | null> {
  const { vfs } = bucket;
  const { handle } = await despiteRaces(async () => vfs.open(await lockFile(bucket), constants.O_RDONLY, superuser));
  try {
    using _guard = kind === "key" ? vfs.lockGuard.guard(handle, needsKeyLock) : null;
    const begin = BigInt(`0x${kind === "key" ? 0 : 1}${hash("sha256", name).slice(0, 14)}`);
    const owner = handle.toString(16).padStart(16, "0");
    try {
      await vfs.lock(handle, { kind: "range", type: "write", begin, end: begin, owner, pid: 0 }, kind === "key");
    } catch (reason) {
      if (kind === "job" && hasCode(reason, "AGAIN")) return null;
      throw reason;
    }
    return await work();
  } finally {
    await vfs.release(handle);
  }
}

/** Waits for the lock. The work is durable on return. */
export function withKey<T>(bucket: Bucket, key: string, work: () => Promise<T>): Promise<T> {
  return locked(bucket, "key", key, () => bucket.store.change(bucket, key, work)) as Promise<T>;
}

/** Does nothing while another gateway runs the job. */
export async function asOnlyRunner(bucket: Bucket, job: string, work: () => Promise<void>): Promise<void> {
  await locked(bucket, "job", job, work);
}
