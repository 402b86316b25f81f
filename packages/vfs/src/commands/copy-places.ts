/**
 * Puts a copy into the shard of its source, because only files of one shard can share data. So
 * `cp -a` shares a tree although that is spread by its amount (shard-fills.ts).
 *
 * `cp` opens its source before it creates a file, which shows the shard. But such a create can be a
 * transaction. So after the first clone, new directories follow those of the same name.
 */
import { RecentMap, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { shardOf, staysWithParent } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { PartialState } from "../cache/partial-state.ts";
import type { Remote } from "../ports/remote.ts";

/** A smaller file counts as a source only for a file of its own name. */
export const largeBytes: number = 1 << 20;
const directoriesMax = 1_024;
/** Of a walk up the cached directories. */
const depthMax = 256;

export class CopyPlaces {
  readonly #state: Pick<PartialState, "peekInode" | "directory">;
  readonly #remote: Pick<Remote, "placement" | "dark">;
  /** The last file with extents that was opened to read, until its close or the next create. */
  #source: { readonly handle: number; readonly inode: Inode; readonly pid: number | undefined } | null = null;
  /** Its last file has left its directory for a source, and it has not cloned anything since. */
  #unproven: { readonly pid: number | undefined } | null = null;
  /** For a directory that gets a copy: the directory of the original. */
  readonly #originals: RecentMap<InodeNumber, InodeNumber> = new RecentMap(directoriesMax);

  constructor(state: Pick<PartialState, "peekInode" | "directory">, remote: Pick<Remote, "placement" | "dark">) {
    this.#state = state;
    this.#remote = remote;
  }

  openedToRead(handle: number, inode: Inode, pid: number | undefined): void {
    if (inode.hasExtents) this.#source = { handle, inode, pid };
  }

  closed(handle: number): void {
    if (this.#source?.handle === handle) this.#source = null;
  }

  /** An inode in the shard for a new file. Undefined: it is no copy, or one of another tree. */
  besideFile(directory: InodeNumber, name: Name, pid: number | undefined): InodeNumber | undefined {
    if (this.#source === null || this.#source.pid !== pid) return undefined;
    const { ino, sizeBytes } = this.#source.inode;
    const home = this.#state.peekInode(ino)?.parent ?? 0;
    if (sizeBytes < largeBytes && this.#named(home, name) !== ino) return undefined;
    if (this.#areTogether(ino, directory)) return ino;
    if (home === 0 || (sizeBytes < largeBytes && this.#unproven !== null && this.#unproven.pid === pid)) return undefined;
    const isRelated = this.#areTogether(home, directory) || this.#areTogether(this.#topOf(home), this.#topOf(directory));
    return isRelated ? this.#unlessDark(ino) : undefined;
  }

  /** The process has created a file. */
  created(ino: InodeNumber, directory: InodeNumber, pid: number | undefined): void {
    if (this.#source !== null && !this.#areTogether(ino, directory)) this.#unproven = { pid };
    this.#source = null;
  }

  cloned(source: InodeNumber, target: InodeNumber): void {
    this.#unproven = null;
    let [from, to] = [this.#state.peekInode(source)?.parent ?? 0, this.#state.peekInode(target)?.parent ?? 0];
    for (let depth = 0; depth < depthMax && from !== to && from !== 0 && to !== 0 && this.#originals.get(to) !== from; depth++) {
      this.#originals.set(to, from);
      [from, to] = [this.#above(from), this.#above(to)];
    }
  }

  /** The directory of which a new one is a copy. */
  originalOf(parent: InodeNumber, name: Name): InodeNumber | undefined {
    const ino = this.#named(this.#originals.get(parent) ?? 0, name);
    return ino === 0 || staysWithParent(name) ? undefined : this.#unlessDark(ino);
  }

  copiedDirectory(ino: InodeNumber, original: InodeNumber): void {
    this.#originals.set(ino, original);
  }

  #named(directory: InodeNumber | 0, name: Name): InodeNumber | 0 {
    return directory === 0 ? 0 : (this.#state.directory(directory)?.find(name)?.ino ?? 0);
  }

  /** 0 for the root, and if the cache does not know it. */
  #above(directory: InodeNumber): InodeNumber | 0 {
    const parent = this.#state.peekInode(directory)?.inode?.parent ?? 0;
    return parent === rootInode ? 0 : parent;
  }

  /** The last directory on the path that its depth alone has placed. */
  #topOf(directory: InodeNumber): InodeNumber {
    let at = directory;
    for (let depth = 0, above = this.#above(at); depth < depthMax && above !== 0 && this.#above(above) !== 0; depth++)
      [at, above] = [above, this.#above(above)];
    return at;
  }

  #areTogether(one: InodeNumber, other: InodeNumber): boolean {
    const { shardCount } = this.#remote.placement;
    return shardOf(one, shardCount) === shardOf(other, shardCount);
  }

  #unlessDark(ino: InodeNumber): InodeNumber | undefined {
    return this.#remote.dark?.has(shardOf(ino, this.#remote.placement.shardCount)) === true ? undefined : ino;
  }
}
