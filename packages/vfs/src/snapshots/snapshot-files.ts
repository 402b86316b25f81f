/**
 * The files below `.snapshots`, for all front ends. It holds no references and no open files.
 *
 * Invariant: a directory has one parent. `a/.snapshots/s/b` and `a/b/.snapshots/s` show the same
 * records at two places, because kernels do not allow a directory two names.
 */
import { RecentMap, shownInode } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import { accessAclName, firstNameCookie, live, mayAccess, mayExecute, mayWrite, nameBytesMax, seekData, seekHole } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { emptyResult, memoryResult } from "../cache/read-results.ts";
import { attributesOf } from "../kernel/attributes.ts";
import { andThen } from "../ports/and-then.ts";
import type { ContentCache, StoredFile } from "../ports/content-cache.ts";
import { quickError } from "../ports/quick-error.ts";
import type { DataReader, FileVersion } from "../ports/remote.ts";
import type { Attributes, Awaitable, Caller, FileKind, ReadResult, Vfs, VfsWait } from "../ports/vfs.ts";
import { HeldViews } from "./held-views.ts";
import { namedByTime } from "./names-by-time.ts";
import type { TimedCut } from "./names-by-time.ts";
import { SnapshotLists } from "./snapshot-lists.ts";
import { SnapshotRecords } from "./snapshot-records.ts";
import type { NamedCut, SnapshotRemote } from "./snapshot-remote.ts";

export const snapshotsName = ".snapshots" as Name;

export interface SnapshotPlace {
  /** `live` for the folder `.snapshots` of the directory `ino`. */
  readonly cut: number;
  readonly ino: InodeNumber;
  /**
   * For a directory: the live one whose `.snapshots` leads to it, negated if the way leads through
   * `.by-time`. 0 for other kinds.
   */
  readonly top: InodeNumber | 0;
}

export interface SnapshotFile {
  readonly place: SnapshotPlace;
  readonly attributes: Attributes;
}

export interface SnapshotListed {
  readonly name: Name;
  readonly kind: FileKind;
  readonly cookie: number;
  /** See `shownNumberOf`. */
  readonly shownIno: bigint;
  /** Null if it needs a lookup. */
  readonly file: SnapshotFile | null;
}

/** The count of a live inode has 37 bits. The others tell 134 million cuts in a row apart. */
export function shownNumberOf({ cut, ino }: Pick<SnapshotPlace, "cut" | "ino">): bigint {
  const tag = cut === live ? 1 : 2 + ((cut - 1) % (2 ** 27 - 2));
  return (BigInt(tag) << 37n) | BigInt(shownInode(ino));
}

export interface SnapshotOptions {
  readonly cache?: ContentCache | undefined;
  /** Default: the serving node reads all data. */
  readonly reader?: DataReader | undefined;
  /** Memory for directories, on top of the default. */
  readonly extraBytes?: number | undefined;
}

interface Memory {
  readonly welcomeCount: number | undefined;
  readonly lists: SnapshotLists;
  readonly records: SnapshotRecords;
  /** Of the files that were read last. The reader knows its plans and streams by them. */
  readonly versions: RecentMap<string, FileVersion>;
}

export class SnapshotFiles {
  readonly #views: HeldViews;
  readonly #remote: SnapshotRemote;
  readonly #newMemory: () => Memory;
  #memory: Memory;
  readonly #cache: ContentCache | undefined;
  readonly #reader: DataReader | undefined;

  constructor(remote: SnapshotRemote, clock: Clock, liveVfs: Pick<Vfs, "whenDurable">, options: SnapshotOptions = {}) {
    this.#views = new HeldViews(remote, clock);
    this.#remote = remote;
    this.#newMemory = () => ({
      welcomeCount: remote.welcomeCount,
      lists: new SnapshotLists({ remote, clock, views: this.#views, whenSent: () => liveVfs.whenDurable() }),
      records: new SnapshotRecords(this.#views, clock, options.extraBytes ?? 0),
      versions: new RecentMap(1_024),
    });
    this.#memory = this.#newMemory();
    this.#cache = options.cache;
    this.#reader = options.reader;
  }

  /** A restored cluster gives the number of a cut to another snapshot. */
  get #current(): Memory {
    if (this.#memory.welcomeCount !== this.#remote.welcomeCount) this.#memory = this.#newMemory();
    return this.#memory;
  }

  get #lists(): SnapshotLists {
    return this.#current.lists;
  }

  get #records(): SnapshotRecords {
    return this.#current.records;
  }

  /** The folder `.snapshots` of a live directory. Its times may be old. */
  folderOf(directory: InodeNumber, isByTime = false): Awaitable<SnapshotFile> {
    return andThen(this.#lists.listAbout(directory, null), (list) => {
      if (list.length === 0) throw quickError("NOT_FOUND", `no snapshot shows directory ${directory}`);
      return folderWith(directory, isByTime, list);
    });
  }

  /** For a folder or a snapshot that a lookup has just found: for how long its name stays true. */
  certainMs({ cut, top }: SnapshotPlace): number {
    // A name in `.by-time` depends on the other snapshots.
    return top > 0 ? this.#lists.certainMs(top as InodeNumber, cut === live ? null : cut) : 0;
  }

  status({ cut, ino, top }: SnapshotPlace): Awaitable<SnapshotFile> {
    if (cut !== live) return andThen(this.#records.inode(cut, ino), (inode) => fileOf(cut, top, inode));
    return this.#lists.list(ino).then((list) => {
      if (list.length === 0) throw quickError("STALE_HANDLE", `the snapshots of directory ${ino} have been deleted`);
      return folderWith(ino, top < 0, list);
    });
  }

  /** Null for the folder, which has no record. */
  inode({ cut, ino }: SnapshotPlace): Awaitable<Inode | null> {
    return cut === live ? null : this.#records.inode(cut, ino);
  }

  /** False if a server would have to be asked. */
  lacksXattr({ cut, ino }: SnapshotPlace, name: string): boolean {
    return cut === live || this.#records.peekInode(cut, ino)?.xattrNames.includes(name) === false;
  }

  async allows(place: SnapshotPlace, mask: number, caller: Caller): Promise<boolean> {
    const inode = await this.inode(place);
    if (inode === null) return (mask & mayWrite) === 0;
    const acl = caller.groups === null ? null : await this.#records.xattr(place.cut, inode, accessAclName);
    return mayAccess({ xattr: () => acl }, { ...inode, mode: modeOf(inode) }, caller, mask);
  }

  mustAllow(place: SnapshotPlace, mask: number, caller: Caller): Awaitable<void> {
    if (caller.groups === null) return undefined;
    return this.allows(place, mask, caller).then((isAllowed) => {
      if (!isAllowed) throw quickError("ACCESS_DENIED", `inode ${place.ino} of a snapshot`);
    });
  }

  /** The parent of the folder is live: the caller looks that up itself. */
  lookup(place: SnapshotPlace, name: Name, caller: Caller): Awaitable<SnapshotFile> {
    const { cut, ino, top } = place;
    if (name === ".") return this.status(place);
    if (top === 0) throw quickError("NOT_DIRECTORY", `inode ${ino} of a snapshot`);
    if (name.length > nameBytesMax) throw quickError("NAME_TOO_LONG", `a name of ${name.length} bytes`);
    return andThen(this.mustAllow(place, mayExecute, caller), () => {
      if (cut === live) return this.#inFolder(place, name);
      if (name === "..") return this.#parentOf(place).then((parent) => this.status(parent));
      return andThen(this.#records.child(cut, ino, name), (inode) => fileOf(cut, top, inode));
    });
  }

  #inFolder({ ino, top }: SnapshotPlace, name: Name): Awaitable<SnapshotFile> {
    const found =
      top < 0 ? this.#atTime(ino, name) : andThen(this.#lists.listAbout(ino, name), (list) => list.find((one) => one.name === name));
    return andThen(found, (snapshot) => {
      if (snapshot === undefined) throw quickError("NOT_FOUND", `no snapshot ${name} shows directory ${ino}`);
      return this.status({ cut: snapshot.cut, ino: snapshot.ino, top });
    });
  }

  async #atTime(directory: InodeNumber, name: Name): Promise<NamedCut | undefined> {
    const find = (list: readonly NamedCut[]): TimedCut | undefined => namedByTime(list).find((one) => one.name === name);
    const known = find(await this.#lists.listAbout(directory, null));
    return find(await this.#lists.listAbout(directory, known?.ownName ?? name));
  }

  async #parentOf({ cut, ino, top }: SnapshotPlace): Promise<SnapshotPlace> {
    const directory = Math.abs(top) as InodeNumber;
    const isFirst = ino === directory || ino === (await this.#lists.firstOf(cut, directory));
    return isFirst ? { cut: live, ino: directory, top } : { cut, ino: (await this.#records.inode(cut, ino)).parent || ino, top };
  }

  /** Offers the entries after the cookie, with "." and "..", until `take` returns false. */
  async list(place: SnapshotPlace, cookie: number, take: (entry: SnapshotListed) => boolean): Promise<void> {
    const { cut, ino } = place;
    const offer = (name: string, at: number, shownIno: bigint): boolean =>
      at <= cookie || take({ name: name as Name, kind: "directory", cookie: at, shownIno, file: null });
    if (cookie < firstNameCookie - 1) {
      const above = cut === live ? BigInt(shownInode(ino)) : shownNumberOf(await this.#parentOf(place));
      if (!offer(".", 1, shownNumberOf(place)) || !offer("..", 2, above)) return;
    }
    if (cut !== live) return this.#listNames(place, cookie, take);
    const list = await this.#lists.list(ino);
    for (const one of place.top < 0 ? namedByTime(list) : list) if (!offer(one.name, firstNameCookie + one.cut, shownNumberOf(one))) return;
  }

  async #listNames({ cut, ino: directory, top }: SnapshotPlace, from: number, take: (entry: SnapshotListed) => boolean): Promise<void> {
    for (let after = from; ;) {
      const { entries, isEnd } = await this.#records.page(cut, directory, after);
      for (const [index, { name, kind, ino, inode, cookie }] of entries.entries()) {
        if (cookie <= after) continue;
        // A listing that is cut between two names with one hash shows one twice rather than none.
        const next = entries[index + 1]?.cookie === cookie ? cookie - 1 : cookie;
        const file = inode && fileOf(cut, top, inode);
        if (!take({ name, kind, cookie: next, shownIno: file?.attributes.shownIno ?? shownNumberOf({ cut, ino }), file })) return;
      }
      const last = entries.at(-1);
      if (isEnd || last === undefined) return;
      after = last.cookie;
    }
  }

  async readLink(place: SnapshotPlace): Promise<Uint8Array> {
    const target = (await this.inode(place))?.target ?? null;
    if (target === null) throw quickError("INVALID", `inode ${place.ino} of a snapshot is no symlink`);
    return target;
  }

  async xattr(place: SnapshotPlace, name: string): Promise<Uint8Array> {
    const inode = await this.inode(place);
    const value = inode && (await this.#records.xattr(place.cut, inode, name));
    if (value === null) throw quickError("NO_DATA", `${name} of inode ${place.ino}`);
    return value;
  }

  /** It checks no permission. */
  read({ cut, ino }: SnapshotPlace, offsetBytes: number, wantedBytes: number, wait?: VfsWait): Awaitable<ReadResult> {
    return andThen(this.#records.inode(cut, ino), (inode) => {
      const lengthBytes = Math.min(wantedBytes, inode.sizeBytes - offsetBytes);
      if (lengthBytes <= 0) return emptyResult;
      if (inode.hasExtents) {
        const file = this.#stored(cut, inode);
        return this.#cache?.read(file, offsetBytes, lengthBytes, wait) ?? file.fetch(offsetBytes, lengthBytes, wait);
      }
      if (offsetBytes >= inode.inlineBytes) return memoryResult(null, lengthBytes);
      const endBytes = offsetBytes + lengthBytes;
      return andThen(this.#records.inline(cut, inode), (inline) => memoryResult(inline.subarray(offsetBytes, endBytes), lengthBytes));
    });
  }

  /** Null for what has no extents. */
  storedFile(place: SnapshotPlace): Awaitable<StoredFile | null> {
    return andThen(this.inode(place), (inode) => (inode?.hasExtents === true ? this.#stored(place.cut, inode) : null));
  }

  #stored(cut: number, { ino, sizeBytes }: Inode, directory = this.#records.directoryOf(cut, ino)): StoredFile {
    return {
      cut,
      ino,
      version: 0,
      sizeBytes,
      directory,
      isCurrent: () => true,
      fetch: (...range) =>
        this.#views.ask(
          cut,
          async (view) => this.#reader?.read(this.#versionOf(cut, ino, sizeBytes), ...range) ?? view.read(ino, ...range),
        ),
      neighbours: () => this.#storedIn(cut, directory),
    };
  }

  #versionOf(cut: number, ino: InodeNumber, sizeBytes: number): FileVersion {
    const [{ versions }, key] = [this.#current, `${cut}/${ino}`];
    return versions.get(key) ?? versions.set(key, { cut, ino, seq: 0, inode: { sizeBytes } });
  }

  async *#storedIn(cut: number, directory: InodeNumber | 0): AsyncIterable<readonly StoredFile[]> {
    if (directory === 0) return;
    for await (const inodes of this.#records.inodesIn(cut, directory))
      yield inodes.filter(({ hasExtents }) => hasExtents).map((inode) => this.#stored(cut, inode, directory));
  }

  async seek({ cut, ino }: SnapshotPlace, offsetBytes: number, whence: number): Promise<number> {
    if (whence !== seekData && whence !== seekHole) throw quickError("INVALID", `seek with whence ${whence}`);
    const { sizeBytes, hasExtents, inlineBytes } = await this.#records.inode(cut, ino);
    if (offsetBytes >= sizeBytes) throw quickError("NO_DEVICE", `nothing at ${offsetBytes} of ${sizeBytes} bytes`);
    if (hasExtents) return this.#views.ask(cut, (view) => view.seek(ino, offsetBytes, whence));
    if (whence === seekHole) return Math.max(offsetBytes, inlineBytes);
    if (offsetBytes < inlineBytes) return offsetBytes;
    throw quickError("NO_DEVICE", `no data after ${offsetBytes}`);
  }
}

/** A kernel opens a device without asking, and nobody could take back what an old mode allows. */
function modeOf({ kind, mode }: Inode): number {
  return kind === "character" || kind === "block" ? 0 : mode;
}

function fileOf(cut: number, top: InodeNumber | 0, inode: Inode): SnapshotFile {
  const place = { cut, ino: inode.ino, top: inode.kind === "directory" ? top : (0 as const) };
  return { place, attributes: Object.assign(attributesOf(inode), { mode: modeOf(inode), shownIno: shownNumberOf(place) }) };
}

function folderWith(ino: InodeNumber, isByTime: boolean, list: readonly NamedCut[]): SnapshotFile {
  const place = { cut: live, ino, top: (ino * (isByTime ? -1 : 1)) as InodeNumber };
  // An NFS client keeps the names for as long as the times stay, so each list needs its own.
  const nsec = list.reduce((sum, { cut }) => (sum * 31 + cut) % 1e9, 0);
  const time = { sec: Math.floor((list.at(-1)?.timeMs ?? 0) / 1000), nsec };
  const owned = { kind: "directory", mode: 0o555, flags: 0, nlink: 2 + list.length, uid: 0, gid: 0, rdev: 0 } as const;
  const times = { atime: time, mtime: time, ctime: time, birth: time };
  return { place, attributes: { ino, generation: 0, ...owned, sizeBytes: 0, allocatedBytes: 0, ...times, shownIno: shownNumberOf(place) } };
}
