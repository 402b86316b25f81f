/**
 * Resolves paths as a kernel does for a mount (path_resolution(7)). It caches nothing: the vfs
 * does, under its leases. Paths have one character for each byte.
 *
 * Invariant: `end` gives back each lookup. Until then, no inode on the way is reaped.
 */
import { constants } from "node:fs";
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Attributes, Caller, Entry, Vfs } from "@cfs/vfs";
import { hasCode } from "./node-errors.ts";

/** The last name of a path, which need not exist. */
export interface Place {
  readonly parent: InodeNumber;
  /** The path of the parent, without links and dots. */
  readonly way: readonly Name[];
  /** Empty for the root. */
  readonly name: Name;
  readonly hasSlash: boolean;
}

export interface Found extends Place {
  readonly attributes: Attributes;
}

/** A directory that a walk has reached. */
export interface Directory extends Pick<Place, "parent" | "way"> {
  /** Symbolic links on the way there. */
  readonly linkCount: number;
}

const linksMax = 40;
const stickyAndOpen = 0o1002;
export const rootDirectory: Directory = { parent: rootInode, way: [], linkCount: 0 };

export function placeIn(parent: InodeNumber, name: Name): Place {
  return { parent, name, way: [], hasSlash: false };
}

export function isOrdinary({ name }: Place): boolean {
  return name !== "" && name !== "." && name !== "..";
}

export function realNames(place: Place): readonly Name[] {
  return isOrdinary(place) ? [...place.way, place.name] : place.name === ".." ? place.way.slice(0, -1) : place.way;
}

export function mustBeDirectory({ kind }: Attributes): void {
  if (kind !== "directory") throw new CfsError("NOT_DIRECTORY", `the path leads through a ${kind}`);
}

export class PathWalk {
  readonly #vfs: Vfs;
  readonly #caller: Caller;
  readonly #held: InodeNumber[] = [];
  #linkCount = 0;

  constructor(vfs: Vfs, caller: Caller) {
    this.#vfs = vfs;
    this.#caller = caller;
  }

  /** Takes over the lookup that came with the entry. */
  hold({ attributes }: Entry): Attributes {
    this.#held.push(attributes.ino);
    return attributes;
  }

  /** Hands a lookup over to the caller. False for the root, which needs none. */
  keep(ino: InodeNumber): boolean {
    const at = this.#held.lastIndexOf(ino);
    return at >= 0 && this.#held.splice(at, 1).length > 0;
  }

  /** The caller may search the parent of the result. */
  async place(path: string): Promise<Place> {
    this.#linkCount = 0;
    const place = await this.#place(path, rootDirectory);
    if (place.name !== "") await this.#vfs.access(place.parent, constants.X_OK, this.#caller);
    return place;
  }

  async find(path: string, follows: boolean = true): Promise<Found> {
    this.#linkCount = 0;
    return this.#resolve(await this.#place(path, rootDirectory), follows, false);
  }

  /** The rest of `find`, for the last name of a path. */
  findIn({ parent, way, linkCount }: Directory, name: string, follows: boolean): Promise<Found> {
    this.#linkCount = linkCount;
    return this.#resolve({ parent, way, name: name as Name, hasSlash: false }, follows, false);
  }

  /** A step of `find`, for any other name. */
  async enter(from: Directory, name: string): Promise<Directory> {
    if (name === "") return from;
    this.#linkCount = from.linkCount;
    const { parent, way } = await this.#place(`${name}/.`, from);
    return { parent, way, linkCount: this.#linkCount };
  }

  /** Null if the name is missing. It follows no link. */
  async peek(place: Place): Promise<Attributes | null> {
    try {
      return await this.lookup(place);
    } catch (reason) {
      if (hasCode(reason, "NOT_FOUND")) return null;
      throw reason;
    }
  }

  /** `mayLag`: the times and counts of a directory do not matter, so its writers can go on. */
  async lookup({ parent, name }: Place, mayLag: boolean = true): Promise<Attributes> {
    if (name !== "" && name !== ".") return this.hold(await this.#vfs.lookup(parent, name, this.#caller, mayLag ? "path" : undefined));
    if (name === ".") await this.#vfs.access(parent, constants.X_OK, this.#caller);
    return (await this.#vfs.getAttributes(parent, false, () => mayLag)).attributes;
  }

  /** Where the link at `place` points. */
  async follow(place: Place, link: Attributes): Promise<Place> {
    if (++this.#linkCount > linksMax) throw new CfsError("SYMLINK_LOOP", `the path leads through more than ${linksMax} symbolic links`);
    if (link.uid !== this.#caller.uid) {
      // As with fs.protected_symlinks, which distributions turn on.
      const { mode, uid } = (await this.#vfs.getAttributes(place.parent, false, () => true)).attributes;
      if ((mode & stickyAndOpen) === stickyAndOpen && uid !== link.uid)
        throw new CfsError("ACCESS_DENIED", "the link is another user's, and lies in a sticky directory that all may write");
    }
    const next = await this.#place(Buffer.from(await this.#vfs.readSymlink(link.ino)).toString("latin1"), place);
    return place.hasSlash ? { ...next, hasSlash: true } : next;
  }

  end(): void {
    for (const ino of this.#held.splice(0)) this.#vfs.forget(ino, 1);
  }

  async #place(path: string, from: Pick<Place, "parent" | "way">): Promise<Place> {
    let { parent, way } = path.startsWith("/") ? rootDirectory : from;
    const names = path.split("/").filter(Boolean) as Name[];
    const last = names.pop() ?? ("" as Name);
    for (const name of names) {
      const found = await this.#resolve({ parent, way, name, hasSlash: true }, true, true);
      [parent, way] = [found.attributes.ino, realNames(found)];
    }
    return { parent, way, name: last, hasSlash: path.endsWith("/") };
  }

  async #resolve(place: Place, follows: boolean, mayLag: boolean): Promise<Found> {
    const { parent, way, name, hasSlash } = place;
    const attributes = await this.lookup(place, mayLag);
    if (attributes.kind === "symlink" && (follows || hasSlash)) return this.#resolve(await this.follow(place, attributes), true, mayLag);
    if (hasSlash) mustBeDirectory(attributes);
    return { parent, way, name, hasSlash, attributes };
  }
}
