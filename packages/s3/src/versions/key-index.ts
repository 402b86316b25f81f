/**
 * The keys that have kept versions, as empty files in trees that sort like the bucket itself.
 *
 * Both `a` and `a/b` can have old versions, but one tree cannot hold both. So a key lies in the
 * first of `.cfs-s3/keys/0`, `1` and so on in which it fits.
 * Invariant: a key is here before its first version is kept, and until its last one is gone.
 */
import type { Name } from "@cfs/core";
import { isSealed } from "@cfs/namespace";
import { S3Error } from "../http/s3-error.ts";
import { makeDirectories, pruneDirectories } from "../store/directories.ts";
import { ensureFile, findHidden, makeHidden } from "../store/hidden.ts";
import { pathOfKey } from "../store/key-paths.ts";
import type { Bucket } from "../store/store.ts";
import { despiteRaces, findDirectory, findEntry, superuser } from "../store/walk.ts";

async function asBucket(bucket: Bucket, ino: Bucket["ino"]): Promise<Bucket> {
  return { ...bucket, ino, attributes: (await bucket.vfs.getAttributes(ino, false)).attributes, caller: superuser };
}

/** Each tree in the form of a bucket. */
export async function indexTrees(bucket: Bucket): Promise<Bucket[]> {
  const trees: Bucket[] = [];
  for (;;) {
    const ino = await findHidden(bucket, ["keys", String(trees.length)]);
    if (ino === null) return trees;
    trees.push(await asBucket(bucket, ino));
  }
}

async function addTo(tree: Bucket, directories: readonly Name[], name: Name): Promise<boolean | undefined> {
  try {
    const directory = await makeDirectories(tree, directories);
    if (directory === undefined) return undefined;
    const ino = await ensureFile(tree, directory.ino, name);
    return (await tree.vfs.getAttributes(ino, false)).attributes.kind === "file";
  } catch (reason) {
    if (reason instanceof S3Error && reason.code === "KeyConflict") return false;
    throw reason;
  }
}

export async function addToIndex(bucket: Bucket, key: string): Promise<void> {
  const { directories, name } = pathOfKey(key);
  for (let number = 0; ; number++) {
    const tree = await asBucket(bucket, await makeHidden(bucket, ["keys", String(number)]));
    if (await despiteRaces(() => addTo(tree, directories, name as Name))) return;
  }
}

export async function removeFromIndex(bucket: Bucket, key: string): Promise<void> {
  const { directories, name } = pathOfKey(key);
  for (const tree of await indexTrees(bucket)) {
    const directory = await findDirectory(tree, directories);
    const found = directory && (await findEntry(tree.vfs, directory.ino, name as Name, superuser));
    // A retention default of release 0.2.0 may have locked it. Listings pass such a key.
    if (directory !== null && found?.kind === "file" && !isSealed(found)) await tree.vfs.unlink(directory.ino, name as Name, superuser);
    await pruneDirectories(tree, directories);
  }
}
