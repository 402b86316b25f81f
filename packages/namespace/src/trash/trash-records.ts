/**
 * The records and the command of the trash (docs/internals/trash.md).
 *
 * Each name that is removed below a trash directory leaves an entry in the shard of its inode.
 * Invariant: an inode without links stays as long as it has an entry, or a session has it open.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { unknownUid } from "../feed/watch-events.ts";
import type { Account } from "../quotas/quota-records.ts";

export const trashRootsMax = 256;
/** Entries in one command: they bound the time of a turn. */
export const trashItemsMax = 256;
/** Of one inode. Each costs a record for each entry. */
export const trashAccountsMax = 8;

/** A directory below which deleted files are kept. The nearest one above a file counts. */
export interface TrashRoot {
  readonly root: InodeNumber;
  /** Of the directory when it was set, as bytes. */
  readonly path: string;
  /** At least 1. */
  readonly keepMs: number;
}

/** All shards have a copy. That of the first shard counts. */
export interface TrashSettings {
  /** Rises with each change; 0 before the first. */
  readonly number: number;
  readonly roots: readonly TrashRoot[];
}

export interface TrashSums {
  readonly entryCount: number;
  /** The allocated bytes of the inodes that only the trash keeps. */
  readonly heldBytes: number;
}

/** Which name was removed, and when. */
export interface TrashId {
  readonly parent: InodeNumber;
  /** Since 1970, by the clock of the mount. It orders entries, and decides nothing else. */
  readonly timeUs: number;
  readonly ino: InodeNumber;
  readonly name: Name;
}

export interface TrashEntry {
  /** Who has removed the name. Where the kernel does not say that: the owner of the directory. */
  /** `unknownUid` if the mount could not see who it was. */
  readonly removerUid: number;
  /** 0: the shard could not tell whether the directory lies below a trash directory. */
  readonly keepMs: number;
  /** Since 1970, by the clock of a server. 0 until the worker has seen the entry. */
  readonly expiresMs: number;
}

/** Of an inode that has entries. */
export interface TrashHold {
  readonly entryCount: number;
  /** What it adds to the sums. */
  readonly heldBytes: number;
  /** The last name that it has lost. It gives a removed directory its path. */
  readonly name: Name;
  /** For whom its entries count, as of the first one. Only with `rulesWithFullCharges`. */
  readonly accounts?: readonly Account[];
}

export type TrashChange =
  | { readonly kind: "settings"; readonly settings: TrashSettings }
  | { readonly kind: "expire"; readonly ids: readonly TrashId[]; readonly expiresMs: number }
  /** Only with `rulesWithRestoreJobs`. Only the package `server` interprets the text. */
  | { readonly kind: "jobs"; readonly text: string }
  | { readonly kind: "purge"; readonly ids: readonly TrashId[] };

/** Only with `rulesWithSnapshots`. */
export interface ChangeTrash {
  readonly type: "changeTrash";
  readonly change: TrashChange;
}

/** Root, the owner of the file, and whoever has removed it may see and restore an entry. */
export function isEntryOf(isUser: (uid: number) => boolean, entry: { readonly uid: number; readonly removerUid: number }): boolean {
  return isUser(0) || isUser(entry.uid) || (entry.removerUid !== unknownUid && isUser(entry.removerUid));
}
