/**
 * Finds the path of an inode for a report, on all nodes of an epoch. It takes no lease and no
 * snapshot, so a path can lack what a mount has not sent yet.
 *
 * Most inodes know one of their names, which needs only to be confirmed. Others are searched for. A
 * file has the slot of the directory in which it was created, so that is where the search begins.
 * Invariant: a search reads about `budget.entries` directory entries at most.
 */
import { rootInode, shardKeyOf } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { accessAclName, directoriesOf, nameIn, rootFilesSlot } from "@cfs/namespace";
import type { FoundLink, Inode, KvState, SearchBudget } from "@cfs/namespace";
import { shownName } from "./paths.ts";
import type { Shards } from "../shards.ts";
import type { CallsOf } from "../team.ts";

export interface FoundPath {
  /** From the root of the file system. Control characters and invalid UTF-8 are escaped. */
  readonly path: string;
  /** Every user may list all directories above it. */
  readonly isPublic: boolean;
}

/** Where a search has ended; `parent` is 0 if it has found nothing. */
interface Link {
  readonly parent: InodeNumber | 0;
  readonly name: string;
  readonly entriesLeft: number;
}

interface Facts extends Pick<Inode, "home"> {
  /** 0 unless it is a directory. */
  readonly parent: InodeNumber | 0;
  readonly isPublic: boolean;
}

interface PathCalls {
  /** Null for an inode that has no name. */
  pathFacts(ino: InodeNumber): Facts | null;
  pathLeadsTo(parent: InodeNumber, name: Name): number;
  /** "slot": in the directories of its slot. "all": in all shards of the node. */
  pathLink(ino: InodeNumber, where: InodeNumber | "slot" | "all", entries: number): Promise<Link>;
  pathOfSlot(slot: number, entries: number): Promise<Link>;
}

/** Directory entries that a search should read for one path. */
export const pathEntriesMax = 200_000;
/** Deeper than any path can be. */
const depthMax = 2_048;
/** A step towards the root costs as much as so many entries. */
const stepEntries = 20;

export class PathSearch {
  readonly #shards: Shards;
  readonly #callsOf: CallsOf<PathCalls>;

  constructor(shards: Shards) {
    this.#shards = shards;
    const calls: PathCalls = {
      pathFacts: (ino) => this.#facts(ino),
      pathLeadsTo: (parent, name) => this.#stateOf(parent).dirent(parent, name)?.ino ?? 0,
      pathLink: (ino, where, entries) => this.#link(ino, where, { entries }),
      pathOfSlot: (slot, entries) => this.#directoryOf(slot, { entries }),
    };
    // A node of an older release never answers them.
    this.#callsOf = shards.offer(calls, ["pathFacts", "pathLeadsTo", "pathLink", "pathOfSlot"]);
  }

  /** Null if the inode has no name, or the budget is spent. */
  async ofInode(ino: InodeNumber, budget: SearchBudget): Promise<FoundPath | null> {
    const names: string[] = [];
    let isPublic = true;
    for (let at = ino; names.length < depthMax && budget.entries > 0; budget.entries -= stepEntries) {
      const facts = await this.#callsOf.ofInode(at).pathFacts(at);
      if (facts === null) return null;
      isPublic &&= at === ino || facts.isPublic;
      if (at === rootInode) return { path: `/${names.join("/")}`, isPublic };
      const { home } = facts;
      const isHome = home !== undefined && (await this.#callsOf.ofInode(home.parent).pathLeadsTo(home.parent, home.name)) === at;
      const { parent, name } = isHome ? home : await this.#findLink(at, facts.parent, budget);
      if (parent === 0) return null;
      names.unshift(shownName(name));
      at = parent;
    }
    return null;
  }

  /** A directory of the slot. Most slots have only one. */
  async ofSlot(slot: number, budget: SearchBudget): Promise<FoundPath | null> {
    if (slot === shardKeyOf(rootInode)) return this.ofInode(rootInode, budget);
    const { parent, entriesLeft } = await this.#callsOf.ofInode(slot as InodeNumber).pathOfSlot(slot, budget.entries);
    budget.entries = entriesLeft;
    if (parent !== 0) return this.ofInode(parent, budget);
    return slot === rootFilesSlot ? this.ofInode(rootInode, budget) : null;
  }

  /** One of the names of the inode. `directory` is 0 if it is not known. */
  async linkOf(ino: InodeNumber, directory: InodeNumber | 0, budget: SearchBudget): Promise<FoundLink | null> {
    const { parent, name } = await this.#findLink(ino, directory, budget);
    return parent === 0 ? null : { parent, name: name as Name };
  }

  async #findLink(ino: InodeNumber, parent: InodeNumber | 0, budget: SearchBudget): Promise<Link> {
    let link = await this.#callsOf.ofInode(parent === 0 ? ino : parent).pathLink(ino, parent === 0 ? "slot" : parent, budget.entries);
    // A file that was moved can be anywhere.
    for (const node of parent === 0 ? this.#shards.team.present : [])
      if (link.parent === 0 && link.entriesLeft > 0) link = await this.#callsOf(node).pathLink(ino, "all", link.entriesLeft);
    budget.entries = link.entriesLeft;
    return link;
  }

  #stateOf(key: number): KvState {
    return this.#shards.ofInode(key as InodeNumber).state;
  }

  #facts(ino: InodeNumber): Facts | null {
    const inode = this.#stateOf(ino).inode(ino);
    if (inode === null || inode.nlink === 0) return null;
    const isPublic = (inode.mode & 0o555) === 0o555 && !inode.xattrNames.includes(accessAclName);
    return { parent: inode.parent, isPublic, ...(inode.home !== undefined && { home: inode.home }) };
  }

  async #link(ino: InodeNumber, where: InodeNumber | "slot" | "all", budget: SearchBudget): Promise<Link> {
    const states = where === "all" ? this.#shards.list.map(({ state }) => state) : [this.#stateOf(where === "slot" ? ino : where)];
    for (const state of states) {
      const parents = typeof where === "number" ? [where] : directoriesOf(state, where === "all" ? null : shardKeyOf(ino), budget);
      for await (const parent of parents) {
        const name = await nameIn(state, parent, ino, budget);
        if (name !== null) return { parent, name, entriesLeft: budget.entries };
      }
    }
    return { parent: 0, name: "", entriesLeft: budget.entries };
  }

  async #directoryOf(slot: number, budget: SearchBudget): Promise<Link> {
    const first = await directoriesOf(this.#stateOf(slot), slot, budget).next();
    return { parent: first.done === true ? 0 : first.value, name: "", entriesLeft: budget.entries };
  }
}
