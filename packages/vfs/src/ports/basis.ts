/**
 * What a mount saw when it made a command. If the command arrives late, the mount compares this
 * with the present state, and so finds the work of other mounts (late-changes.ts).
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { ClientCommand, Inode } from "@cfs/namespace";

type SeenField = "ino" | "mode" | "flags" | "uid" | "gid" | "nlink" | "sizeBytes" | "mtimeSec" | "mtimeNsec" | "ctimeSec" | "ctimeNsec";
export type SeenInode = Readonly<Pick<Inode, SeenField>>;

export interface Basis {
  /** Every inode that the command has read, as it was before the command. */
  readonly inodes: readonly SeenInode[];
  /** The inode that an unlink or a rename has found under its name; else 0. */
  readonly named: InodeNumber | 0;
  /** The inode that a rename has found under its new name; else 0. */
  readonly replaced: InodeNumber | 0;
}

/** It is filled while the command runs. */
export interface GrowingBasis {
  readonly inodes: SeenInode[];
  named: InodeNumber | 0;
  replaced: InodeNumber | 0;
}

export function noteName(basis: GrowingBasis, command: ClientCommand, parent: InodeNumber, name: Name, ino: InodeNumber): void {
  if (command.type !== "unlink" && command.type !== "rename") return;
  if (parent === command.parent && name === command.name) basis.named = ino;
  if (command.type === "rename" && parent === command.newParent && name === command.newName) basis.replaced = ino;
}

/** A command reads everything before its first change, so the first look counts. */
export function noteSeen({ inodes }: GrowingBasis, inode: Inode): void {
  for (const seen of inodes) if (seen.ino === inode.ino) return;
  const { ino, mode, flags, uid, gid, nlink, sizeBytes, mtimeSec, mtimeNsec, ctimeSec, ctimeNsec } = inode;
  inodes.push({ ino, mode, flags, uid, gid, nlink, sizeBytes, mtimeSec, mtimeNsec, ctimeSec, ctimeNsec });
}

export function hasSameContent(inode: Inode, seen: SeenInode): boolean {
  return inode.sizeBytes === seen.sizeBytes && inode.mtimeSec === seen.mtimeSec && inode.mtimeNsec === seen.mtimeNsec;
}

/**
 * Every change sets the ctime from the clock of its mount. Another mount made its change seconds
 * after this one, so the two times are equal only if the clocks are apart by just so many ns.
 */
export function isAsSeen(inode: Inode, seen: SeenInode): boolean {
  return inode.ctimeSec === seen.ctimeSec && inode.ctimeNsec === seen.ctimeNsec && hasSameContent(inode, seen);
}
