/**
 * The tree below one directory, at a cut or live: finds the paths of inodes, and walks. A path is
 * bytes, and leads from that directory, whose own path is empty. Any other begins with a slash.
 */
import { CfsError, discardsInode, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Inode, NamedDirent } from "@cfs/namespace";
import { namePages } from "../walk/pages.ts";
import { nameOfDirectory } from "../walk/upwards.ts";
import type { Views } from "./views.ts";

export type ViewReader = Pick<Views, "inode" | "dirent" | "list" | "nameInHome">;

/** A name in a directory. */
export interface Link {
  readonly parent: InodeNumber;
  readonly name: Name;
  readonly path: string;
}

export interface WalkPage {
  readonly entries: readonly (NamedDirent & Link)[];
  /** The reader adds those of the directories that the walk shall enter. */
  readonly enter: Pick<NamedDirent & Link, "ino" | "path">[];
}

const directoriesMax = 4_096;
const pathBytesMax = 65_536;
/** Damage can close a circle of directories. */
const depthMax = 100_000;

export function pathBelow(directory: string, name: Name): string {
  if (directory.length + name.length < pathBytesMax) return `${directory}/${name}`;
  throw new CfsError("NAME_TOO_LONG", `a path in the tree has more than ${pathBytesMax} bytes`);
}

export class ViewTree {
  readonly cut: number;
  /** Null: the tree is empty. */
  readonly root: InodeNumber | null;
  readonly #views: ViewReader;
  readonly #paths = new Map<InodeNumber, string | null>();

  constructor(views: ViewReader, cut: number, root: InodeNumber | null) {
    this.#views = views;
    this.cut = cut;
    this.root = root;
  }

  /** Null if the directory is not in this tree. A discarded one is in none. */
  async pathOfDirectory(directory: InodeNumber): Promise<string | null> {
    const below: Inode[] = [];
    let path: string | null = null;
    for (let at = directory; below.length < depthMax;) {
      const known = at === this.root ? "" : this.#paths.get(at);
      const inode = known !== undefined || at === rootInode || at === discardsInode ? null : await this.#views.inode(this.cut, at);
      path = known ?? null;
      if (inode === null || inode.nlink === 0 || inode.parent === 0) break;
      below.push(inode);
      at = inode.parent;
    }
    for (const inode of below.reverse()) {
      const name: Name | null = path === null ? null : await nameOfDirectory(this.#views, this.cut, inode);
      path = path === null || name === null ? null : pathBelow(path, name);
      if (this.#paths.size >= directoriesMax) this.#paths.clear();
      this.#paths.set(inode.ino, path);
    }
    return path;
  }

  /** The name that the inode has in its home. "unknown": only a walk can find its names. */
  async homeOf(inode: Inode): Promise<Link | "outside" | "unknown"> {
    if (inode.nlink === 0 || inode.ino === this.root) return "outside";
    if (inode.parent !== 0) {
      const path = await this.pathOfDirectory(inode.ino);
      return path === null ? "outside" : { parent: inode.parent, name: path.slice(path.lastIndexOf("/") + 1) as Name, path };
    }
    const name = await this.#views.nameInHome(this.cut, inode);
    if (name === null || inode.home === undefined) return "unknown";
    const { parent } = inode.home;
    const directory = await this.pathOfDirectory(parent);
    return directory === null ? "outside" : { parent, name, path: pathBelow(directory, name) };
  }

  /** As `homeOf`, but a file with several names is "unknown". */
  async onlyLinkOf(ino: InodeNumber): ReturnType<ViewTree["homeOf"]> {
    const inode = await this.#views.inode(this.cut, ino);
    if (inode === null) return "outside";
    return inode.kind !== "directory" && inode.nlink > 1 ? "unknown" : this.homeOf(inode);
  }

  async *walk(ino: InodeNumber, path: string): AsyncGenerator<WalkPage, void, void> {
    for await (const { items, directory, enter } of namePages(this.#views, this.cut, { ino, path }))
      yield { entries: items.map((entry) => ({ ...entry, parent: directory.ino, path: pathBelow(directory.path, entry.name) })), enter };
  }
}
