/**
 * What the inodes that kept changes name tell about them. Clients up to 0.5.0 have noted neither
 * their file system nor their rights, so this is all that the next client can go by.
 */
import { mayActAs, unless } from "@cfs/core";
import type { IdRange, InodeNumber } from "@cfs/core";
import { isAtimeUpdate } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { SeenInode } from "../ports/basis.ts";
import type { RefusedChange } from "../ports/remote.ts";
import type { Attributes, Vfs } from "../ports/vfs.ts";
import { isLostFound, targetOf, unknownId } from "./refused-files.ts";

/** Each mount makes lost+found, sets access times and drops capabilities as root. */
export function areOfUsers(ids: IdRange, changes: readonly RefusedChange[]): boolean {
  return changes.every(({ command }) => {
    if (command.type === "reap" || isAtimeUpdate(command) || (command.type === "setXattr" && command.value === null)) return true;
    return (command.type === "makeNode" && isLostFound(command)) || command.caller.uid === unknownId || mayActAs(ids, command.caller.uid);
  });
}

function inodesOf(command: ClientCommand): readonly (InodeNumber | 0)[] {
  if (command.type === "rename") return [command.parent, command.newParent];
  return "parent" in command ? [command.parent] : command.type === "reap" ? [] : [targetOf(command)];
}

/** For a tenant, the inodes of all others look deleted. */
export async function areWithinReach(vfs: Vfs, changes: readonly RefusedChange[]): Promise<boolean> {
  const made = new Set(changes.map(({ command }) => (command.type === "makeNode" ? command.ino : 0)));
  for (const ino of new Set(changes.flatMap(({ command }) => inodesOf(command))))
    if (ino !== 0 && !made.has(ino) && (await attributesOf(vfs, ino)) === null) return false;
  return true;
}

/** No other file system has an inode with the same number, and the same times to the nanosecond. */
export async function areOfFileSystem(vfs: Vfs, changes: readonly RefusedChange[]): Promise<boolean> {
  const seenByInode = Map.groupBy(
    changes.flatMap(({ basis }) => basis?.inodes ?? []),
    ({ ino }) => ino,
  );
  for (const [ino, seen] of seenByInode) {
    const present = await attributesOf(vfs, ino);
    if (present !== null && seen.some((one) => isSeen(present, one))) return true;
  }
  return false;
}

/** Null if this session finds no such inode. */
export async function attributesOf(vfs: Vfs, ino: InodeNumber): Promise<Attributes | null> {
  return (await unless(["STALE_HANDLE", "NOT_FOUND"], () => vfs.getAttributes(ino, false)))?.attributes ?? null;
}

export function hasSeenContent({ ino, sizeBytes, mtime }: Attributes, seen: SeenInode): boolean {
  return ino === seen.ino && sizeBytes === seen.sizeBytes && mtime.sec === seen.mtimeSec && mtime.nsec === seen.mtimeNsec;
}

/** As `isAsSeen`. */
export function isSeen(present: Attributes, seen: SeenInode): boolean {
  return hasSeenContent(present, seen) && present.ctime.sec === seen.ctimeSec && present.ctime.nsec === seen.ctimeNsec;
}
