/** For tests of parts: the record of an inode. */
import type { InodeNumber } from "@cfs/core";
import { blankInode } from "@cfs/namespace";
import type { FileKind, Inode } from "@cfs/namespace";

export function inode(ino: number, kind: FileKind = "file", fields: Partial<Inode> = {}): Inode {
  return { ...blankInode(ino as InodeNumber, kind), mode: 0o644, nlink: 1, ...fields };
}
