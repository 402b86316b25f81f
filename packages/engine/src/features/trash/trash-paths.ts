/**
 * The paths of live and of removed directories, for one page of one caller.
 *
 * Invariant: a path has no name from a directory that the caller may not enter.
 */
import { discardsInode, rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { Caller } from "@cfs/namespace";
import type { Views } from "../../shards/views/views.ts";
import { nameOfDirectory } from "../../shards/walk/upwards.ts";
import type { TrashShards } from "./trash-shards.ts";

export interface TrashPathsParts {
  readonly all: Pick<TrashShards, "directory">;
  readonly views: Pick<Views, "nameInHome" | "list">;
}

export interface Place {
  /** As bytes; empty for the root. */
  readonly path: string;
  readonly isLive: boolean;
  /** What came back to this place would be deleted for good. */
  readonly isDiscarded: boolean;
}

/** It bounds a reply, and ends a circle of directories. */
const pathBytesMax = 4_095;

export class TrashPaths {
  readonly #parts: TrashPathsParts;
  readonly #caller: Caller;
  readonly #known = new Map<InodeNumber, Place | null>();

  constructor(parts: TrashPathsParts, caller: Caller) {
    this.#parts = parts;
    this.#caller = caller;
  }

  /** Null if a directory on the way is gone or closed, or the path is too long. */
  async of(directory: InodeNumber, depth = 0): Promise<Place | null> {
    if (2 * depth > pathBytesMax) return null;
    if (!this.#known.has(directory)) this.#known.set(directory, await this.#find(directory, depth));
    return this.#known.get(directory) ?? null;
  }

  async #find(ino: InodeNumber, depth: number): Promise<Place | null> {
    const facts = await this.#parts.all.directory(ino, this.#caller);
    if (facts?.mayEnter !== true || facts.parent === 0) return null;
    if (ino === rootInode) return { path: "", isLive: true, isDiscarded: false };
    const above = await this.of(facts.parent, depth + 1);
    if (above === null) return null;
    const name = facts.isLive ? await nameOfDirectory(this.#parts.views, live, { ...facts, ino }) : facts.lastName;
    return name === null || above.path.length + name.length >= pathBytesMax
      ? null
      : { path: `${above.path}/${name}`, isLive: facts.isLive, isDiscarded: above.isDiscarded || ino === discardsInode };
  }
}
