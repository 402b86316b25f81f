/** The record of a new inode. All have their fields in one order, so V8 sees one shape. */
import type { InodeNumber } from "@cfs/core";
import type { Moment } from "../commands.ts";
import type { FileKind, Inode } from "./records.ts";

export const noNames: readonly string[] = Object.freeze([]);

export type NewInode = Readonly<Pick<Inode, "ino" | "kind" | "mode" | "flags" | "uid" | "gid" | "nlink" | "rdev" | "parent" | "target">>;

export function newInode(node: NewInode, { sec, nsec }: Moment, xattrNames: readonly string[] = noNames): Inode {
  return {
    ino: node.ino,
    generation: 1,
    kind: node.kind,
    mode: node.mode,
    flags: node.flags,
    uid: node.uid,
    gid: node.gid,
    nlink: node.nlink,
    rdev: node.rdev,
    sizeBytes: node.target === null ? 0 : node.target.length,
    allocatedBytes: 0,
    isAllocatedStale: false,
    atimeSec: sec,
    atimeNsec: nsec,
    mtimeSec: sec,
    mtimeNsec: nsec,
    ctimeSec: sec,
    ctimeNsec: nsec,
    birthSec: sec,
    birthNsec: nsec,
    parent: node.parent,
    entryCount: 0,
    target: node.target,
    inlineBytes: 0,
    inline: null,
    hasExtents: false,
    xattrNames,
  };
}

/** An inode without links whose other fields are zero. */
export function blankInode(ino: InodeNumber, kind: FileKind, rdev = 0, target: Uint8Array | null = null): Inode {
  const inode = newInode({ ino, kind, mode: 0, flags: 0, uid: 0, gid: 0, nlink: 0, rdev, parent: 0, target }, { sec: 0, nsec: 0 });
  inode.sizeBytes = 0;
  return inode;
}
