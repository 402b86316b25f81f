/**
 * Copies of records that travel between shards: what a transaction has read, and how it leaves it.
 *
 * Each shard judges its own records as they are, and those of others by copies. So a copy must
 * still be true in everything that decides about others: kind, owner, mode, names. Sizes, times and
 * counts may differ: nobody but the record's own shard uses them.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { Dirent, Inode } from "../state/records.ts";
import type { Missing, State } from "../state/state.ts";

export type RecordCopy =
  /** Without its inline data. */
  | { readonly kind: "inode"; readonly ino: InodeNumber; readonly inode: Inode | null }
  | { readonly kind: "dirent"; readonly parent: InodeNumber; readonly name: Name; readonly dirent: Dirent | null }
  | { readonly kind: "xattr"; readonly ino: InodeNumber; readonly name: string; readonly value: Uint8Array | null }
  /** Of a directory no more than which one holds it; 0: it does not exist. */
  | { readonly kind: "place"; readonly ino: InodeNumber; readonly parent: InodeNumber | 0 };

/** Which record it is. */
export type RecordId = Missing | { readonly kind: "place"; readonly ino: InodeNumber };

/** The inode that the record belongs to: its shard has it. */
export function ownerOf(record: RecordCopy | RecordId): InodeNumber {
  return record.kind === "dirent" ? record.parent : record.ino;
}

/** The record as it is now. @throws NotCached when the state does not have it */
export function copyRecord(state: State, wanted: RecordCopy | RecordId): RecordCopy {
  switch (wanted.kind) {
    case "inode": {
      const { ino } = wanted;
      const inode = state.inode(ino);
      return { kind: "inode", ino, inode: inode === null ? null : { ...inode, inline: null } };
    }
    case "dirent": {
      const { parent, name } = wanted;
      return { kind: "dirent", parent, name, dirent: state.dirent(parent, name) };
    }
    case "xattr": {
      const { ino, name } = wanted;
      return { kind: "xattr", ino, name, value: state.xattr(ino, name) };
    }
    case "place":
      return { kind: "place", ino: wanted.ino, parent: state.parentOf(wanted.ino) };
  }
}

/** Whether a copy is still true in all that others rely on. Both are of one record. */
export function isStillTrue(copy: RecordCopy, now: RecordCopy): boolean {
  if (copy.kind === "inode" && now.kind === "inode") return isSameInode(copy.inode, now.inode);
  if (copy.kind === "dirent" && now.kind === "dirent")
    return copy.dirent?.ino === now.dirent?.ino && copy.dirent?.kind === now.dirent?.kind;
  if (copy.kind === "xattr" && now.kind === "xattr") return areSameBytes(copy.value, now.value);
  return copy.kind === "place" && now.kind === "place" && copy.parent === now.parent;
}

function isSameInode(a: Inode | null, b: Inode | null): boolean {
  if (a === null || b === null) return a === b;
  return (
    a.kind === b.kind &&
    a.generation === b.generation &&
    a.mode === b.mode &&
    a.flags === b.flags &&
    a.uid === b.uid &&
    a.gid === b.gid &&
    a.parent === b.parent &&
    a.tree === b.tree &&
    a.xattrNames.length === b.xattrNames.length &&
    a.xattrNames.every((name, index) => name === b.xattrNames[index])
  );
}

function areSameBytes(a: Uint8Array | null, b: Uint8Array | null): boolean {
  if (a === null || b === null) return a === b;
  return a.length === b.length && a.every((byte, index) => byte === b[index]);
}
