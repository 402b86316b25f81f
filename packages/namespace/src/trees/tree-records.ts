/**
 * The records and the command of trees: directories whose inodes all carry one number.
 *
 * The number of a tree is that of its top directory. Invariant: what a directory holds has its
 * tree, or is a top, or is a file with several names, or the directory has a walk.
 */
import type { InodeNumber, StorageSetting } from "@cfs/core";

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

export type TreeChange =
  | ({ readonly kind: "table" } & TableChange)
  /** The directory becomes the top of a tree. */
  | { readonly kind: "plant"; readonly directory: InodeNumber }
  /** A listing of `directory`, which has `tree`, has shown these inodes. */
  | { readonly kind: "adopt"; readonly directory: InodeNumber; readonly tree: InodeNumber | 0; readonly inos: readonly InodeNumber[] }
  /** The walk has come so far. Cookie 0: it has ended. */
  | ({ readonly kind: "advance"; readonly directory: InodeNumber } & TreeWalk);

/** Only with `rulesWithSnapshots`. */
export interface ChangeTrees {
  readonly type: "changeTrees";
  readonly change: TreeChange;
}
