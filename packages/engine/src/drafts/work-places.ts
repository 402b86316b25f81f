/**
 * Finds out whether a name lies in work of cfs, through the directories of all shards. It is for
 * one page of a worker: it remembers what it has read.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { isOwnWork, isStash, isVersionRecord, live } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Views } from "../snapshots/views.ts";

export interface WorkPlace {
  /** The owner of the nearest work at or above the name; null if there is none. */
  readonly workOwnerUid: number | null;
  /** It is no work, but cfs still has to move or remove it, which a lock would prevent. */
  readonly mustStayUnlocked: boolean;
}

/** Damage can close a circle of directories. */
const depthMax = 100_000;

export class WorkPlaces {
  readonly #views: Pick<Views, "inode">;
  readonly #directories = new Map<InodeNumber, Inode | null>();

  constructor(views: Pick<Views, "inode">) {
    this.#views = views;
  }

  /** Of an inode of this owner that has, or had, the name in the directory. */
  async of(parent: InodeNumber, name: Name, ownerUid: number): Promise<WorkPlace> {
    let mustStayUnlocked = false;
    let at = { parent, name, ownerUid };
    for (let depth = 0; depth < depthMax; depth++) {
      const directory = await this.#directory(at.parent);
      if (directory === null) break;
      if (isOwnWork(directory, at.name)) return { workOwnerUid: at.ownerUid, mustStayUnlocked };
      mustStayUnlocked ||= isVersionRecord(directory, at.name, name);
      // Only the root, removed directories and those of release 0.1.0 lack a home.
      if (directory.home === undefined) break;
      mustStayUnlocked ||= isStash(directory, directory.home.name);
      at = { ...directory.home, ownerUid: directory.uid };
    }
    return { workOwnerUid: null, mustStayUnlocked };
  }

  async #directory(ino: InodeNumber): Promise<Inode | null> {
    if (!this.#directories.has(ino)) this.#directories.set(ino, await this.#views.inode(live, ino));
    return this.#directories.get(ino) ?? null;
  }
}
