/**
 * The applier makes a live directory equal to a directory of a source. It moves only the file
 * data of origins.
 * docs/internals/applier.md describes its passes.
 *
 * Invariants: it goes from inode to inode, so it never follows a symbolic link. It changes an
 * existing file only if that is the very inode of the source, and has no name outside the target.
 * A run may end at any point, and the next one reaches the same result.
 */
import { CfsError, draftName, isDraftIn } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { cloneBytesMax, hasOrigin, isCached, isKeptTop, isUnlisted } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { Clearing, hasServiceFolder, linkedFilesMax } from "./clearing.ts";
import type { Tops } from "./clearing.ts";
import { InodeCopies, isUntouched } from "./inode-copies.ts";
import type { EntryName } from "./live-tree.ts";
import { Stashes } from "./stashes.ts";
import { mayCopy, mustCopy, NameCursor, pagesOf } from "./tree-source.ts";
import type { ApplyOptions, Path, Walk } from "./walk.ts";

/** A file of the source with names that are still to come. */
interface Linked {
  /** Its copy, once the work on the names so far has ended. Null if that has failed. */
  copy: Promise<InodeNumber | null>;
  namesLeft: number;
}

interface Place extends EntryName {
  /** A retention default may cover it. */
  readonly mayGetLock: boolean;
}

export class Applier {
  readonly #walk: Walk;
  readonly #options: ApplyOptions;
  readonly #tops: Tops;
  readonly #copies: InodeCopies;
  readonly #stashes: Stashes;
  readonly #clearing: Clearing;
  readonly #linked: Map<InodeNumber, Linked> = new Map();

  constructor(walk: Walk, tops: Tops) {
    this.#walk = walk;
    this.#options = walk.options;
    this.#tops = tops;
    this.#copies = new InodeCopies(walk);
    this.#stashes = new Stashes(walk, this.#copies, tops.from, tops.to);
    this.#clearing = new Clearing(walk, this.#copies, this.#stashes, tops);
  }

  /** `mark`: an attribute of the target that goes when all else is durable. */
  async run(mark: string | null, beforeUnmarking?: () => Promise<void>): Promise<void> {
    const { tree, caller } = this.#options;
    const { from, to } = this.#tops;
    this.#walk.begin("counting", null);
    const totalCount = await this.#count(from);
    this.#walk.begin("comparing", this.#tops.isRestore ? totalCount : null);
    await this.#clearing.run();
    this.#walk.begin("copying", totalCount);
    await this.#fillDirectory(from, await tree.existing(to), null, await this.#isBelowDefault(to));
    await this.#clearing.removeUnplaced();
    if (mark === null) return void (await this.#finishDirectory(from, to));
    await this.#walk.settle();
    await this.#copies.copyAttributes(from, to, mark);
    // With the mark, the same command adds the rest when the quota or the bucket allows it.
    if (this.#walk.quotaRefusalCount + this.#walk.unfetchedCount > 0) return;
    await beforeUnmarking?.();
    // The mode may no longer allow it.
    await tree.setXattr(to, mark, null, { ...caller, groups: null });
    await this.#copies.copyFlags(from, to);
  }

  async #isBelowDefault(directory: InodeNumber): Promise<boolean> {
    const { tree } = this.#options;
    let at = await tree.existing(directory);
    while (!isKeptTop(at) && at.ino !== tree.root && at.parent !== at.ino && at.parent !== 0) at = await tree.existing(at.parent);
    return isKeptTop(at);
  }

  #isTarget({ ino }: Inode): boolean {
    return this.#options.source.isLive && ino === this.#tops.to;
  }

  /** A directory knows how many entries it has, so only those with subdirectories are listed. */
  async #count(directory: Inode): Promise<number> {
    const { source, caller } = this.#options;
    if (this.#isTarget(directory) || !(await mayCopy(source, directory, caller))) return 0;
    const isKnown = !hasOrigin(directory);
    // A restore enters an origin only if that has been removed since.
    if (!isKnown && this.#tops.isRestore) return 0;
    let count = isKnown ? directory.entryCount : 0;
    if (isKnown && directory.nlink <= 2) return count;
    const add = async (inode: Inode): Promise<void> => {
      // The copy meets the same error, and reports it.
      const below = await this.#count(inode).catch(() => 0);
      count += below;
    };
    await this.#walk.withBranches(async (branch) => {
      for await (const entries of pagesOf(source, directory, false)) {
        if (!isKnown) count += entries.length;
        for (const { inode } of entries) {
          await this.#walk.step();
          if (inode.kind === "directory") await branch(() => add(inode));
        }
      }
    });
    return count;
  }

  async #fillDirectory(from: Inode, to: Inode, above: Path, isBelowDefault: boolean): Promise<void> {
    const { source, tree } = this.#options;
    if (this.#tops.isRestore && isCached(to) && from.entryCount > 0) {
      return this.#walk.report(above, new CfsError("BUSY", "it is a cache now, which would delete the files of the snapshot"));
    }
    const mayGetLock = isBelowDefault || isKeptTop(to);
    const names = new NameCursor(tree, to);
    await this.#walk.withBranches(async (branch) => {
      for await (const entries of pagesOf(source, from, true)) {
        for (const entry of entries) {
          const { name, inode } = entry;
          await this.#walk.step();
          if (this.#isTarget(inode) || isDraftIn(above?.name, name)) continue;
          if (this.#tops.isRestore && (await hasServiceFolder(tree, { parent: to.ino, name }))) continue;
          const [path, at, there] = [{ above, name }, { parent: to.ino, name, mayGetLock }, await names.find(entry)];
          if (inode.kind === "directory") await branch(() => this.#walk.entry(path, () => this.#directory(inode, at, there, path), inode));
          else await this.#walk.entry(path, () => this.#file(inode, at, there, path), inode);
        }
      }
    });
  }

  async #openParent({ parent }: EntryName): Promise<void> {
    await this.#copies.open(await this.#options.tree.existing(parent));
  }

  async #directory(from: Inode, at: Place, there: Inode | null, path: Path): Promise<void> {
    const { source, tree, caller } = this.#options;
    await mustCopy(source, from, caller);
    if (there !== null && hasOrigin(there)) {
      if (this.#tops.isRestore && (hasOrigin(from) || from.entryCount === 0)) return void this.#walk.result.unchangedCount++;
      throw new CfsError("BUSY", "it shows a bucket now, and so takes no files");
    }
    if (!source.isLive && isUnlisted(from))
      throw new CfsError("IO", "it shows a bucket, and had not been listed when the snapshot was taken");
    // It can be another directory that could not go. A locked file in it must not stop the others.
    const isKept = there?.kind === "directory";
    if (isKept && caller.uid !== 0 && there.uid !== caller.uid)
      throw new CfsError("NOT_PERMITTED", `its copy belongs to user ${there.uid}`);
    let to = isKept ? there : null;
    if (to === null) {
      await this.#openParent(at);
      to = (await this.#moveBack(from.ino, at)) ? await tree.existing(from.ino) : await this.#copies.make(from, at);
      this.#walk.result.madeCount++;
    }
    await this.#fillDirectory(from, to, path, at.mayGetLock);
    this.#stashes.noteCopy(from.ino);
    const isChanged = await this.#finishDirectory(from, to.ino);
    if (isKept) this.#walk.result[isChanged ? "changedCount" : "unchangedCount"]++;
  }

  /** False if nothing was left to change. */
  async #finishDirectory(from: Inode, ino: InodeNumber): Promise<boolean> {
    const to = await this.#options.tree.existing(ino);
    if (isUntouched(from, to) || (await this.#copies.hasAttributesOf(from, to))) return false;
    await this.#copies.open(to);
    await this.#copies.copyAttributes(from, ino);
    await this.#copies.copyFlags(from, ino);
    return true;
  }

  #moveBack(ino: InodeNumber, at: EntryName): Promise<boolean> {
    return this.#stashes.moveBack(ino, at, (inode) => this.#clearing.isOnlyInside(inode));
  }

  /** Anything but a directory. The names of one file take their turns. */
  async #file(from: Inode, at: Place, there: Inode | null, path: Path): Promise<unknown> {
    await mustCopy(this.#options.source, from, this.#options.caller);
    let linked = this.#linked.get(from.ino);
    if (linked === undefined) {
      if (from.nlink <= 1) return this.#firstName(from, at, there);
      if (this.#linked.size >= linkedFilesMax) {
        this.#walk.report(path, new CfsError("TOO_MANY_LINKS", `it is no hard link, because ${linkedFilesMax} other files have links`));
        return this.#firstName(from, at, there);
      }
      this.#linked.set(from.ino, (linked = { copy: Promise.resolve(null), namesLeft: from.nlink }));
    }
    if (--linked.namesLeft === 0) this.#linked.delete(from.ino);
    const before = linked.copy;
    const named = before.then((copy) => (copy === null ? this.#firstName(from, at, there) : this.#furtherName(from, copy, at, there)));
    linked.copy = named.catch(() => before);
    return named;
  }

  async #firstName(from: Inode, at: Place, there: Inode | null): Promise<InodeNumber> {
    const { result } = this.#walk;
    if (there !== null && (this.#tops.isRestore ? isUntouched(from, there) : await this.#copies.isCopyOf(from, there))) {
      result.unchangedCount++;
      return there.ino;
    }
    const isKept = this.#tops.isRestore && there?.ino === from.ino && this.#clearing.isOnlyInside(there);
    const old = isKept ? there : await this.#bringBack(from, at, there);
    if (old !== null) await this.#copies.fill(from, old);
    const ino = old?.ino ?? (await this.#makeFile(from, at));
    await this.#copies.copyFlags(from, ino);
    this.#stashes.noteCopy(from.ino);
    result[isKept ? "changedCount" : "madeCount"]++;
    return ino;
  }

  /** A draft costs one more command. So only a file that may stay incomplete for long gets one. */
  async #makeFile(from: Inode, at: Place): Promise<InodeNumber> {
    const needsDraft = at.mayGetLock || this.#options.tree.hasQuotas || from.sizeBytes > cloneBytesMax || hasOrigin(from);
    if (from.kind === "file" && needsDraft) {
      const name = draftName(this.#tops.isRestore ? "restore" : "clone", `of-${from.ino}`);
      return this.#copies.makeByDraft(from, at, { parent: at.parent, name });
    }
    const to = await this.#copies.make(from, at);
    await this.#copies.fill(from, to);
    return to.ino;
  }

  /** Frees the name, and gives it to the inode of the source. Null if the target lacks that. */
  async #bringBack(from: Inode, at: EntryName, there: Inode | null): Promise<Inode | null> {
    const { tree } = this.#options;
    await this.#free(at, there);
    if (await this.#moveBack(from.ino, at)) return tree.existing(from.ino);
    const elsewhere = this.#clearing.hasLinked(from.ino) ? await tree.inode(from.ino) : null;
    const isLinked = elsewhere !== null && this.#clearing.isOnlyInside(elsewhere) && (await this.#link(from.ino, at));
    return isLinked ? tree.existing(from.ino) : null;
  }

  async #furtherName(from: Inode, copy: InodeNumber, at: Place, there: Inode | null): Promise<InodeNumber> {
    if (there?.ino !== copy) {
      await this.#free(at, there);
      if (!(await this.#moveBack(copy, at)) && !(await this.#link(copy, at))) return this.#firstName(from, at, null);
    }
    this.#walk.result[there?.ino === copy ? "unchangedCount" : "madeCount"]++;
    return copy;
  }

  /** False if the border of a quota or a tenant lies between them. Then the name needs a copy. */
  async #link(ino: InodeNumber, at: EntryName): Promise<boolean> {
    const { tree, caller } = this.#options;
    if ((await tree.borderOf(ino)) !== (await tree.borderOf(at.parent))) return false;
    await this.#copies.unsealed(await tree.existing(ino), () => tree.link(ino, at, caller));
    return true;
  }

  async #free(at: EntryName, there: Inode | null): Promise<void> {
    const { tree, caller } = this.#options;
    await this.#openParent(at);
    if (there !== null) await this.#copies.unsealed(await tree.existing(there.ino), () => tree.unlink(there, at, caller));
  }
}
