/**
 * A directory of the target that the process of its cfs mount has listed. One call lists thousands
 * of entries, and a directory without changes is never opened.
 *
 * Invariants: each change goes through the `LocalFolder`, and so does each look after a change. A
 * listing serves one visit, and only for `lifeMs` after it has come.
 */
import { CfsError } from "@cfs/core";
import type { TreeListing, TreeRow } from "@cfs/core";
import { isDirectory, noXattrs } from "../folder.ts";
import type { Content, Difference, Entry, Folder, Piece, WholeFile } from "../folder.ts";
import { changedMeanwhile } from "../pieces.ts";
import { differenceOf } from "./attributes.ts";
import { isOldDraft } from "./drafts.ts";
import type { LocalFolder, MountedDirectory } from "./local-folder.ts";

export interface Lister {
  /** Some of these subdirectories; without names, the directory itself. It does not reject. */
  readonly list: (directory: MountedDirectory, names: readonly string[]) => Promise<readonly TreeListing[]>;
  readonly nowMs: () => number;
}

interface Mount extends Lister {
  readonly device: number;
}

interface Listed {
  readonly listing: TreeListing;
  readonly untilMs: number;
}

export const lifeMs = 5_000;
/** JSON may need six bytes for each, and a call has 64 KiB. */
const namesBytesMax = 4_096;

/** The folder itself if the mount does not list it. */
export async function listedTop(mount: Mount, folder: LocalFolder, inode: number): Promise<Folder> {
  const [listing] = await mount.list({ path: "", inode }, []);
  return listing === undefined
    ? folder
    : new ListedFolder(mount, "", { listing, untilMs: mount.nowMs() + lifeMs }, Promise.resolve(folder));
}

class ListedFolder implements Folder {
  readonly path: string;
  readonly #mount: Mount;
  readonly #inode: number;
  readonly #rows: Map<string, TreeRow> = new Map();
  /** The subdirectories that were not entered yet, each with its listing if that has come. */
  readonly #ahead: Map<string, Listed | null> = new Map();
  #local: Promise<LocalFolder> | (() => Promise<LocalFolder>);
  #untilMs: number;
  #call: Promise<void> | null = null;

  constructor(mount: Mount, path: string, { listing, untilMs }: Listed, local: Promise<LocalFolder> | (() => Promise<LocalFolder>)) {
    this.path = path;
    this.#mount = mount;
    this.#inode = listing.inode;
    this.#local = local;
    this.#untilMs = untilMs;
    for (const row of listing.rows) {
      this.#rows.set(row[0], row);
      if (row.length !== 1 && row[0] !== "." && isDirectory({ mode: row[1] })) this.#ahead.set(row[0], null);
    }
    for (const below of listing.below) this.#ahead.set(below.name, { listing: below, untilMs });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (typeof this.#local === "function") return;
    // Whoever wanted it open has got the error.
    const local = await this.#local.catch(() => null);
    await local?.[Symbol.asyncDispose]();
  }

  async names(): Promise<string[]> {
    const names = [...this.#rows.keys()].filter((name) => name !== ".");
    // The local folder must see old drafts, to go on with them.
    if (this.#mount.nowMs() < this.#untilMs && !names.some(isOldDraft)) return names;
    return (await this.#changing()).names();
  }

  async describe(names: readonly string[]): Promise<(Entry | CfsError | null)[]> {
    const isFresh = this.#mount.nowMs() < this.#untilMs;
    const entries = names.map((name) => (isFresh ? this.#entryOf(name) : null));
    if (!entries.includes(null)) return entries;
    const others = await (await this.#opened()).describe(names.filter((_, index) => entries[index] === null));
    return entries.map((entry) => entry ?? others.shift() ?? null);
  }

  #entryOf(name: string): Entry | null {
    const row = this.#rows.get(name);
    if (row === undefined || row.length === 1) return null;
    return {
      name,
      mode: row[1],
      uid: row[2],
      gid: row[3],
      mtimeSec: row[4],
      mtimeNsec: row[5],
      sizeBytes: row[6],
      rdev: 0,
      target: row[8],
      xattrs: noXattrs,
      linkId: row[7] === 0 ? "" : `${this.#mount.device}:${row[7]}`,
      version: "",
      isBare: false,
    };
  }

  async enter(name: string): Promise<Folder> {
    const open = async (): Promise<LocalFolder> => (await this.#opened()).enter(name);
    if (!this.#rows.has(name)) return open();
    while (!this.#hasListingOf(name) && this.#call !== null) await this.#call;
    if (!this.#hasListingOf(name)) {
      this.#call = this.#listFrom(name).finally(() => (this.#call = null));
      await this.#call;
    }
    const listed = this.#ahead.get(name);
    this.#ahead.delete(name);
    return listed ? new ListedFolder(this.#mount, `${this.path}${name}/`, listed, open) : open();
  }

  #hasListingOf(name: string): boolean {
    return this.#mount.nowMs() < (this.#ahead.get(name)?.untilMs ?? -Infinity);
  }

  /** Asks also for the directories behind `first`, in the order of the walk. */
  async #listFrom(first: string): Promise<void> {
    const names = [first];
    let namesBytes = first.length;
    this.#ahead.set(first, null);
    for (const name of this.#ahead.keys()) {
      if (name <= first || this.#hasListingOf(name)) continue;
      namesBytes += name.length + 1;
      if (namesBytes > namesBytesMax) break;
      names.push(name);
    }
    const listings = await this.#mount.list({ path: this.path, inode: this.#inode }, names);
    const untilMs = this.#mount.nowMs() + lifeMs;
    for (const listing of listings) if (this.#ahead.has(listing.name)) this.#ahead.set(listing.name, { listing, untilMs });
  }

  /** A row has no version. */
  async *read({ name }: Entry, fromBytes: number): AsyncGenerator<Piece> {
    const local = await this.#opened();
    const [file] = await local.describe([name]);
    if (!file || file instanceof CfsError) throw file ?? changedMeanwhile();
    yield* local.read(file, fromBytes);
  }

  difference(from: Entry, there: Entry): Difference {
    return differenceOf(from, there);
  }

  async makeDirectory(from: Entry): Promise<void> {
    return (await this.#changing()).makeDirectory(from);
  }

  async put(from: Entry, content: Content, isReplacing: boolean): Promise<void> {
    return (await this.#changing()).put(from, content, isReplacing);
  }

  async addWhole(files: readonly WholeFile[]): Promise<boolean[]> {
    return (await this.#changing()).addWhole?.(files) ?? [];
  }

  async link(path: string, from: Entry): Promise<void> {
    return (await this.#changing()).link(path, from);
  }

  async setAttributes(from: Entry, there: Entry): Promise<void> {
    return (await this.#changing()).setAttributes(from, there);
  }

  async remove(there: Entry): Promise<void> {
    return (await this.#changing()).remove(there);
  }

  #changing(): Promise<LocalFolder> {
    this.#untilMs = -Infinity;
    return this.#opened();
  }

  #opened(): Promise<LocalFolder> {
    if (typeof this.#local === "function") this.#local = this.#local();
    return this.#local;
  }
}
