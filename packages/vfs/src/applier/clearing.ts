/**
 * The first pass of the applier: it takes every name out of the target that the source does not
 * have in that place. So all space is freed before the second pass needs any.
 *
 * In a restore, the source has the inode numbers of the target. What it has in another place waits
 * in a stash. All else is removed under its own name.
 * Invariant: a restore leaves alone what no snapshot shows: drafts, and the files of caches. It
 * does not enter an origin.
 */
import { CfsError, isDraftIn, isServiceFolderName } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { hasOrigin, isCached, isKeptTop, isOriginTop, isRetained, isUnlisted } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { isUntouched } from "./inode-copies.ts";
import type { InodeCopies } from "./inode-copies.ts";
import type { EntryName, LiveTree } from "./live-tree.ts";
import { MovedInodes } from "./moved-inodes.ts";
import type { Stash, Stashes } from "./stashes.ts";
import { mayCopy, NameCursor, pagesOf } from "./tree-source.ts";
import type { ApplyOptions, Path, Walk } from "./walk.ts";

/** Files with several names that a run keeps in mind at once, in about 100 bytes each. */
export const linkedFilesMax = 4_000_000;

export interface Tops {
  readonly from: Inode;
  readonly to: InodeNumber;
  /** The source is an earlier state of the target. */
  readonly isRestore: boolean;
}

/** A gateway or a site may be running, and its state must not go back in time under it. */
export async function hasServiceFolder(tree: LiveTree, { parent, name }: EntryName): Promise<boolean> {
  return isServiceFolderName(name) && (await tree.isTop(parent)) && (await tree.child(parent, name)) !== null;
}

export class Clearing {
  readonly #walk: Walk;
  readonly #options: ApplyOptions;
  readonly #copies: InodeCopies;
  readonly #stashes: Stashes;
  readonly #tops: Tops;
  readonly #moved: MovedInodes;
  /** Of the files that have or had several names: how many were not found inside the target. */
  readonly #namesOutside: Map<InodeNumber, number> = new Map();
  /** Files with several names that are to be emptied, if all these names are inside. */
  readonly #grown: Map<InodeNumber, Path> = new Map();
  #isStashing: boolean;
  /** Names of one file lie in different branches, and must not unseal it at the same time. */
  #linkedWork: Promise<unknown> = Promise.resolve();

  constructor(walk: Walk, copies: InodeCopies, stashes: Stashes, tops: Tops) {
    this.#walk = walk;
    this.#options = walk.options;
    this.#copies = copies;
    this.#stashes = stashes;
    this.#tops = tops;
    this.#moved = new MovedInodes(walk, tops.from, tops.to);
    this.#isStashing = tops.isRestore;
  }

  async run(): Promise<void> {
    await this.#clear(await this.#options.tree.existing(this.#tops.to), this.#tops.from, null);
    this.#isStashing = false;
    for (const [ino, path] of this.#grown) await this.#walk.entry(path, () => this.#empty(ino));
  }

  /** Whether a change of this inode would show only inside the target. */
  isOnlyInside({ ino, nlink, kind }: Inode): boolean {
    return kind === "directory" || (this.#namesOutside.get(ino) ?? nlink - 1) === 0;
  }

  /** Whether the target has a file with several names, under whichever. */
  hasLinked(ino: InodeNumber): boolean {
    return this.#namesOutside.has(ino);
  }

  /** After the second pass. What a problem has kept from its place is the only copy, and stays. */
  async removeUnplaced(): Promise<void> {
    const { tree } = this.#options;
    const isComplete = this.#walk.result.problemCount === 0;
    for (const { ino, at, path, isCopied } of await this.#stashes.dissolve()) {
      await this.#walk.entry(path, async () => {
        // It may have gone with a directory above it.
        const inode = (await tree.inode(at.parent)) === null ? null : await tree.child(at.parent, at.name);
        if (inode?.ino !== ino) return;
        if (!isCopied && !isComplete) throw new CfsError("BUSY", "it stays here, because its place in the snapshot is not free");
        await this.#copies.unnoticed(at.parent, () => this.#visit(inode, at, null, path));
      });
    }
  }

  /** `from`: the directory of the source whose entries may stay. */
  async #clear(directory: Inode, from: Inode | null, above: Path): Promise<void> {
    const { tree, source, caller } = this.#options;
    if (source.isLive && directory.ino === this.#tops.from.ino) throw new CfsError("INVALID", "the source lies inside the target");
    if (caller.uid !== 0 && directory.uid !== caller.uid) throw new CfsError("NOT_PERMITTED", `it belongs to user ${directory.uid}`);
    if (hasOrigin(directory) || (this.#tops.isRestore && isCached(directory))) return;
    // Nobody knows what may stay. The second pass reports that.
    if (from !== null && !source.isLive && isUnlisted(from)) return;
    if (this.#isStashing && from === null) await this.#stashes.forbidIn(directory.ino);
    const names = from !== null && (await mayCopy(source, from, caller)) ? new NameCursor(source, from) : null;
    await this.#walk.withBranches(async (branch) => {
      for await (const entries of pagesOf(tree, directory, false)) {
        for (const entry of entries) {
          const { name, inode } = entry;
          const at = { parent: directory.ino, name };
          await this.#walk.step();
          if (this.#tops.isRestore && (await hasServiceFolder(tree, at))) continue;
          if (await this.#stashes.isStash(directory.ino, inode.ino)) continue;
          const isDraft = isDraftIn(above?.name, name);
          if (isDraft && from !== null && this.#tops.isRestore && !name.startsWith(".cfs-draft-restore-")) continue;
          const [path, there] = [{ above, name }, isDraft ? null : ((await names?.find(entry)) ?? null)];
          const visit = (): Promise<void> => this.#walk.entry(path, () => this.#visit(inode, at, there, path), there);
          await (inode.kind === "directory" ? branch(visit) : visit());
        }
      }
    });
  }

  /** `there`: what the source has in this place. */
  async #visit(inode: Inode, at: EntryName, there: Inode | null, path: Path): Promise<void> {
    const { source } = this.#options;
    if (there !== null && (this.#tops.isRestore ? there.ino === inode.ino : there.kind === inode.kind)) {
      return this.#prepare(inode, there, path);
    }
    const old = this.#isStashing && inode.ino !== this.#tops.from.ino ? await source.inode(inode.ino) : null;
    const isMoved = old !== null && (await this.#moved.has(inode.ino));
    if (!isMoved && there !== null && (await this.#standsFor(inode, there))) return this.#prepare(inode, there, path);
    const stash = isMoved && !isRetained(inode) ? await this.#stashes.stashFor(at.parent) : null;
    if (old !== null && stash !== null) await this.#prepare(inode, old, path);
    else if (inode.kind === "directory") await this.#clear(inode, null, path);
    else if (old !== null) this.#countName(inode, old);
    const takeOut = (): Promise<void> => this.#takeOut(inode.ino, at, path, stash);
    if (inode.kind === "directory" || inode.nlink === 1) return takeOut();
    await (this.#linkedWork = this.#linkedWork.then(takeOut, takeOut));
  }

  /** A directory with the name of a deleted one stays, so it keeps its quota and other settings. */
  async #standsFor(inode: Inode, there: Inode): Promise<boolean> {
    if (inode.kind !== "directory" || there.kind !== "directory") return false;
    return ((await this.#options.tree.inode(there.ino))?.nlink ?? 0) === 0;
  }

  /** The inode stays in the target, and the second pass makes it like `old`. */
  async #prepare(inode: Inode, old: Inode, path: Path): Promise<void> {
    const { tree } = this.#options;
    if (inode.kind === "directory") return this.#clear(inode, old, path);
    if (!this.#isStashing) return;
    this.#countName(inode, old);
    // Only a quota needs this, and until the second pass programs see an empty file.
    if (!tree.hasQuotas || inode.kind !== "file" || isRetained(inode) || isUntouched(old, inode)) return;
    const hasOwners = inode.uid === old.uid && inode.gid === old.gid;
    if (hasOwners && (await tree.allocatedBytes(inode.ino)) <= old.allocatedBytes) return;
    if (!this.hasLinked(inode.ino)) await this.#empty(inode.ino);
    else this.#grown.set(inode.ino, path);
  }

  async #empty(ino: InodeNumber): Promise<void> {
    const { tree, caller } = this.#options;
    const inode = await tree.inode(ino);
    if (inode === null || inode.nlink === 0 || !this.isOnlyInside(inode)) return;
    await this.#copies.unsealed(inode, () => tree.setAttributes(ino, { sizeBytes: 0 }, caller));
  }

  /**
   * The first name of a file is counted before any is removed. One that is left out gets a copy.
   */
  #countName({ ino, nlink }: Inode, old: Inode): void {
    const left = this.#namesOutside.get(ino);
    if (left === undefined && (Math.max(nlink, old.nlink) <= 1 || this.#namesOutside.size >= linkedFilesMax)) return;
    this.#namesOutside.set(ino, (left ?? nlink) - 1);
  }

  async #takeOut(ino: InodeNumber, at: EntryName, path: Path, stash: Stash | null): Promise<void> {
    const { tree, caller } = this.#options;
    const inode = await tree.existing(ino);
    if (isOriginTop(inode)) throw new CfsError("BUSY", "it stays, because it shows a bucket");
    if (isKeptTop(inode)) throw new CfsError("BUSY", `it stays, because it ${isCached(inode) ? "is a cache" : "has a retention default"}`);
    await this.#copies.open(await tree.existing(at.parent));
    // One name is enough to keep a file.
    if (stash !== null && !this.#stashes.has(ino)) return this.#copies.unsealed(inode, () => this.#stashes.park(ino, at, path, stash));
    if (inode.entryCount > 0) throw new CfsError("NOT_EMPTY", "it stays, because something in it has stayed");
    await this.#copies.unsealed(inode, () => tree.unlink(inode, at, caller));
    this.#walk.result.removedCount++;
  }
}
