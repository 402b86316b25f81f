/**
 * A body: the file on one drive that holds the content of an inode. The pool opens it by its
 * number, so no rename can separate it from its parity. An inode that moves to another drive gets a
 * new one.
 */
import { PagedArray } from "./paged-array.ts";

export const ownDirectory = ".cfs-pool";
export const bodiesDirectory = ".cfs-pool/files";

/** The new content of a block, until a commit has stored it. */
export interface DirtyBlock {
  bytes: Uint8Array;
  /** Zero for a hole. */
  lengthBytes: number;
  /** The drive has the bytes before this offset already. */
  sameBytes: number;
  /** It also has those from this offset on. */
  changedEndBytes: number;
  /** The drive may have changed bytes up to here before the commit (parity/write-through.ts). */
  shownEndBytes: number;
}

export class Body {
  readonly id: number;
  readonly column: number;
  /** The stripe of each block that is not a hole. */
  readonly stripes: PagedArray<number> = new PagedArray();
  /** The inode that has this body, or 0. */
  ino = 0;
  sizeBytes = 0;
  /** The size as of the last commit. */
  storedBytes = 0;
  /** The size without holes, in whole pages. */
  usedBytes = 0;
  /** What fallocate(2) has set aside. */
  reservedBytes = 0;
  /** No commit has made the file yet. */
  isNew = false;
  /**
   * The file on the drive is missing or old. Only parity has the content, which does not change.
   */
  isAbsent = false;
  /** A rebuild has written and synced the blocks before this one. */
  restoredBlocks = 0;
  /** The pool may remove the names of the file. This is false during an import. */
  ownsNames = true;
  /** Blocks for the next commit, and those of the commit that runs. */
  dirty: Map<number, DirtyBlock> | null = null;
  frozen: Map<number, DirtyBlock> | null = null;

  constructor(id: number, column: number) {
    this.id = id;
    this.column = column;
  }

  /** Below the root of its drive. */
  get directory(): string {
    return `${bodiesDirectory}/${Math.floor(this.id / 4096)}`;
  }

  get path(): string {
    return `${this.directory}/${this.id}`;
  }

  /** The file on the drive is ahead of the last commit, and may be longer. */
  get isShownEarly(): boolean {
    return this.dirty?.values().some(({ shownEndBytes }) => shownEndBytes > 0) === true;
  }

  inMemory(block: number): DirtyBlock | undefined {
    return this.dirty?.get(block) ?? this.frozen?.get(block);
  }

  hasData(block: number): boolean {
    const dirty = this.inMemory(block);
    return dirty === undefined ? this.stripes.get(block) !== undefined : dirty.lengthBytes > 0;
  }

  /** The blocks in a range that are not holes, in order. At most `countMax` of them. */
  blocksIn(begin: number, end: number, countMax: number = Number.POSITIVE_INFINITY): number[] {
    const stored: number[] = [];
    for (const block of this.stripes.indexes(begin, end)) if (this.hasData(block) && stored.push(block) >= countMax) break;
    const recent = [...new Set([...(this.dirty?.keys() ?? []), ...(this.frozen?.keys() ?? [])])];
    const added = recent.filter((block) => block >= begin && block < end && this.stripes.get(block) === undefined && this.hasData(block));
    return [...stored, ...added].sort((left, right) => left - right).slice(0, countMax);
  }
}
