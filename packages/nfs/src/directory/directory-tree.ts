/**
 * An ordinary directory of this machine as a `FileTree`. Clients see the files that are in it, and
 * programs on this machine see at once what clients write. Only descriptors are cached.
 *
 * Syncs, large truncates, and reads that miss the page cache run on other threads. The process must
 * have a umask of 0, because clients have applied their own.
 */
import * as fs from "node:fs";
import type { Clock, Logger, Name } from "@cfs/core";
import type { Awaitable, Caller, FileSystemStatistics, NewNode, ReadResult, Time } from "@cfs/vfs";
import { nameBytesMax } from "../limits.ts";
import type { RecordMemory } from "../rpc/record-format.ts";
import { andThen, superuser } from "../shares/file-tree.ts";
import type {
  FileId,
  FileRange,
  FileStatus,
  FileTree,
  Found,
  Listed,
  Made,
  OwnerLocks,
  StatusChange,
  XattrChange,
} from "../shares/file-tree.ts";
import { isDots, setIdBits } from "../shares/shared-file.ts";
import { refusal, statusOf } from "../status.ts";
import { FileFinder, isOnOwnMount } from "./file-finder.ts";
import { HostFile } from "./host-file.ts";
import { openHostLocks } from "./host-locks.ts";
import { changeHostXattr, hostXattr, hostXattrNames } from "./host-xattrs.ts";
import { openSyncRing } from "./sync-ring.ts";
import {
  actingAs,
  calls,
  checked,
  entriesAfter,
  formatBits,
  mountOf,
  openName,
  pathIn,
  pathOf,
  statusOfFd,
  terminated,
  typeOfMount,
} from "./system-calls.ts";

export interface DirectoryTreeParts {
  readonly pool: RecordMemory;
  readonly clock: Clock;
  readonly logger: Logger;
}

const openFilesMax = 128;
/** A written file stays open until its sync. Above so many, the first write to a file waits. */
const writtenFilesMax = 2 * openFilesMax;
/** An open file keeps its space after a delete, and cannot be executed after a write. */
const idleMs = 1000;
/** After so many bytes the disk begins to write, while the client sends more. */
const writeBehindBytes = 16 << 20;
/**
 * On these file systems, the fsync of a new file includes its name. POSIX does not promise that.
 */
const nameSyncingTypes = ["ext4", "xfs"];
const { O_CREAT, O_EXCL, O_RDWR, O_RDONLY, O_DIRECTORY } = fs.constants;

export class DirectoryTree implements FileTree {
  readonly root: FileId;
  readonly sessionLossCount: number = 0;
  lossCount = 0;
  readonly #parts: DirectoryTreeParts;
  readonly #finder: FileFinder;
  readonly #syncsNames: boolean;
  readonly #files = new Map<FileId, HostFile>();
  /** The newest sync that no client has asked for. It never fails. */
  #lastWriteBehind: Promise<void> = Promise.resolve();
  #cancelSweep: (() => void) | null = null;

  constructor(parts: DirectoryTreeParts, path: string) {
    this.#parts = parts;
    openSyncRing();
    const fd = fs.openSync(path, O_RDONLY | O_DIRECTORY);
    this.#finder = new FileFinder(fd);
    this.#syncsNames = nameSyncingTypes.includes(typeOfMount(mountOf(fd)));
    this.root = this.#finder.root;
  }

  #find(id: FileId): HostFile | null {
    const known = this.#files.get(id);
    if (known !== undefined) {
      known.wasUsed = true;
      return known;
    }
    const fd = this.#finder.open(id);
    return fd === null ? null : this.#keep(id, new HostFile(fd));
  }

  /** The result is valid until the next `status` or wait. */
  #file(id: FileId): HostFile {
    const file = this.#find(id);
    if (file === null) throw refusal("DELAY");
    return file;
  }

  #keep(id: FileId, file: HostFile): HostFile {
    const known = this.#files.get(id);
    if (known === undefined) this.#files.set(id, file);
    else file.retire(false);
    this.#cancelSweep ??= this.#parts.clock.after(idleMs, () => this.#sweepIdle());
    return known ?? file;
  }

  #sweepIdle(): void {
    this.#finder.hiddenMounts.forget();
    this.#sweep(true);
    this.#cancelSweep = this.#files.size === 0 ? null : this.#parts.clock.after(idleMs, () => this.#sweepIdle());
  }

  /** Closes the files that nobody has used since the last sweep. */
  #sweep(mayTakeLong: boolean): void {
    for (const [id, file] of this.#files) {
      // The kernel may forget a write error of a closed file before the client commits.
      if (!file.wasUsed && file.dirtyBytes > 0) this.#writeBehind(file);
      if (!file.wasUsed && !file.isBusy && this.#files.delete(id)) file.retire(mayTakeLong);
      file.wasUsed = false;
    }
  }

  status(id: FileId): Awaitable<FileStatus> {
    if (this.#files.size > openFilesMax && !this.#files.has(id)) this.#sweep(false);
    const file = this.#find(id);
    return file === null
      ? this.#finder.search(id).then((fd) => this.#statusOf(id, this.#keep(id, new HostFile(fd))))
      : this.#statusOf(id, file);
  }

  /** Fails if the file needs a search. */
  statusNow(id: FileId): FileStatus {
    return this.#statusOf(id, this.#file(id));
  }

  #statusOf(id: FileId, { fd }: HostFile): FileStatus {
    const status = statusOfFd(fd);
    if (status.nlink > 0) return status;
    this.#finder.sawDeleted(id);
    throw refusal("STALE");
  }

  allows(id: FileId, mask: number, caller: Caller): boolean {
    const { fd } = this.#file(id);
    return actingAs(caller, () => calls.fdAccess(fd, mask)) === 0;
  }

  lookup(directory: FileId, name: Name, caller: Caller): Found {
    const { fd } = this.#file(directory);
    return this.#adopt(directory, name, new HostFile(checked(actingAs(caller, () => openName(fd, name)))));
  }

  #adopt(directory: FileId, name: Name, file: HostFile): Found {
    try {
      const found = this.#finder.identify(file.fd);
      this.#finder.saw(found, directory, name);
      if (this.#files.size > openFilesMax) this.#sweep(false);
      this.#keep(found.id, file);
      return found;
    } catch (reason) {
      file.retire();
      throw reason;
    }
  }

  /** Looks at a name without keeping its file open. */
  #peek(directory: FileId, name: Name): Found | null {
    const fd = openName(this.#file(directory).fd, name);
    if (fd < 0) return null;
    try {
      const found = this.#finder.identify(fd);
      this.#finder.saw(found, directory, name);
      return found;
    } catch (reason) {
      // A broken mount point must not break the listing of its parent.
      statusOf(reason, this.#parts.logger);
      return null;
    } finally {
      fs.closeSync(fd);
    }
  }

  change(id: FileId, { sizeBytes, uid = -1, gid = -1, mode, atime, mtime }: StatusChange, caller: Caller): Awaitable<void> {
    const file = this.#file(id);
    const fd = sizeBytes === undefined ? file.fd : file.writer;
    const setTimes = (): void => {
      if (atime !== undefined || mtime !== undefined) checked(calls.fdSetTimes(fd, ...timespecOf(atime), ...timespecOf(mtime)));
    };
    const slowSizeBytes = actingAs(caller, () => {
      if (uid !== -1 || gid !== -1) fs.chownSync(pathOf(fd), uid, gid);
      if (mode !== undefined) fs.chmodSync(pathOf(fd), mode);
      if (sizeBytes !== undefined && isSlowCut(statusOfFd(fd), sizeBytes)) return sizeBytes;
      if (sizeBytes !== undefined) fs.ftruncateSync(fd, sizeBytes);
      setTimes();
      return null;
    });
    return slowSizeBytes === null ? undefined : file.truncate(slowSizeBytes, () => actingAs(caller, setTimes));
  }

  readLink(id: FileId): Uint8Array {
    const target = Buffer.allocUnsafe(4096);
    return target.subarray(0, checked(calls.fdReadLink(this.#file(id).fd, target)));
  }

  make(directory: FileId, name: Name, { kind, mode, rdev, target }: NewNode, caller: Caller): Made {
    const { fd } = this.#file(directory);
    const made = actingAs(caller, () => {
      if (kind === "file") return calls.fdOpen(fd, terminated(name), O_CREAT | O_EXCL | O_RDWR, mode);
      if (kind === "directory") fs.mkdirSync(pathIn(fd, name), mode);
      else if (target !== null) fs.symlinkSync(Buffer.from(target), pathIn(fd, name));
      else checked(calls.fdMakeNode(fd, terminated(name), formatBits[kind] | mode, rdev));
      return openName(fd, name);
    });
    const { id, status } = this.#adopt(directory, name, new HostFile(checked(made), kind === "file"));
    return { id, status, syncsItsName: kind === "file" && this.#syncsNames && isOnOwnMount(id) };
  }

  link(id: FileId, directory: FileId, name: Name, caller: Caller): void {
    const [source, target] = [this.#file(id).fd, this.#file(directory).fd];
    checked(actingAs(caller, () => calls.fdLink(terminated(pathOf(source)), target, terminated(name))));
    this.#peek(directory, name);
  }

  remove(directory: FileId, name: Name, isDirectory: boolean, caller: Caller): void {
    const { fd } = this.#file(directory);
    this.#unlinking(fd, name, () => actingAs(caller, () => (isDirectory ? fs.rmdirSync : fs.unlinkSync)(pathIn(fd, name))));
  }

  rename(directory: FileId, name: Name, newDirectory: FileId, newName: Name, caller: Caller): void {
    const [source, target] = [this.#file(directory).fd, this.#file(newDirectory).fd];
    this.#unlinking(target, newName, () => actingAs(caller, () => fs.renameSync(pathIn(source, name), pathIn(target, newName))));
    this.#peek(newDirectory, newName);
  }

  /** Runs work that takes a name from its file. Another thread frees the space of a large file. */
  #unlinking(directory: number, name: Name, work: () => void): void {
    const fd = openName(directory, name);
    if (fd < 0) return work();
    let isLarge = false;
    try {
      work();
      const { id, status } = this.#finder.identify(fd);
      if (status.nlink > 0) return;
      isLarge = status.allocatedBytes > writeBehindBytes;
      this.#finder.sawDeleted(id);
      this.#files.get(id)?.retire(false);
      this.#files.delete(id);
    } finally {
      new HostFile(fd).retire(isLarge);
    }
  }

  read(id: FileId, offsetBytes: number, lengthBytes: number): Awaitable<ReadResult> {
    const buffer = this.#parts.pool.take(lengthBytes);
    const release = (): void => this.#parts.pool.give(buffer);
    return andThen(this.readInto(id, offsetBytes, buffer), (count) => ({
      lengthBytes: count,
      parts: [count === lengthBytes ? buffer : buffer.subarray(0, count)],
      release,
    }));
  }

  readInto(id: FileId, offsetBytes: number, target: Uint8Array): Awaitable<number> {
    const file = this.#file(id);
    return calls.fdReadCached(file.reader, target, offsetBytes) === target.length ? target.length : file.read(target, offsetBytes);
  }

  write(id: FileId, offsetBytes: number, data: Uint8Array, caller: Caller): Awaitable<number> {
    const file = this.#file(id);
    const mustWait = this.#files.size > writtenFilesMax && file.dirtyBytes === 0;
    const { writer } = file;
    const count = actingAs(caller, () => fs.writeSync(writer, data, 0, data.length, offsetBytes));
    file.dirtyBytes += count;
    if (file.dirtyBytes >= writeBehindBytes) this.#writeBehind(file);
    return mustWait ? this.#lastWriteBehind.then(() => count) : count;
  }

  seek(id: FileId, offsetBytes: number, whence: number): number {
    return checked(calls.fdSeek(this.#file(id).reader, offsetBytes, whence));
  }

  allocate(range: FileRange, mode: number, caller: Caller): void {
    const { writer } = this.#file(range.id);
    // Another thread would act as root, whom no quota limits.
    checked(actingAs(caller, () => calls.fdAllocate(writer, mode, range.offsetBytes, range.lengthBytes)));
  }

  clone(source: FileRange, target: FileId, offsetBytes: number, caller: Caller): void {
    const [{ reader }, { writer }] = [this.#file(source.id), this.#file(target)];
    checked(actingAs(caller, () => calls.fdCloneRange(reader, source.offsetBytes, writer, offsetBytes, source.lengthBytes)));
  }

  getXattr(id: FileId, name: string): Uint8Array {
    return hostXattr(this.#file(id).fd, name);
  }

  listXattrs(id: FileId): readonly string[] {
    return hostXattrNames(this.#file(id).fd);
  }

  changeXattr(id: FileId, change: XattrChange, caller: Caller): void {
    changeHostXattr(this.#file(id).fd, change, caller);
  }

  readonly #onLoss = (): void => void this.lossCount++;

  #writeBehind(file: HostFile): void {
    if (file.isBusy) return;
    this.#lastWriteBehind = file
      .sync(this.#onLoss)
      .catch((reason: unknown) =>
        this.#parts.logger.error("the disk has lost writes; clients will send them again", { reason: String(reason) }),
      );
  }

  /** Only files and directories can be opened safely. Other kinds share the journal of the root. */
  sync(id: FileId): Promise<void> {
    const file = this.#file(id);
    const { kind } = statusOfFd(file.fd);
    return (kind === "file" || kind === "directory" ? file : this.#file(this.root)).sync(this.#onLoss);
  }

  /** A file stays open until its writes are synced. */
  async syncWrites(): Promise<void> {
    const written = [...this.#files.values()].filter((file) => file.dirtyBytes > 0 || file.isBusy);
    await Promise.all(written.map((file) => file.sync(this.#onLoss)));
  }

  list(directory: FileId, after: bigint, withStatus: boolean, take: (entry: Listed) => boolean): void {
    // Some file systems show an open directory as it was, so each page opens it again.
    const fd = checked(this.#file(directory).open(O_RDONLY | O_DIRECTORY));
    try {
      for (let place = after, page = entriesAfter(fd, place); page.length > 0; page = entriesAfter(fd, place)) {
        for (const { name, ino, cookie } of page) {
          const found = withStatus && !isDots(name) ? this.#peek(directory, name) : null;
          if (!take({ name, cookie, found, number: found?.id ?? this.#finder.keyIn(directory, ino) })) return;
          place = cookie;
        }
      }
    } finally {
      fs.closeSync(fd);
    }
  }

  statistics(id: FileId): FileSystemStatistics {
    const { bsize, blocks, bfree, bavail, files, ffree } = actingAs(superuser, () => fs.statfsSync(pathOf(this.#file(id).fd)));
    return { blockSizeBytes: bsize, blocks, blocksFree: bfree, blocksAvailable: bavail, files, filesFree: ffree, nameBytesMax };
  }

  openLocks(id: FileId, isReadOnly: boolean): OwnerLocks {
    return openHostLocks(this.#file(id), isReadOnly);
  }

  close(): void {
    this.#cancelSweep?.();
    for (const file of this.#files.values()) file.retire();
    this.#files.clear();
    this.#finder.close();
  }
}

/** Whether another thread should truncate. Only this one drops set-id bits as the caller would. */
function isSlowCut({ mode, sizeBytes, allocatedBytes }: FileStatus, newSizeBytes: number): boolean {
  return Math.min(allocatedBytes, sizeBytes - newSizeBytes) > writeBehindBytes && (mode & setIdBits) === 0;
}

/** UTIME_OMIT and UTIME_NOW of utimensat(2). */
function timespecOf(time: Time | "now" | undefined): [sec: number, nsec: number] {
  return time === undefined ? [0, 2 ** 30 - 2] : time === "now" ? [0, 2 ** 30 - 1] : [time.sec, time.nsec];
}
