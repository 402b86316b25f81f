/**
 * The files of a `Vfs` as a `FileTree`. Every call gives back the references that it took.
 *
 * Id: | inode count 8 | shard key 4 | generation 4 |
 */
import { CfsError, inodeOfStat, RecentMap, rootInode, shardKeyOf, statInode } from "@cfs/core";
import type { FileLock, InodeNumber, Name } from "@cfs/core";
import type { Awaitable, Caller, Entry, FileSystemStatistics, Finding, GuardedVfs, NewNode, ReadResult, Rejection } from "@cfs/vfs";
import { XdrWriter } from "../rpc/xdr-format.ts";
import { refusal, statusOf } from "../status.ts";
import { areSplitRootFiles, copyBytes } from "./copied-clone.ts";
import { andThen, superuser } from "./file-tree.ts";
import type { Detail, FileId, FileRange, FileStatus, FileTree, Found, Listed, OwnerLocks, StatusChange, XattrChange } from "./file-tree.ts";
import { VfsLocks } from "./vfs-locks.ts";

export interface VfsTreeHooks {
  /** Runs before the caches of the vfs answer a call. */
  readonly beforeUse?: () => void;
  /** Whether no new file fits. The vfs checks only the space for data. */
  readonly isFull?: () => boolean;
  /** Allows clones. A store has none: it frees a block when the file that wrote it drops it. */
  readonly clones?: { readonly shardCount: number };
}

const readOnly = 0;
const writeOnly = 1;
const listingsMax = 64;
const always = (): boolean => true;
const idWriter = new XdrWriter();

export class VfsTree implements FileTree {
  readonly root: FileId;
  lossCount = 0;
  sessionLossCount = 0;
  readonly #vfs: GuardedVfs;
  readonly #locks: VfsLocks;
  readonly #hooks: VfsTreeHooks;
  /** Open directories by the place where their listing stopped. They hold the next page. */
  readonly #listings = new Map<string, number>();
  readonly #rejections = new RecentMap<number, CfsError>(4096);
  /** By file and by directory: the last conflict of a late change, and its number. */
  readonly #conflicts = new RecentMap<number, { readonly number: number; readonly error: CfsError }>(4096);
  #conflictCount = 0;

  constructor(vfs: GuardedVfs, hooks: VfsTreeHooks = {}) {
    this.root = idOf(vfs.root ?? rootInode, 1);
    this.#vfs = vfs;
    this.#hooks = hooks;
    this.#locks = new VfsLocks(vfs);
    vfs.conflicts.onConflict = (finding, error) => this.#onConflict(finding, error);
  }

  /**
   * The syncs that wait report it, and else the next one of the file. The write verifier stays,
   * because clients would send their writes again and overwrite the work of the other mount.
   */
  #onConflict({ ino, place }: Finding, error: CfsError): void {
    const conflict = { number: ++this.#conflictCount, error };
    for (const one of [ino, place.parent]) if (one !== 0) this.#conflicts.set(one, conflict);
    if (ino !== 0) this.#rejections.set(ino, error);
  }

  onLockTaken({ ino, kind }: Pick<FileLock, "ino" | "kind">): void {
    if (kind === "range") this.#locks.lose(ino);
  }

  /** The server has rejected a change. The next sync of the file reports it. */
  onRejected({ ino, errno, message }: Rejection): void {
    this.lossCount++;
    this.#rejections.set(ino, CfsError.fromErrno(errno, message));
  }

  onSessionLost(): void {
    this.lossCount++;
    this.sessionLossCount++;
    this.#locks.loseAll();
  }

  status(id: FileId, detail: Detail = "usual"): Awaitable<FileStatus> {
    this.#hooks.beforeUse?.();
    const entry = this.#vfs.getAttributes(inoOf(id), detail === "exact", detail === "rights" ? always : undefined);
    return entry instanceof Promise ? entry.then((late) => statusIn(late, id)) : statusIn(entry, id);
  }

  async allows(id: FileId, mask: number, caller: Caller): Promise<boolean> {
    try {
      await this.#vfs.access(inoOf(id), mask, caller);
      return true;
    } catch (reason) {
      // Clients ask for all rights at once, also in an origin.
      if (statusOf(reason) === "ACCES" || statusOf(reason) === "ROFS") return false;
      throw reason;
    }
  }

  readonly #found = (entry: Entry): Found => {
    this.#vfs.forget(entry.attributes.ino, 1);
    return foundOf(entry);
  };

  lookup(directory: FileId, name: Name, caller: Caller): Awaitable<Found> {
    return andThen(this.#vfs.lookup(inoOf(directory), name, caller), this.#found);
  }

  find(ino: InodeNumber): Awaitable<Found> {
    return andThen(this.#vfs.getAttributes(ino, false), foundOf);
  }

  change(id: FileId, { sizeBytes, ...rest }: StatusChange, caller: Caller): Awaitable<unknown> {
    const others = (): Awaitable<unknown> => Object.keys(rest).length > 0 && this.#vfs.setAttributes(inoOf(id), rest, caller);
    if (sizeBytes === undefined) return others();
    return andThen(this.#resize(inoOf(id), sizeBytes, caller), others);
  }

  /** As a write, it must not outlast the locks under which it began. The vfs checks the handle. */
  #resize(ino: InodeNumber, sizeBytes: number, caller: Caller): Awaitable<unknown> {
    const locks = this.#locks.heldOn(ino);
    const change = { sizeBytes, killSetId: caller.uid !== 0, ...(locks && { handle: locks.handle }) };
    const resizing = this.#vfs.setAttributes(ino, change, { ...caller, groups: null });
    if (!(resizing instanceof Promise)) return resizing;
    return resizing.catch((reason: unknown) => Promise.reject(locks?.isLost === true ? refusal("DELAY") : reason));
  }

  readLink(id: FileId): Awaitable<Uint8Array> {
    return this.#vfs.readSymlink(inoOf(id));
  }

  make(directory: FileId, name: Name, node: NewNode, caller: Caller): Awaitable<Found> {
    if (this.#hooks.isFull?.()) throw refusal("NOSPC");
    return andThen(this.#vfs.makeNode(inoOf(directory), name, node, caller), this.#found);
  }

  link(id: FileId, directory: FileId, name: Name, caller: Caller): Awaitable<unknown> {
    return andThen(this.#vfs.link(inoOf(id), inoOf(directory), name, caller), this.#found);
  }

  remove(directory: FileId, name: Name, isDirectory: boolean, caller: Caller): Awaitable<void> {
    return isDirectory ? this.#vfs.removeDirectory(inoOf(directory), name, caller) : this.#vfs.unlink(inoOf(directory), name, caller);
  }

  rename(directory: FileId, name: Name, newDirectory: FileId, newName: Name, caller: Caller): Awaitable<void> {
    return this.#vfs.rename(inoOf(directory), name, inoOf(newDirectory), newName, 0, caller);
  }

  read(id: FileId, offsetBytes: number, lengthBytes: number, caller?: Caller): Awaitable<ReadResult> {
    return this.#whileOpen(id, readOnly, (handle) => this.#vfs.read(handle, offsetBytes, lengthBytes, undefined, caller));
  }

  write(id: FileId, offsetBytes: number, data: Uint8Array, caller: Caller): Awaitable<number> {
    const options = { killSetId: caller.uid !== 0, fromPageCache: false, needsLease: true, caller };
    return this.#whileWriting(id, (handle) => this.#vfs.write(handle, offsetBytes, data, options));
  }

  seek(id: FileId, offsetBytes: number, whence: number): Awaitable<number> {
    return this.#whileOpen(id, readOnly, (handle) => this.#vfs.seek(handle, offsetBytes, whence));
  }

  allocate(range: FileRange, mode: number, caller: Caller): Awaitable<void> {
    return this.#whileWriting(range.id, (handle) => this.#vfs.allocate(handle, mode, range.offsetBytes, range.lengthBytes, caller));
  }

  clone(source: FileRange, target: FileId, offsetBytes: number, caller: Caller): Awaitable<unknown> {
    const { clones } = this.#hooks;
    if (clones === undefined) throw refusal("NOTSUPP");
    const mustCopy = areSplitRootFiles([inoOf(source.id), inoOf(target)], clones.shardCount);
    return this.#whileOpen(source.id, readOnly, (from) =>
      this.#whileWriting(target, (to): Awaitable<unknown> =>
        mustCopy
          ? copyBytes(this.#vfs, { handle: from, offsetBytes: source.offsetBytes }, { handle: to, offsetBytes }, source.lengthBytes, caller)
          : this.#vfs.copyRange(from, source.offsetBytes, to, offsetBytes, source.lengthBytes, caller),
      ),
    );
  }

  getXattr(id: FileId, name: string): Awaitable<Uint8Array> {
    return this.#vfs.getXattr(inoOf(id), name);
  }

  listXattrs(id: FileId): Awaitable<readonly string[]> {
    return this.#vfs.listXattr(inoOf(id), superuser);
  }

  changeXattr(id: FileId, change: XattrChange, caller: Caller): Awaitable<void> {
    const { name, value, flags } = change;
    if (value === null) return this.#vfs.removeXattr(inoOf(id), name, caller);
    if (this.#hooks.isFull?.()) throw refusal("NOSPC");
    return this.#vfs.setXattr(inoOf(id), name, value, flags, false, caller);
  }

  #whileWriting<T>(id: FileId, use: (handle: number) => Awaitable<T>): Awaitable<T> {
    const locks = this.#locks.heldOn(inoOf(id));
    return this.#whileOpen(id, writeOnly, (handle) => {
      // The lock can be lost while the write waits. Its client then repeats it, and gets an error.
      if (locks !== undefined)
        this.#vfs.guardChanges(handle, () => {
          if (locks.isLost) throw refusal("DELAY");
        });
      return use(handle);
    });
  }

  #whileOpen<T>(id: FileId, flags: number, use: (handle: number) => Awaitable<T>): Awaitable<T> {
    return andThen(this.#vfs.open(inoOf(id), flags, superuser), ({ handle }) => {
      const end = (result: T): Awaitable<T> => andThen(this.#vfs.release(handle), () => result);
      const fail = (reason: unknown): Awaitable<T> => andThen(this.#vfs.release(handle), () => Promise.reject(reason));
      try {
        const result = use(handle);
        return result instanceof Promise ? result.then(end, fail) : end(result);
      } catch (reason) {
        return fail(reason);
      }
    });
  }

  async list(directory: FileId, cookie: bigint, withStatus: boolean, take: (entry: Listed) => boolean): Promise<void> {
    let place = Number(cookie);
    if (place >= 2 ** 52 + 2 ** 31) throw refusal("BAD_COOKIE");
    const { ctime } = await this.status(directory);
    const key = (): string => `${directory} ${ctime.sec} ${ctime.nsec} ${place}`;
    const kept = this.#listings.get(key());
    this.#listings.delete(key());
    const handle = kept ?? (await this.#vfs.openDirectory(inoOf(directory), 0, superuser)).handle;
    const counted: InodeNumber[] = [];
    let hasMore = false;
    try {
      await this.#vfs.readDirectory(handle, place, withStatus, ({ name, ino, cookie: next, entry }) => {
        const found = entry === null ? null : foundOf(entry);
        hasMore = !take({ name, number: found?.id ?? idOf(ino, 0), cookie: BigInt(next), found });
        if (hasMore) return false;
        place = next;
        if (entry !== null) counted.push(ino);
        return true;
      });
    } finally {
      for (const ino of counted) this.#vfs.forget(ino, 1);
      if (hasMore && !this.#listings.has(key())) this.#keepListing(key(), handle);
      else this.#vfs.releaseDirectory(handle);
    }
  }

  #keepListing(key: string, handle: number): void {
    for (const [oldKey, oldHandle] of this.#listings.set(key, handle)) {
      if (this.#listings.size <= listingsMax) break;
      this.#listings.delete(oldKey);
      this.#vfs.releaseDirectory(oldHandle);
    }
  }

  sync(id: FileId): Awaitable<void> {
    const conflictCount = this.#conflictCount;
    return andThen(this.#vfs.whenDurable(inoOf(id)), () => {
      this.#reportRejection(id);
      const conflict = conflictCount === this.#conflictCount ? undefined : this.#conflicts.get(inoOf(id));
      if (conflict !== undefined && conflict.number > conflictCount) throw conflict.error;
    });
  }

  syncWrites(): Awaitable<void> {
    return this.#vfs.whenDurable();
  }

  #reportRejection(id: FileId): void {
    const rejection = this.#rejections.get(inoOf(id));
    if (rejection === undefined) return;
    this.#rejections.delete(inoOf(id));
    throw rejection;
  }

  statistics(id: FileId): Awaitable<FileSystemStatistics> {
    return this.#vfs.statistics(inoOf(id));
  }

  openLocks(id: FileId): Promise<OwnerLocks> {
    return this.#locks.open(inoOf(id));
  }
}

function statusIn({ attributes, lags }: Entry, id: FileId): FileStatus {
  if (attributes.generation !== wordOf(id, 12) || attributes.nlink === 0) throw refusal("STALE");
  return lags ? { ...attributes, lags } : attributes;
}

function foundOf({ attributes }: Entry): Found {
  return { id: idOf(attributes.ino, attributes.generation), status: attributes };
}

function idOf(ino: InodeNumber, generation: number): FileId {
  return idWriter.rewind(0).u64(statInode(ino)).u32(shardKeyOf(ino)).u32(generation).text();
}

export function inoOf(id: FileId): InodeNumber {
  return inodeOfStat(wordOf(id, 0) * 2 ** 32 + wordOf(id, 4), wordOf(id, 8));
}

function wordOf(id: FileId, at: number): number {
  return ((id.charCodeAt(at) << 24) | (id.charCodeAt(at + 1) << 16) | (id.charCodeAt(at + 2) << 8) | id.charCodeAt(at + 3)) >>> 0;
}
