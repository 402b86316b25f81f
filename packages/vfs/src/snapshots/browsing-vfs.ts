/**
 * The `Vfs` of a mount: the live files, and `.snapshots` in each directory that a snapshot shows.
 *
 * This file only chooses between the two. A call on a live file costs one comparison: files in
 * snapshots have negative numbers, and handles from `snapshotHandleMin` on.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { capabilityName, hasOrigin, live } from "@cfs/namespace";
import type { CachedVfs } from "../cached-vfs.ts";
import type { HandOver } from "../hand-over/hand-over.ts";
import type { Created } from "../operations/open-files.ts";
import { andThen } from "../ports/and-then.ts";
import type { StoredFile } from "../ports/content-cache.ts";
import { quickError } from "../ports/quick-error.ts";
import type {
  AttributeChange,
  Awaitable,
  Caller,
  DirectoryEntry,
  DurableScope,
  Entry,
  FileSystemStatistics,
  LockRange,
  LookupUse,
  NewNode,
  OpenFile,
  ReadResult,
  Vfs,
  VfsWait,
  WriteOptions,
} from "../ports/vfs.ts";
import { snapshotsName } from "./snapshot-files.ts";
import type { SnapshotFiles } from "./snapshot-files.ts";
import { refuseChange, snapshotHandleMin, SnapshotVfs } from "./snapshot-vfs.ts";

export class BrowsingVfs implements Vfs {
  readonly #live: CachedVfs;
  readonly #files: SnapshotFiles;
  readonly #past: SnapshotVfs;

  constructor(liveVfs: CachedVfs, files: SnapshotFiles, handOver?: HandOver) {
    this.#live = liveVfs;
    this.#files = files;
    this.#past = new SnapshotVfs(files, handOver);
  }

  get onInvalidate(): Vfs["onInvalidate"] {
    return this.#live.onInvalidate;
  }

  set onInvalidate(listener: Vfs["onInvalidate"]) {
    this.#live.onInvalidate = listener;
  }

  lookup(parent: InodeNumber, name: Name, caller: Caller, use?: LookupUse): Awaitable<Entry> {
    if (parent > 0) return name === snapshotsName ? this.#realOrFolder(parent, caller) : this.#live.lookup(parent, name, caller, use);
    const place = this.#past.nodes.placeOf(parent);
    return name === ".." && place.cut === live ? this.#live.lookup(place.ino, "." as Name, caller) : this.#past.lookup(place, name, caller);
  }

  #realOrFolder(parent: InodeNumber, caller: Caller): Awaitable<Entry> {
    return this.#live.lacksName(parent, snapshotsName, caller) ? this.#folder(parent, caller) : this.#askForReal(parent, caller);
  }

  #folder(parent: InodeNumber, caller: Caller): Awaitable<Entry> {
    return this.#past.folderOf(parent, () => (this.#live.lacksName(parent, snapshotsName, caller) ? this.#live.missingNameMs(parent) : 0));
  }

  async #askForReal(parent: InodeNumber, caller: Caller): Promise<Entry> {
    try {
      return await this.#live.lookup(parent, snapshotsName, caller);
    } catch (reason) {
      if (!(reason instanceof CfsError) || reason.code !== "NOT_FOUND") throw reason;
      return this.#folder(parent, caller);
    }
  }

  link(ino: InodeNumber, parent: InodeNumber, name: Name, caller: Caller): Awaitable<Entry> {
    if (parent < 0) refuseChange();
    if (ino < 0) throw quickError("CROSS_DEVICE", "a file of a snapshot cannot get a live name");
    return this.#live.link(ino, parent, name, caller);
  }

  copyRange(
    source: number,
    sourceOffsetBytes: number,
    target: number,
    targetOffsetBytes: number,
    lengthBytes: number,
    caller: Caller,
  ): Awaitable<number> {
    if (target >= snapshotHandleMin) refuseChange();
    if (source < snapshotHandleMin) return this.#live.copyRange(source, sourceOffsetBytes, target, targetOffsetBytes, lengthBytes, caller);
    const place = this.#past.placeOfHandle(source);
    return andThen(this.#files.inode(place), (inode) => {
      // The kernel copies the bytes itself then.
      if (inode?.hasExtents !== true || hasOrigin(inode)) throw quickError("CROSS_DEVICE", `inode ${place.ino} has no extents to share`);
      const range = {
        cut: place.cut,
        ino: place.ino,
        offsetBytes: sourceOffsetBytes,
        lengthBytes: Math.min(lengthBytes, inode.sizeBytes - sourceOffsetBytes),
      };
      return range.lengthBytes > 0 ? this.#live.copyFromView(range, target, targetOffsetBytes, caller) : 0;
    });
  }

  forget(ino: InodeNumber, count: number): void {
    return ino > 0 ? this.#live.forget(ino, count) : this.#past.nodes.forget(ino, count);
  }

  getAttributes(ino: InodeNumber, isExact?: boolean, isForRights?: () => boolean): Awaitable<Entry> {
    return ino > 0 ? this.#live.getAttributes(ino, isExact, isForRights) : this.#past.getAttributes(ino);
  }

  setAttributes(ino: InodeNumber, change: AttributeChange, caller: Caller): Awaitable<Entry> {
    return ino > 0 ? this.#live.setAttributes(ino, change, caller) : refuseChange();
  }

  setFlags(ino: InodeNumber, flags: number, caller: Caller): Awaitable<void> {
    return ino > 0 ? this.#live.setFlags(ino, flags, caller) : refuseChange();
  }

  readSymlink(ino: InodeNumber): Awaitable<Uint8Array> {
    return ino > 0 ? this.#live.readSymlink(ino) : this.#past.readSymlink(ino);
  }

  makeNode(parent: InodeNumber, name: Name, node: NewNode, caller: Caller): Awaitable<Entry> {
    return parent > 0 ? this.#live.makeNode(parent, name, node, caller) : refuseChange();
  }

  unlink(parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    return parent > 0 ? this.#live.unlink(parent, name, caller) : refuseChange();
  }

  removeDirectory(parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    return parent > 0 ? this.#live.removeDirectory(parent, name, caller) : refuseChange();
  }

  rename(parent: InodeNumber, name: Name, newParent: InodeNumber, newName: Name, flags: number, caller: Caller): Awaitable<void> {
    return parent > 0 && newParent > 0 ? this.#live.rename(parent, name, newParent, newName, flags, caller) : refuseChange();
  }

  open(ino: InodeNumber, flags: number, caller: Caller): Awaitable<OpenFile> {
    return ino > 0 ? this.#live.open(ino, flags, caller) : this.#past.open(ino, flags, caller);
  }

  create(parent: InodeNumber, name: Name, node: NewNode, flags: number, caller: Caller): Awaitable<Created> {
    return parent > 0 ? this.#live.create(parent, name, node, flags, caller) : refuseChange();
  }

  createUnnamed(parent: InodeNumber, node: NewNode, flags: number, caller: Caller): Awaitable<Created> {
    return parent > 0 ? this.#live.createUnnamed(parent, node, flags, caller) : refuseChange();
  }

  read(handle: number, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult> {
    return handle < snapshotHandleMin
      ? this.#live.read(handle, offsetBytes, lengthBytes, wait)
      : this.#past.read(handle, offsetBytes, lengthBytes, wait);
  }

  /** See `CachedVfs.storedFile`. */
  storedFile(handle: number): Awaitable<StoredFile | null> {
    return handle < snapshotHandleMin ? this.#live.storedFile(handle) : this.#files.storedFile(this.#past.placeOfHandle(handle));
  }

  write(handle: number, offsetBytes: number, data: Uint8Array, options: WriteOptions): Awaitable<number> {
    return handle < snapshotHandleMin ? this.#live.write(handle, offsetBytes, data, options) : refuseChange();
  }

  flush(handle: number, lockOwner: string): Awaitable<void> {
    return handle < snapshotHandleMin ? this.#live.flush(handle, lockOwner) : undefined;
  }

  sync(handle: number, dataOnly: boolean): Awaitable<void> {
    return handle < snapshotHandleMin ? this.#live.sync(handle, dataOnly) : undefined;
  }

  release(handle: number): Awaitable<void> {
    return handle < snapshotHandleMin ? this.#live.release(handle) : this.#past.release(handle);
  }

  lock(handle: number, lock: LockRange, waits: boolean, wait?: VfsWait): Awaitable<void> {
    return handle < snapshotHandleMin ? this.#live.lock(handle, lock, waits, wait) : this.#past.lock(handle, lock, waits, wait);
  }

  unlock(handle: number, lock: LockRange): Awaitable<void> {
    return handle < snapshotHandleMin ? this.#live.unlock(handle, lock) : this.#past.unlock(handle, lock);
  }

  testLock(handle: number, lock: LockRange): Awaitable<LockRange | null> {
    return handle < snapshotHandleMin ? this.#live.testLock(handle, lock) : null;
  }

  allocate(handle: number, mode: number, offsetBytes: number, lengthBytes: number, caller: Caller): Awaitable<void> {
    return handle < snapshotHandleMin ? this.#live.allocate(handle, mode, offsetBytes, lengthBytes, caller) : refuseChange();
  }

  seek(handle: number, offsetBytes: number, whence: number): Awaitable<number> {
    return handle < snapshotHandleMin ? this.#live.seek(handle, offsetBytes, whence) : this.#past.seek(handle, offsetBytes, whence);
  }

  openDirectory(ino: InodeNumber, flags: number, caller: Caller): Awaitable<OpenFile> {
    return ino > 0 ? this.#live.openDirectory(ino, flags, caller) : this.#past.open(ino, 0, caller);
  }

  readDirectory(handle: number, cookie: number, withAttributes: boolean, take: (entry: DirectoryEntry) => boolean): Awaitable<void> {
    return handle < snapshotHandleMin
      ? this.#live.readDirectory(handle, cookie, withAttributes, take)
      : this.#past.readDirectory(handle, cookie, withAttributes, take);
  }

  releaseDirectory(handle: number): void {
    return handle < snapshotHandleMin ? this.#live.releaseDirectory(handle) : this.#past.release(handle);
  }

  syncDirectory(handle: number): Awaitable<void> {
    return handle < snapshotHandleMin ? this.#live.syncDirectory(handle) : undefined;
  }

  getXattr(ino: InodeNumber, name: string): Awaitable<Uint8Array> {
    return ino > 0 ? this.#live.getXattr(ino, name) : this.#past.getXattr(ino, name);
  }

  capabilityBytes(ino: InodeNumber): Awaitable<number> {
    return ino > 0 ? this.#live.capabilityBytes(ino) : this.#past.getXattr(ino, capabilityName).then(({ length }) => length);
  }

  setXattr(ino: InodeNumber, name: string, value: Uint8Array, flags: number, killSetGid: boolean, caller: Caller): Awaitable<void> {
    return ino > 0 ? this.#live.setXattr(ino, name, value, flags, killSetGid, caller) : refuseChange();
  }

  listXattr(ino: InodeNumber, caller: Caller): Awaitable<readonly string[]> {
    return ino > 0 ? this.#live.listXattr(ino, caller) : this.#past.listXattr(ino, caller);
  }

  removeXattr(ino: InodeNumber, name: string, caller: Caller): Awaitable<void> {
    return ino > 0 ? this.#live.removeXattr(ino, name, caller) : refuseChange();
  }

  access(ino: InodeNumber, mask: number, caller: Caller): Awaitable<void> {
    return ino > 0 ? this.#live.access(ino, mask, caller) : this.#past.access(ino, mask, caller);
  }

  isOpenForWriting(ino: InodeNumber): boolean {
    return ino > 0 && this.#live.isOpenForWriting(ino);
  }

  isOpen(ino: InodeNumber): boolean {
    return ino > 0 && this.#live.isOpen(ino);
  }

  mayDropLastPage(ino: InodeNumber, sizeBytes: number): boolean {
    return ino > 0 && this.#live.mayDropLastPage(ino, sizeBytes);
  }

  knownSizeBytes(ino: InodeNumber): number {
    return ino > 0 ? this.#live.knownSizeBytes(ino) : 0;
  }

  isShared(ino: InodeNumber): boolean {
    return ino > 0 && this.#live.isShared(ino);
  }

  hasTrash(): boolean {
    return this.#live.hasTrash?.() === true;
  }

  mayHaveSetId(ino: InodeNumber): boolean {
    return ino > 0 && this.#live.mayHaveSetId(ino);
  }

  lacksName(parent: InodeNumber, name: Name, caller: Caller): boolean {
    return parent > 0 && name !== snapshotsName && this.#live.lacksName(parent, name, caller);
  }

  lacksXattr(ino: InodeNumber, name: string): boolean {
    return ino > 0 ? this.#live.lacksXattr(ino, name) : this.#files.lacksXattr(this.#past.nodes.placeOf(ino), name);
  }

  lookupCount(ino: InodeNumber): number {
    return this.#live.lookupCount(ino);
  }

  missingNameMs(parent: InodeNumber): number {
    return this.#live.missingNameMs(parent);
  }

  withdraw(change: Promise<unknown>): void {
    return this.#live.withdraw(change);
  }

  knownToKernel(): readonly InodeNumber[] {
    return this.#live.knownToKernel();
  }

  statistics(ino?: InodeNumber): Awaitable<FileSystemStatistics> {
    // The inodes of snapshots have negative numbers.
    return this.#live.statistics(ino !== undefined && ino > 0 ? ino : undefined);
  }

  whenDurable(scope?: DurableScope): Awaitable<void> {
    return this.#live.whenDurable(scope);
  }

  syncAll(isUnheard?: boolean): Awaitable<void> {
    return this.#live.syncAll(isUnheard);
  }
}
