/**
 * The records and the command of trees: directories whose inodes all carry one number.
 *
 * The number of a tree is that of its top directory. Invariant: what a directory holds has its
 * tree, or is a top, or is a file with several names, or the directory has a walk.
 */
import type { InodeNumber, StorageSetting } from "@cfs/core";
import type { KvKey } from "../kv/ordered-kv.ts";

/** Inodes in one command: they bound the time of a turn. */
export const treeItemsMax = 256;

/** Trees of a file system, also those without a use. */
export const treesMax = 100_000;

/** The numbers on disk follow this order: uses are only added, at the end. */
export const treeUses = ["quota", "tenant"] as const;
export type TreeUse = (typeof treeUses)[number];

/** The numbers on disk follow this order. */
export const compressions = ["lz4", "zstd"] as const;

/** What a directory says about data reduction. It inherits each field that is absent. */
export interface ReduceSetting {
  readonly dedupe?: boolean;
  /** For data that has not changed for `afterSec`. */
  readonly compress?: (typeof compressions)[number];
  readonly afterSec?: number;
}

/** The settings in force for an inode. */
export interface Reduction extends Required<Omit<ReduceSetting, "dedupe">> {
  readonly isDeduped: boolean;
  /** New inodes go to the shard of this directory, so that copies meet. 0 without dedupe. */
  readonly home: InodeNumber | 0;
  /** The top of the innermost tenant, or 0. */
  readonly tenant: InodeNumber | 0;
}

export const reduceDefaults: Required<ReduceSetting> = { dedupe: false, compress: "lz4", afterSec: 86_400 };

/** A line of the table. The first shard has the original, and each other shard has a copy. */
export interface Tree {
  readonly root: InodeNumber;
  /** The tree around it. After a move of the top, its walk corrects this. */
  readonly outer: InodeNumber | 0;
  /** Of the time when it last got a use, one char for each byte. */
  readonly path: string;
  /** Without one the tree is no border. Its inodes keep their number. */
  readonly uses: readonly TreeUse[];
  /** Its first walk has ended. */
  readonly isCounted: boolean;
  /** This is no use, so links and renames may cross it. */
  readonly reduce?: ReduceSetting;
  /** No use either. Only with `rulesWithClasses`. */
  readonly storage?: StorageSetting;
}

export interface TableChange {
  /** Of the table afterwards. A shard ignores a change with a lower number than its own. */
  readonly number: number;
  readonly trees: readonly Tree[];
  readonly dropped: readonly InodeNumber[];
}

/** A directory whose entries may have another tree. It lies in the shard of the directory. */
export interface TreeWalk {
  /** Rises when the directory gets another tree, so that a late step ends nothing. */
  readonly round: number;
  /** Entries up to this one are done. */
  readonly cookie: number;
}

/** Directories that one inode lists. Each costs it about 15 bytes. */
export const linkPlacesMax = 32;

export interface LinkPlace {
  readonly directory: InodeNumber;
  readonly tree: InodeNumber | 0;
  /** 1 or more. */
  readonly nameCount: number;
}

/** Where a file has its names (link-trees.ts). It is replaced, never changed in place. */
export interface Links {
  readonly places: readonly LinkPlace[];
  /** The tree of the names that `places` lacks. If they are mixed, one that they have had. */
  readonly restTree: InodeNumber | 0;
  readonly isRestMixed: boolean;
}

/** The numbers on disk follow the order of both lists. */
export const firstSearchStates = ["over", "due", "running"] as const;
export const searchEvents = ["moved", "begun", "ended"] as const;
export type SearchEvent = (typeof searchEvents)[number];

/** A shard's part in the search for names that their inodes do not list. */
export interface NameSearchState {
  /** One of its files needs a search that has not begun. */
  readonly isAsked: boolean;
  /**
   * Until that one is over, any file may have the tree of a link that an earlier release removed.
   */
  readonly first: (typeof firstSearchStates)[number];
  /** Its next name. Empty: the first. Null: none is left. */
  readonly cursor: KvKey | null;
}

/**
 * A listing of `directory`, which has `tree`, has shown these inodes. "found": as their only name.
 */
export interface Sighting {
  readonly kind: "adopt" | "found";
  readonly directory: InodeNumber;
  readonly tree: InodeNumber | 0;
  readonly inos: readonly InodeNumber[];
}

export type TreeChange =
  | ({ readonly kind: "table" } & TableChange)
  /** The directory becomes the top of a tree. */
  | { readonly kind: "plant"; readonly directory: InodeNumber }
  | Sighting
  /** Only with `rulesWithLinkTrees`, as "found". Only "moved" uses the cursor. */
  | { readonly kind: "search"; readonly event: SearchEvent; readonly cursor: KvKey | null }
  /** The walk has come so far. Cookie 0: it has ended. */
  | ({ readonly kind: "advance"; readonly directory: InodeNumber } & TreeWalk);

/** Only with `rulesWithSnapshots`. */
export interface ChangeTrees {
  readonly type: "changeTrees";
  readonly change: TreeChange;
}
