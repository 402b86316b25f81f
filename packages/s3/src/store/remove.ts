/** Takes a key away from its file, or a marker from its directory. It is durable on return. */
import type { Name } from "@cfs/core";
import { mayWrite } from "@cfs/namespace";
import type { Attributes, Awaitable } from "@cfs/vfs";
import { checkConditions } from "./conditions.ts";
import type { WriteConditions } from "./conditions.ts";
import { pruneDirectories, removeIfEmpty } from "./directories.ts";
import { possiblePath } from "./key-paths.ts";
import type { Bucket } from "./store.ts";
import { describe, isSameContent } from "./stored-object.ts";
import type { StoredObject } from "./stored-object.ts";
import { despiteRaces, findDirectory, findEntry, superuser, walk } from "./walk.ts";
import { storedName, writeStored } from "./xattrs.ts";

export interface RemoveOptions {
  readonly conditions?: WriteConditions | undefined;
  /** Before each attempt. The attempt succeeds only if `old` still has the key. It may throw. */
  readonly keep?: (old: StoredObject) => Awaitable<void>;
}

/** Judges what has the key. Null if nobody wants to know. */
type Judge = ((current: StoredObject | null) => Promise<void>) | null;

/** Returns undefined after a race. */
async function tryToUnlink(bucket: Bucket, directories: readonly Name[], name: Name, judge: Judge): Promise<boolean | undefined> {
  const { vfs, caller } = bucket;
  const directory = await findDirectory(bucket, directories);
  const found = directory && (await findEntry(vfs, directory.ino, name, caller));
  if (judge !== null) await judge(found?.kind === "file" ? await describe(vfs, found) : null);
  if (directory === null || found?.kind !== "file") return false;
  const isExpected = (current: Attributes | null): boolean => current?.kind === "file" && (judge === null || isSameContent(current, found));
  return (await vfs.swaps.swap({ parent: directory.ino, name, ino: null, isExpected }, caller)) || undefined;
}

/** An empty directory goes too, whoever has made it. Listings show it as a prefix. */
async function unmark(bucket: Bucket, directories: readonly Name[], judge: Judge): Promise<boolean> {
  const { vfs, caller } = bucket;
  const { chain, last } = await walk(bucket, directories);
  const old = chain.length > directories.length ? await describe(vfs, last) : null;
  await judge?.(old?.hasRecord === true ? old : null);
  if (old === null) return false;
  if (old.hasRecord) {
    await vfs.access(last.ino, mayWrite, caller);
    const names = await vfs.listXattr(last.ino, superuser);
    for (const name of ["object", "tags", "acl"]) if (names.includes(storedName(name))) await writeStored(vfs, last.ino, name, null);
  }
  await removeIfEmpty(bucket, (chain.at(-2) as Attributes).ino, directories.at(-1) as Name, ({ ino }) => ino === last.ino);
  return old.hasRecord;
}

/** Returns whether there was an object. */
export async function removeObject(bucket: Bucket, key: string, { conditions, keep }: RemoveOptions = {}): Promise<boolean> {
  const check = async (current: StoredObject | null): Promise<void> => {
    if (conditions !== undefined) checkConditions(conditions, key, current);
    if (current !== null) await keep?.(current);
  };
  const judge = conditions === undefined && keep === undefined ? null : check;
  const path = possiblePath(key);
  if (path === null) return check(null).then(() => false);
  const { directories, name } = path;
  return bucket.store.change(bucket, key, async () => {
    const wasThere = await despiteRaces(() =>
      name === null ? unmark(bucket, directories, judge) : tryToUnlink(bucket, directories, name, judge),
    );
    await pruneDirectories(bucket, directories);
    return wasThere;
  });
}
