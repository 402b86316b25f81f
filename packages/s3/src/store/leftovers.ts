/**
 * Empty directories and drafts. No listing shows them, so they must not refuse a key or the
 * deletion of a bucket.
 *
 * Invariant: nothing that is finished goes, also not what arrives or is finished meanwhile.
 */
import { draftName, isDraftName } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { isSwapName } from "@cfs/vfs";
import type { Attributes, DirectoryEntry } from "@cfs/vfs";
import { firstEntries, removeIfEmpty } from "./directories.ts";
import { isOwner } from "./store.ts";
import type { Bucket } from "./store.ts";
import { recordName } from "./stored-object.ts";
import { findEntry, hasCode, superuser } from "./walk.ts";
import { storedBytes } from "./xattrs.ts";

export interface Leftover {
  readonly parent: InodeNumber;
  readonly entry: DirectoryEntry;
}

export interface Findings {
  /** The deepest is first. */
  readonly leftovers: readonly Leftover[];
  /** The path of the first thing that must stay. Then there are no leftovers. */
  readonly obstacle: string | null;
}

export interface LeftoverRules {
  /** A directory that is neither entered nor removed. */
  readonly skipped?: InodeNumber | null;
  /** For files that may go although they are no drafts. */
  readonly mayGo?: (name: Name) => boolean;
}

const leftoversMax = 100_000;
const pageEntries = 1000;

function isUnfinished(name: Name): boolean {
  return isDraftName(name) || isSwapName(name);
}

export async function leftoversIn({ vfs }: Bucket, top: InodeNumber, rules: LeftoverRules = {}): Promise<Findings> {
  const mayGo = ({ kind, name }: DirectoryEntry): boolean => kind === "directory" || isUnfinished(name) || rules.mayGo?.(name) === true;
  const found: Leftover[] = [];
  const directories = [{ parent: top, path: "" }];
  for (const { parent, path } of directories) {
    // The first page spares a full directory the long listing.
    let entries = await firstEntries(vfs, parent, pageEntries);
    if (entries.length === pageEntries && entries.every(mayGo)) entries = await firstEntries(vfs, parent, leftoversMax + 1);
    for (const entry of entries) {
      if (entry.ino === rules.skipped) continue;
      const isEntered = entry.kind === "directory" && !isUnfinished(entry.name);
      const isMarker = isEntered && (await storedBytes(vfs, entry.ino, "object")) !== null;
      if (!mayGo(entry) || isMarker || found.push({ parent, entry }) > leftoversMax)
        return { leftovers: [], obstacle: Buffer.from(path + entry.name, "latin1").toString() };
      if (isEntered) directories.push({ parent: entry.ino, path: `${path}${entry.name}/` });
    }
  }
  return { leftovers: found.toReversed(), obstacle: null };
}

/** Removes the name with all that is below it. */
export async function removeTree(bucket: Bucket, parent: InodeNumber, { ino, name, kind }: DirectoryEntry): Promise<void> {
  const { vfs, caller } = bucket;
  for (let isEmpty = kind !== "directory"; !isEmpty;) {
    const entries = await firstEntries(vfs, ino, pageEntries);
    for (const entry of entries) await removeTree(bucket, ino, entry);
    isEmpty = entries.length === 0;
  }
  await vfs.swaps.swap({ parent, name, ino: null, isExpected: (current) => current?.ino === ino }, caller);
}

/** Under another name, its maker cannot finish it while it is half empty. */
async function dropDraftDirectory(bucket: Bucket, { parent, entry }: Leftover): Promise<void> {
  const name = draftName("s3", `dropped-${entry.ino}`);
  await bucket.vfs.rename(parent, entry.name, parent, name, 0, bucket.caller);
  const moved = await findEntry(bucket.vfs, parent, name, superuser);
  if (moved !== null) await removeTree(bucket, parent, { ...entry, name, ino: moved.ino, kind: moved.kind });
}

export async function removeLeftovers(bucket: Bucket, leftovers: readonly Leftover[]): Promise<void> {
  for (const leftover of leftovers) {
    const { parent, entry } = leftover;
    if (entry.kind !== "directory") await removeTree(bucket, parent, entry);
    else if (isUnfinished(entry.name)) await dropDraftDirectory(bucket, leftover);
    else await removeIfEmpty(bucket, parent, entry.name, () => true);
  }
}

/**
 * Tries to remove a directory. It throws if that would be refused even for an empty one, so a
 * caller knows before it empties it. False if the directory stays for another reason.
 */
export async function tryToRemove({ vfs, caller }: Bucket, parent: InodeNumber, name: Name, ino: InodeNumber): Promise<boolean> {
  const isExpected = (current: Attributes | null, xattrNames: readonly string[]): boolean =>
    current?.ino === ino && !xattrNames.includes(recordName);
  try {
    return await vfs.swaps.swap({ parent, name, ino: null, isExpected }, caller);
  } catch (reason) {
    if (hasCode(reason, "NOT_EMPTY")) return false;
    throw reason;
  }
}

/**
 * Removes a directory that is in the way of a key, if it holds nothing but leftovers. Null if it
 * has lost the name. Otherwise the path of an obstacle in it, or the empty text.
 */
export async function removeUnlisted(bucket: Bucket, parent: InodeNumber, name: Name, { ino }: Attributes): Promise<string | null> {
  const isMarker = (await storedBytes(bucket.vfs, ino, "object")) !== null;
  const { leftovers, obstacle } = isMarker ? { leftovers: [], obstacle: "" } : await leftoversIn(bucket, ino);
  if (obstacle === null) {
    if (await tryToRemove(bucket, parent, name, ino)) return null;
    // Programs on mounts make directories that the owner of the bucket may not write.
    await removeLeftovers(isOwner(bucket) ? { ...bucket, caller: superuser } : bucket, leftovers);
    if (await tryToRemove(bucket, parent, name, ino)) return null;
  }
  return (await findEntry(bucket.vfs, parent, name, bucket.caller))?.ino === ino ? (obstacle ?? "") : null;
}
