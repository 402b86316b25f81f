/**
 * The first pass of the applier: it takes every name out of the target that the source does not
 * have in that place.
 *
 * In a restore, the source has the inode numbers of the target. What was only moved then waits in
 * the **stash**, a directory at the top of the target, under its inode number. So it keeps its
 * inode, and the memory needed does not grow with the moves. To a later run, a stash that a killed
 * run has left is an ordinary directory with moved entries.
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
  #stash: Promise<{ readonly ino: InodeNumber; readonly name: Name }> | null = null;
  #stashIno: InodeNumber | null = null;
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

  async stashed(ino: InodeNumber): Promise<{ readonly inode: Inode; readonly at: EntryName } | null> {
    if (this.#stashIno === null) return null;
    const at = { parent: this.#stashIno, name: `${ino}` as Name };
    const inode = await this.#options.tree.child(at.parent, at.name);
    return inode && { inode, at };
  }

  /** Removes the stash with all that the source did not need. */
  async dropStash(): Promise<void> {
    if (this.#stash === null) return;
    const { ino, name } = await this.#stash;
    const { tree, caller } = this.#options;
    const stash = await tree.existing(ino);
    await this.#clear(stash, null, { above: null, name });
    await tree.unlink(stash, { parent: this.#tops.to, name }, caller);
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
          if (directory.ino === this.#tops.to && inode.ino === (await this.#stash)?.ino) continue;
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
    const takeOut = (): Promise<void> => this.#takeOut(inode.ino, at, old !== null);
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

  async #takeOut(ino: InodeNumber, at: EntryName, isOld: boolean): Promise<void> {
    const { tree, caller } = this.#options;
    await this.#copies.open(await tree.existing(at.parent));
    const stash = isOld && (await this.stashed(ino)) === null ? await (this.#stash ??= this.#makeStash()) : null;
    const inode = await tree.existing(ino);
    await this.#copies.unsealed(inode, () =>
      stash === null ? tree.unlink(inode, at, caller) : tree.rename(ino, at, { parent: stash.ino, name: `${ino}` as Name }, caller),
    );
    if (stash === null) this.#walk.result.removedCount++;
  }

  async #makeStash(): Promise<{ readonly ino: InodeNumber; readonly name: Name }> {
    const { tree, source, caller } = this.#options;
    const { from, to } = this.#tops;
    await this.#copies.open(await tree.existing(to));
    for (let count = 1; ; count++) {
      const name = `.cfs-restore-${count}` as Name;
      if ((await tree.child(to, name)) !== null || (await source.child(from.ino, name)) !== null) continue;
      const node = { kind: "directory", mode: 0o700, umask: 0, rdev: 0, target: null, beside: to } as const;
      this.#stashIno = (await tree.make({ parent: to, name }, node, caller)).ino;
      return { ino: this.#stashIno, name };
    }
  }
}
