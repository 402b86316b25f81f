/**
 * The first pass of the applier: it takes every name out of the target that the source does not
 * have in that place.
 *
 * In a restore, the source has the inode numbers of the target. What was only moved then waits in
 * the **stash**, a directory at the top of the target, under its inode number. So it keeps its
 * inode, and the memory needed does not grow with the moves. To a later run, a stash that a killed
 * run has left is an ordinary directory with moved entries. No rename crosses the border of a quota
 * or a tenant, so the top of each such tree in the target gets a stash of its own.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import type { InodeCopies } from "./inode-copies.ts";
import type { EntryName } from "./live-tree.ts";
import { mayCopy, NameCursor, pagesOf } from "./tree-source.ts";
import type { ApplyOptions, Path, Walk } from "./walk.ts";

/** Files with several names that a run keeps in mind at once, in about 100 bytes each. */
export const linkedFilesMax = 4_000_000;

export interface Tops {
  readonly from: Inode;
  readonly to: InodeNumber;
  /** The source is an earlier state of the target. */
  readonly isRestore: boolean;
  /** These names in the top directory stay as they are. */
  readonly spared?: readonly Name[];
}

interface Stash {
  readonly ino: InodeNumber;
  readonly name: Name;
}

export function isSpared({ to, spared }: Tops, { parent, name }: EntryName): boolean {
  return parent === to && spared?.includes(name) === true;
}

export class Clearing {
  readonly #walk: Walk;
  readonly #options: ApplyOptions;
  readonly #copies: InodeCopies;
  readonly #tops: Tops;
  /** Of the files that have or had several names: how many were not found inside the target. */
  readonly #namesOutside: Map<InodeNumber, number> = new Map();
  /** By the directory that they lie in. */
  readonly #stashes: Map<InodeNumber, Promise<Stash>> = new Map();
  #isStashing: boolean;
  /** Names of one file lie in different branches, and must not unseal it at the same time. */
  #linkedWork: Promise<unknown> = Promise.resolve();

  constructor(walk: Walk, copies: InodeCopies, tops: Tops) {
    this.#walk = walk;
    this.#options = walk.options;
    this.#copies = copies;
    this.#tops = tops;
    this.#isStashing = tops.isRestore;
  }

  async run(): Promise<void> {
    await this.#clear(await this.#options.tree.existing(this.#tops.to), this.#tops.from, null);
    this.#isStashing = false;
  }

  /** Whether a change of this inode would show only inside the target. */
  isOnlyInside({ ino, nlink, kind }: Inode): boolean {
    return kind === "directory" || (this.#namesOutside.get(ino) ?? nlink - 1) === 0;
  }

  /** Whether the target has a file with several names, under whichever. */
  hasLinked(ino: InodeNumber): boolean {
    return this.#namesOutside.has(ino);
  }

  /** Where the stash for the entries of this directory lies. */
  async #stashPlaceOf(directory: InodeNumber): Promise<InodeNumber> {
    const { tree } = this.#options;
    const border = await tree.borderOf(directory);
    return border === 0 || border === (await tree.borderOf(this.#tops.to)) ? this.#tops.to : border;
  }

  /** Null also if it could not move from there into the directory. */
  async stashed(ino: InodeNumber, directory: InodeNumber): Promise<{ readonly inode: Inode; readonly at: EntryName } | null> {
    const stash = this.#stashes.size === 0 ? undefined : await this.#stashes.get(await this.#stashPlaceOf(directory));
    if (stash === undefined) return null;
    const at = { parent: stash.ino, name: `${ino}` as Name };
    const inode = await this.#options.tree.child(at.parent, at.name);
    return inode && { inode, at };
  }

  /** Removes the stash in this directory, if it has one, with all that the source did not need. */
  async dropStash(parent: InodeNumber, above: Path): Promise<void> {
    const made = this.#stashes.get(parent);
    if (made === undefined) return;
    const { ino, name } = await made;
    const { tree, caller } = this.#options;
    const stash = await tree.existing(ino);
    await this.#clear(stash, null, { above, name });
    await tree.unlink(stash, { parent, name }, caller);
    this.#stashes.delete(parent);
  }

  /** `from`: the directory of the source whose entries may stay. */
  async #clear(directory: Inode, from: Inode | null, above: Path): Promise<void> {
    const { tree, source, caller } = this.#options;
    if (source.isLive && directory.ino === this.#tops.from.ino) throw new CfsError("INVALID", "the source lies inside the target");
    if (caller.uid !== 0 && directory.uid !== caller.uid) throw new CfsError("NOT_PERMITTED", `it belongs to user ${directory.uid}`);
    const names = from !== null && (await mayCopy(source, from, caller)) ? new NameCursor(source, from) : null;
    await this.#walk.withBranches(async (branch) => {
      for await (const entries of pagesOf(tree, directory, false)) {
        for (const entry of entries) {
          const { name, inode } = entry;
          await this.#walk.step();
          if (isSpared(this.#tops, { parent: directory.ino, name })) continue;
          if (this.#isStashing && this.#stashes.has(directory.ino) && inode.ino === (await this.#stashes.get(directory.ino))?.ino) continue;
          const [path, there] = [{ above, name }, (await names?.find(entry)) ?? null];
          const visit = (): Promise<void> => this.#walk.entry(path, () => this.#visit(inode, { parent: directory.ino, name }, there, path));
          await (inode.kind === "directory" ? branch(visit) : visit());
        }
      }
    });
  }

  async #visit(inode: Inode, at: EntryName, there: Inode | null, path: Path): Promise<void> {
    const { source } = this.#options;
    const isInPlace = there !== null && (this.#tops.isRestore ? there.ino === inode.ino : there.kind === inode.kind);
    const mayBeMoved = this.#isStashing && inode.ino !== this.#tops.from.ino;
    const old = isInPlace ? there : mayBeMoved ? await source.inode(inode.ino) : null;
    if (inode.kind === "directory") await this.#clear(inode, old, path);
    else if (old !== null && this.#isStashing && Math.max(inode.nlink, old.nlink) > 1) this.#countName(inode);
    if (isInPlace) return;
    // A new directory that has got a stash is not empty, and goes with the stash around it.
    const isKept = old !== null || (this.#isStashing && this.#stashes.has(inode.ino));
    const takeOut = (): Promise<void> => this.#takeOut(inode.ino, at, isKept);
    if (inode.kind === "directory" || inode.nlink === 1) return takeOut();
    await (this.#linkedWork = this.#linkedWork.then(takeOut, takeOut));
  }

  /**
   * The first name of a file is counted before any is removed. One that is left out gets a copy.
   */
  #countName({ ino, nlink }: Inode): void {
    const left = this.#namesOutside.get(ino);
    if (left !== undefined || this.#namesOutside.size < linkedFilesMax) this.#namesOutside.set(ino, (left ?? nlink) - 1);
  }

  async #takeOut(ino: InodeNumber, at: EntryName, isKept: boolean): Promise<void> {
    const { tree, caller } = this.#options;
    await this.#copies.open(await tree.existing(at.parent));
    const stash = isKept && (await this.stashed(ino, at.parent)) === null ? await this.#stashFor(at.parent) : null;
    const inode = await tree.existing(ino);
    await this.#copies.unsealed(inode, () =>
      stash === null ? tree.unlink(inode, at, caller) : tree.rename(ino, at, { parent: stash.ino, name: `${ino}` as Name }, caller),
    );
    if (stash === null) this.#walk.result.removedCount++;
  }

  async #stashFor(directory: InodeNumber): Promise<Stash> {
    const parent = await this.#stashPlaceOf(directory);
    const stash = this.#stashes.get(parent) ?? this.#makeStash(parent);
    this.#stashes.set(parent, stash);
    return stash;
  }

  async #makeStash(parent: InodeNumber): Promise<Stash> {
    const { tree, source, caller } = this.#options;
    const from = parent === this.#tops.to ? this.#tops.from : await source.inode(parent);
    await this.#copies.open(await tree.existing(parent));
    for (let count = 1; ; count++) {
      const name = `.cfs-restore-${count}` as Name;
      if ((await tree.child(parent, name)) !== null || (from !== null && (await source.child(from.ino, name)) !== null)) continue;
      const node = { kind: "directory", mode: 0o700, umask: 0, rdev: 0, target: null, beside: parent } as const;
      return { ino: (await tree.make({ parent, name }, node, caller)).ino, name };
    }
  }
}
