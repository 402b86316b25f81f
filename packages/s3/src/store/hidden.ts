/**
 * The directory `.cfs-s3` of a bucket, for uploads and versions. Only root can enter it.
 *
 * The owner of a bucket can give that name to any directory in it. So the real one has a mark,
 * which only root can set. Its subdirectories need none.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { Attributes, NewNode, Vfs } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import { firstEntries } from "./directories.ts";
import { hiddenPrefix } from "./key-paths.ts";
import { oneInode, withAdvance } from "./quota-advance.ts";
import type { Bucket } from "./store.ts";
import { despiteRaces, findDirectory, findEntry, hasCode, superuser } from "./walk.ts";
import { storedBytes, writeStored } from "./xattrs.ts";

export const hiddenName = hiddenPrefix as Name;

const markName = "hidden";
export const privateDirectory: NewNode = { kind: "directory", mode: 0o700, umask: 0, rdev: 0, target: null };
const privateFile: NewNode = { ...privateDirectory, kind: "file", mode: 0o600 };

async function isMarked(vfs: Vfs, { kind, ino }: Attributes): Promise<boolean> {
  return kind === "directory" && (await storedBytes(vfs, ino, markName)) !== null;
}

/** With no names it is `.cfs-s3` itself. */
export async function findHidden(bucket: Bucket, names: readonly string[]): Promise<InodeNumber | null> {
  const top = await findEntry(bucket.vfs, bucket.ino, hiddenName, superuser);
  if (top === null || !(await isMarked(bucket.vfs, top))) return null;
  return (await findDirectory({ ...bucket, attributes: top, caller: superuser }, names as Name[]))?.ino ?? null;
}

async function ensure(bucket: Bucket, parent: InodeNumber, name: Name, node: NewNode = privateDirectory): Promise<Attributes> {
  const { vfs } = bucket;
  const found = await findEntry(vfs, parent, name, superuser);
  if (found !== null) return found;
  try {
    const { attributes } = await withAdvance(bucket, oneInode, (advance) => vfs.makeNode(parent, name, { ...node, advance }, superuser));
    vfs.forget(attributes.ino, 1);
    return attributes;
  } catch (reason) {
    if (hasCode(reason, "EXISTS")) return ensure(bucket, parent, name, node);
    throw reason;
  }
}

/** An empty file of the gateway. It may exist already. */
export async function ensureFile(bucket: Bucket, parent: InodeNumber, name: Name): Promise<InodeNumber> {
  return (await ensure(bucket, parent, name, privateFile)).ino;
}

/** Makes what is missing. It does not wait for the server. */
export function makeHidden(bucket: Bucket, names: readonly string[]): Promise<InodeNumber> {
  const { vfs, ino } = bucket;
  return despiteRaces(async () => {
    let at = await ensure(bucket, ino, hiddenName);
    if (!(await isMarked(vfs, at))) {
      const isNew = at.kind === "directory" && at.uid === 0 && (at.mode & 0o077) === 0 && (await firstEntries(vfs, at.ino, 1)).length === 0;
      if (isNew) await writeStored(vfs, at.ino, markName, true);
      else if (!(await isMarked(vfs, at)))
        throw new S3Error("InvalidBucketState", `The gateway did not make ${hiddenName} in this bucket. Rename it on a mount.`);
    }
    for (const name of names) at = await ensure(bucket, at.ino, name as Name);
    return at.ino;
  });
}
