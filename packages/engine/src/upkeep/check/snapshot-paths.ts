/** Names the files that only snapshots have, by a path at which a mount shows them. */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Snapshot } from "@cfs/namespace";
import { ViewTree } from "../../shards/views/view-tree.ts";
import type { ViewReader } from "../../shards/views/view-tree.ts";
import { shownName } from "../../shards/views/paths.ts";

/** For one report: the snapshots in which files are looked for, and the names that walks read. */
const stepsMax = 500_000;

export class SnapshotPaths {
  readonly #views: ViewReader;
  readonly #newestFirst: readonly Snapshot[];
  readonly #signal: AbortSignal;
  #stepsLeft = stepsMax;

  constructor(views: ViewReader, snapshots: readonly Snapshot[], signal: AbortSignal) {
    this.#views = views;
    this.#newestFirst = snapshots.toReversed();
    this.#signal = signal;
  }

  /** In the newest snapshot that shows it, of all or of those with `cuts`. Null if none has it. */
  async of(ino: InodeNumber, cuts?: readonly number[]): Promise<string | null> {
    let unnamed: string | null = null;
    for (const { name, cut, root, path } of this.#newestFirst) {
      if (cuts?.includes(cut) === false) continue;
      if (this.#stepsLeft-- <= 0) return unnamed ?? (cuts === undefined ? null : `inode ${ino} in the snapshot ${name}`);
      this.#signal.throwIfAborted();
      try {
        const inode = await this.#views.inode(cut, ino);
        if (inode === null || inode.nlink === 0) continue;
        unnamed ??= `inode ${ino}, which the snapshot ${name} holds`;
        const tree = new ViewTree(this.#views, cut, root);
        const home = await tree.homeOf(inode);
        const isHidden = home === "unknown" || (home === "outside" && inode.nlink > 1);
        const below = typeof home === "object" ? home.path : isHidden ? await this.#search(tree, root, ino) : null;
        if (below !== null) return shownName(`${path === "/" ? "" : path}/.snapshots/${name}${below}`);
      } catch (reason) {
        // A snapshot that is deleted meanwhile, or damaged itself, must not end the report.
        if (!["STALE_HANDLE", "CORRUPT", "NAME_TOO_LONG"].includes(CfsError.from(reason).code)) throw reason;
      }
    }
    return unnamed;
  }

  async #search(tree: ViewTree, root: InodeNumber, ino: InodeNumber): Promise<string | null> {
    for await (const { entries, enter } of tree.walk(root, "")) {
      const found = entries.find((entry) => entry.ino === ino);
      this.#stepsLeft -= entries.length + 1;
      if (found !== undefined || this.#stepsLeft <= 0) return found?.path ?? null;
      enter.push(...entries.filter(({ kind }) => kind === "directory"));
    }
    return null;
  }
}
