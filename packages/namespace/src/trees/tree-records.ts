/**
 * The records and the command of trees: directories whose inodes all carry one number.
 *
 * The number of a tree is that of its top directory. Invariant: what a directory holds has its
 * tree, or is a top, or is a file with several names, or the directory has a walk.
 */
import type { InodeNumber } from "@cfs/core";

/** Inodes in one command: they bound the time of a turn. */
export const treeItemsMax = 256;

/** A directory whose entries may have another tree. It lies in the shard of the directory. */
export interface TreeWalk {
  /** Rises when the directory gets another tree, so that a late step ends nothing. */
  readonly round: number;
  /** Entries up to this one are done. */
  readonly cookie: number;
}

/** Of one shard, without nested trees. What only the trash keeps does not count. */
export interface TreeUsage {
  readonly bytes: number;
  readonly inodes: number;
}

export type TreeChange =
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
