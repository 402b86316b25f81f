/**
 * The inodes that a restore has to bring to a name which they lack now.
 *
 * A snapshot answers for every inode of its moment, also for those outside its directory, and a
 * mount cannot ask where a file was. So this walks the source, once, and only when somebody asks.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { hasOrigin } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { isUntouched } from "./inode-copies.ts";
import { NameCursor, pagesOf } from "./tree-source.ts";
import type { TreeEntry } from "./tree-source.ts";
import type { Walk } from "./walk.ts";

/** In about 40 bytes each. Beyond that, every inode of the snapshot counts as moved. */
const inodesMax = 4_000_000;

export class MovedInodes {
  readonly #walk: Walk;
  readonly #from: Inode;
  readonly #to: InodeNumber;
  readonly #found: Set<InodeNumber> = new Set();
  #search: Promise<void> | null = null;

  constructor(walk: Walk, from: Inode, to: InodeNumber) {
    this.#walk = walk;
    this.#from = from;
    this.#to = to;
  }

  /** Only for an inode that the source answers for. */
  async has(ino: InodeNumber): Promise<boolean> {
    await (this.#search ??= this.#searchIn(this.#from));
    return this.#found.size >= inodesMax || this.#found.has(ino);
  }

  async #presentOf({ ino }: Inode): Promise<Inode | null> {
    const { tree } = this.#walk.options;
    if (ino === this.#from.ino) return tree.inode(this.#to);
    // The target stays where it is, so the entries of its old self have to move.
    return ino === this.#to ? null : tree.inode(ino);
  }

  async #searchIn(directory: Inode): Promise<void> {
    const { tree, source } = this.#walk.options;
    // Nothing leaves an origin.
    if (hasOrigin(directory)) return;
    const present = await this.#presentOf(directory);
    const isSame = present !== null && isUntouched(directory, present);
    if (isSame && directory.nlink <= 2) return;
    const names = present === null || isSame || hasOrigin(present) ? null : new NameCursor(tree, present);
    await this.#walk.withBranches(async (branch) => {
      for await (const entries of pagesOf(source, directory, false)) {
        for (const entry of entries) {
          if (this.#found.size >= inodesMax) return;
          await this.#walk.step(0);
          if (!isSame && (await inoAt(names, entry)) !== entry.inode.ino) this.#found.add(entry.inode.ino);
          if (entry.inode.kind === "directory") await branch(() => this.#searchIn(entry.inode));
        }
      }
    });
  }
}

/** Another program may remove the directory meanwhile. */
async function inoAt(names: NameCursor | null, entry: TreeEntry): Promise<InodeNumber | undefined> {
  try {
    return (await names?.find(entry))?.ino;
  } catch (reason) {
    if (reason instanceof CfsError && reason.code === "STALE_HANDLE") return undefined;
    throw reason;
  }
}
