/**
 * The read plan of a small file, which comes with its record (docs/internals/direct-reads.md). The
 * vfs keeps it for the `DataReader`, and does not look inside.
 *
 * Invariant: a record has a plan only as long as it has the content that the server has planned.
 */
import type { InodeNumber } from "@cfs/core";
import type { Inode } from "@cfs/namespace";

export interface FilePlan {
  /** False once it is old or has failed. Then the file needs another one. */
  readonly isUsable: boolean;
}

/** A fetch that gets such a map asks for plans, and puts those of its answer there. */
export type FilePlans = Map<InodeNumber, FilePlan>;

/** The size of a shared segment. A larger file pays for plans of its own. */
export const plannedFileBytesMax: number = 2 << 20;

/** Whether an answer with plans has one for this inode. */
export function getsPlan(inode: Pick<Inode, "hasExtents" | "sizeBytes">): boolean {
  return inode.hasExtents && inode.sizeBytes <= plannedFileBytesMax;
}
