/**
 * Finds out whether a name lies in work of cfs, through the directories of all shards. It is for
 * one page of a worker: it remembers what it has read.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { isOwnWork, isStash, isVersionRecord, live } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Views } from "../../shards/views/views.ts";

export interface WorkPlace {
  /** The owner of the nearest work at or above the name; null if there is none. */
  readonly workOwnerUid: number | null;
  /** It is no work, but cfs still has to move or remove it, which a lock would prevent. */
  readonly mustStayUnlocked: boolean;
}

/** The name under which the trash has a removed directory. */
export type LastNameOf = (directory: InodeNumber) => Promise<Name | null>;

/** Damage can close a circle of directories. */
const depthMax = 100_000;

export class WorkPlaces {
  readonly #views: Pick<Views, "inode">;
  readonly #lastNameOf: LastNameOf | undefined;
  readonly #directories = new Map<InodeNumber, Inode | null>();

  /** Without `lastNameOf`, a search ends at a removed directory. */
  constructor(views: Pick<Views, "inode">, lastNameOf?: LastNameOf) {
    this.#views = views;
    this.#lastNameOf = lastNameOf;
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
      // The root and the directories of release 0.1.0 lack a home, and so may removed ones.
      if (directory.home === undefined) break;
      mustStayUnlocked ||= isStash(directory, directory.home.name);
      at = { ...directory.home, ownerUid: directory.uid };
    }
    return { workOwnerUid: null, mustStayUnlocked };
  }

  async #directory(ino: InodeNumber): Promise<Inode | null> {
    if (!this.#directories.has(ino)) this.#directories.set(ino, await this.#read(ino));
    return this.#directories.get(ino) ?? null;
  }

  /** `rm -r` removes the directories above an entry before the trash has judged that entry. */
  async #read(ino: InodeNumber): Promise<Inode | null> {
    const inode = await this.#views.inode(live, ino);
    if (inode === null || inode.nlink > 0 || inode.parent === 0) return inode;
    const name = (await this.#lastNameOf?.(ino)) ?? null;
    return name === null ? inode : { ...inode, home: { parent: inode.parent, name } };
  }
}
