/** The folder of conflicts: it keeps the files whose key another program has changed first. */
import { CfsError, shardKeyOf, shownName } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { conflictsName, listDirectory, lostKeyName } from "@cfs/namespace";
import type { Inode, KvState } from "@cfs/namespace";
import { root } from "../directory-changes.ts";
import { isUsableObject } from "../keys.ts";
import type { ObjectFacts } from "../keys.ts";
import type { Errand } from "./errand.ts";

export interface Conflict {
  readonly name: Name;
  /** Empty for a file that somebody else has put there. */
  readonly key: string;
  readonly sizeBytes: number;
  readonly modifiedMs: number;
}

const listedMax = 1_000;

export function conflictFolderOf(state: KvState, top: InodeNumber): Inode | null {
  const dirent = state.dirent(top, conflictsName);
  return dirent?.kind === "directory" ? state.inode(dirent.ino) : null;
}

export async function listConflicts(state: KvState, top: InodeNumber): Promise<Conflict[]> {
  const folder = conflictFolderOf(state, top);
  const entries = folder === null ? [] : await listDirectory(state, folder.ino, 0, listedMax);
  return entries.slice(0, listedMax).flatMap(({ name, ino }) => {
    const inode = state.inode(ino);
    if (inode === null) return [];
    const key = Buffer.from((inode.xattrNames.includes(lostKeyName) && state.xattr(ino, lostKeyName)) || []).toString("latin1");
    return { name, key, sizeBytes: inode.sizeBytes, modifiedMs: Math.max(0, inode.mtimeSec * 1000) };
  });
}

/** `found` gets the name of the file. False if a program has moved the file meanwhile. */
export async function moveToConflicts(errand: Errand, ino: InodeNumber, key: string, found: ObjectFacts | null): Promise<boolean> {
  const { changes, node } = errand.parts;
  const { root: top, uid, gid, path } = errand.setting;
  if (conflictFolderOf(errand.state, top) === null) await changes.makeDirectories(top, [conflictsName], root, 0o700);
  const [folder, home] = [conflictFolderOf(errand.state, top)?.ino, errand.marked(ino)?.inode.home];
  if (folder === undefined) throw new CfsError("IO", `${shownName(path)} has no folder for its conflicts`);
  if (home === undefined) return false;
  const { parent: directory, name } = home;
  const [winnerIno] = (await changes.stock.inSlot(shardKeyOf(directory), 1)) as [InodeNumber];
  const winner =
    found !== null && isUsableObject(found)
      ? { name, ino: winnerIno, sizeBytes: found.sizeBytes, mtime: found.mtime, etag: found.etag }
      : null;
  const step = { kind: "conflict", directory, ino, key, folder, winner, uid, gid } as const;
  const isMoved = await node.underLeases([directory, folder, ino], () => errand.take({ ...step, time: errand.time }, [key]));
  if (isMoved) node.parts.logger.warn("a file of an origin has a conflict", { origin: shownName(path), key: shownName(key) });
  if (isMoved && found === null) node.own(errand.parts.looks.check(directory, name));
  return isMoved;
}
