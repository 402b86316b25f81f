/**
 * The unfinished files of a replica: their names, and how it gets rid of them.
 *
 * Invariant: no draft travels, in either direction, and none counts as a change or as a removal.
 */
import { isDraftName } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { hasOrigin } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { pagesOf } from "@cfs/vfs";
import type { LiveTree } from "@cfs/vfs";
import { nullOn } from "./contents.ts";
import { Edit } from "./edit.ts";
import type { Place } from "./item-format.ts";
import { ctimeOf } from "./nodes.ts";

/**
 * Of a merge and of a decision of release 0.2.0. Its names with a third part are files of users.
 */
const formerPattern = /^\.cfs-site-(?:[\da-z]{8}-[\da-z]{1,11}|[\da-f]{12})$/;
const scrapPrefix = "scrap-";

export function isSiteDraft(name: string): boolean {
  return name.startsWith(".cfs-") && ((isDraftName(name) && name.startsWith(".cfs-draft-site-")) || formerPattern.test(name));
}

/** Of any service. */
export function isUnfinished(name: string): boolean {
  return isDraftName(name) || isSiteDraft(name);
}

export function isScrap(name: string): boolean {
  return name.startsWith(scrapPrefix);
}

/** Removes files of our own making, so that no trash lists them. */
export class Scrap {
  readonly #tree: LiveTree;
  readonly #folder: InodeNumber;

  /** `folder`: that of the state. A trash keeps nothing that is removed there. */
  constructor(tree: LiveTree, folder: InodeNumber) {
    this.#tree = tree;
    this.#folder = folder;
  }

  /** If it is there. */
  async discard(at: Place): Promise<void> {
    const inode = await this.#tree.child(at.parent, at.name);
    if (inode !== null) await this.remove(at, inode);
  }

  /** It fails with AGAIN if a program has changed the inode. Other names keep their ctime. */
  async remove(at: Place, inode: Inode): Promise<void> {
    const edit = new Edit(this.#tree, inode, ctimeOf(inode));
    if (isDraftName(at.name) || at.parent === this.#folder) return edit.unlink(at);
    const scrap = { parent: this.#folder, name: `${scrapPrefix}${inode.ino}` as Name };
    await this.discard(scrap);
    await edit.rename(at, scrap, null, true);
    await edit.unlink(scrap);
  }

  /** For a round that is given up. A draft that an earlier release has locked stays. */
  async sweep(directory: Inode, turn: () => Promise<void>): Promise<void> {
    if (hasOrigin(directory)) return;
    for await (const entries of pagesOf(this.#tree, directory, false)) {
      await turn();
      for (const { name, inode } of entries) {
        if (inode.kind === "directory") await this.sweep(inode, turn).catch(nullOn("STALE_HANDLE"));
        else if (isSiteDraft(name)) await this.discard({ parent: directory.ino, name }).catch(nullOn("NOT_PERMITTED", "AGAIN"));
      }
    }
  }
}
