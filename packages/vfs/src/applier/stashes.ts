/**
 * Where a restore parks what was moved, until its place is free. So it keeps its inode.
 *
 * A **stash** is a directory at the top of the target, with each entry under its inode number. No
 * rename crosses the border of a quota or a tenant, so the top of each such tree gets its own. To a
 * later run, a stash that a killed run has left is an ordinary directory with moved entries.
 * Invariant: nothing is removed in a stash. What finds no place goes back to where it came from, so
 * the trash and the report have its real name.
 */
import { CfsError, isDraftName } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { stashName } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { InodeCopies } from "./inode-copies.ts";
import type { EntryName } from "./live-tree.ts";
import type { ApplyOptions, Path, Walk } from "./walk.ts";

export interface Stash extends EntryName {
  readonly ino: InodeNumber;
}

/** An inode in a stash, or one that has come back from there. */
export interface Parked {
  readonly ino: InodeNumber;
  /** Its place before and after the stash. */
  readonly at: EntryName;
  readonly path: Path;
  readonly stash: Stash;
  /** A copy has taken its place in the target. */
  isCopied: boolean;
}

/** In about 300 bytes each. What is moved beyond that gets a copy. */
const parkedMax = 1_000_000;
/** Leaves room for a dot and an inode number. */
const stemBytesMax = 230;

function placeIn(stash: Stash, ino: InodeNumber): EntryName {
  return { parent: stash.ino, name: `${ino}` as Name };
}

export class Stashes {
  readonly #walk: Walk;
  readonly #options: ApplyOptions;
  readonly #copies: InodeCopies;
  readonly #from: Inode;
  readonly #to: InodeNumber;
  /** By the directory that they lie in. Null: that can have none. */
  readonly #stashes: Map<InodeNumber, Promise<Stash | null>> = new Map();
  readonly #parked: Map<InodeNumber, Parked> = new Map();

  constructor(walk: Walk, copies: InodeCopies, from: Inode, to: InodeNumber) {
    this.#walk = walk;
    this.#options = walk.options;
    this.#copies = copies;
    this.#from = from;
    this.#to = to;
  }

  async isStash(parent: InodeNumber, ino: InodeNumber): Promise<boolean> {
    return this.#stashes.has(parent) && (await this.#stashes.get(parent))?.ino === ino;
  }

  /** The directory is about to be removed, so it must stay empty. */
  async forbidIn(directory: InodeNumber): Promise<void> {
    if ((await this.#placeFor(directory)) === directory) this.#stashes.set(directory, Promise.resolve(null));
  }

  async #placeFor(directory: InodeNumber): Promise<InodeNumber> {
    const { tree } = this.#options;
    const border = await tree.borderOf(directory);
    return border === 0 || border === (await tree.borderOf(this.#to)) ? this.#to : border;
  }

  /** For the entries of the directory. Null if there is no room: then they go, and get copies. */
  async stashFor(directory: InodeNumber): Promise<Stash | null> {
    if (this.#parked.size >= parkedMax) return null;
    const parent = await this.#placeFor(directory);
    const stash = this.#stashes.get(parent) ?? this.#make(parent).catch(unlessFull);
    this.#stashes.set(parent, stash);
    return stash;
  }

  async #make(parent: InodeNumber): Promise<Stash> {
    const { tree, source, caller } = this.#options;
    const from = parent === this.#to ? this.#from : await source.inode(parent);
    await this.#copies.open(await tree.existing(parent));
    for (let count = 1; ; count++) {
      const name = stashName(count);
      if ((await tree.child(parent, name)) !== null || (from !== null && (await source.child(from.ino, name)) !== null)) continue;
      const node = { kind: "directory", mode: 0o700, umask: 0, rdev: 0, target: null, beside: parent } as const;
      return { ino: (await tree.make({ parent, name }, node, caller)).ino, parent, name };
    }
  }

  has(ino: InodeNumber): boolean {
    return this.#parked.has(ino);
  }

  /** The inode is not sealed, and not parked yet. */
  async park(ino: InodeNumber, at: EntryName, path: Path, stash: Stash): Promise<void> {
    await this.#options.tree.rename(ino, at, placeIn(stash, ino), this.#options.caller);
    this.#parked.set(ino, { ino, at, path, stash, isCopied: false });
  }

  /** False if it is not parked, `mayMove` refuses it, or a border lies between. */
  async moveBack(ino: InodeNumber, at: EntryName, mayMove: (inode: Inode) => boolean): Promise<boolean> {
    const { tree, caller } = this.#options;
    const parked = this.#parked.get(ino);
    if (parked === undefined || parked.stash.parent !== (await this.#placeFor(at.parent))) return false;
    const waiting = placeIn(parked.stash, ino);
    const inode = await tree.child(waiting.parent, waiting.name);
    if (inode === null || !mayMove(inode)) return false;
    await this.#copies.unsealed(inode, () => tree.rename(ino, waiting, at, caller));
    this.#parked.delete(ino);
    return true;
  }

  noteCopy(ino: InodeNumber): void {
    const parked = this.#parked.get(ino);
    if (parked !== undefined) parked.isCopied = true;
  }

  /** Removes all stashes. Returns what was still in them, with the place that it has now. */
  async dissolve(): Promise<Parked[]> {
    const { tree, caller } = this.#options;
    const returned: Parked[] = [];
    for (const parked of this.#parked.values()) {
      await this.#walk.step(0);
      await this.#walk.entry(parked.path, async () => returned.push(await this.#giveBack(parked)));
    }
    for (const stash of await Promise.all(this.#stashes.values())) {
      if (stash === null) continue;
      const remove = async (): Promise<void> => tree.unlink(await tree.existing(stash.ino), stash, caller);
      await this.#walk.entry({ above: null, name: stash.name }, () => this.#copies.unnoticed(stash.parent, remove));
    }
    this.#parked.clear();
    this.#stashes.clear();
    return returned;
  }

  /** Its directory may be gone by now, or its name be taken. */
  async #giveBack(parked: Parked): Promise<Parked> {
    const { tree, caller } = this.#options;
    const { ino, at, stash } = parked;
    const hasDirectory = ((await tree.inode(at.parent))?.nlink ?? 0) > 0;
    const parent = hasDirectory ? at.parent : stash.parent;
    const isFree = !isDraftName(at.name) && (await tree.child(parent, at.name)) === null;
    const name = isFree ? at.name : (`${at.name.slice(0, stemBytesMax)}.${ino}` as Name);
    const move = (): Promise<void> => tree.rename(ino, placeIn(stash, ino), { parent, name }, caller);
    const inode = await tree.existing(ino);
    await this.#copies.unnoticed(parent, () => this.#copies.unsealed(inode, move));
    return { ...parked, at: { parent, name }, path: { above: hasDirectory ? (parked.path?.above ?? null) : null, name } };
  }
}

function unlessFull(reason: unknown): null {
  if (reason instanceof CfsError && reason.code === "QUOTA") return null;
  throw reason;
}
