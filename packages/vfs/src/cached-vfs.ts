/**
 * A Vfs that keeps a part of the file system's state, runs every change on it at once, and sends it
 * on to the server in order.
 *
 * So a call waits only for what is not cached; a change is answered before it is durable, and sync
 * waits for durability. This file only calls the parts: names and attributes (tree.ts), handles
 * (open-files.ts), bytes (file-content.ts, file-ranges.ts), listings (directory-listing.ts), and
 * what the session reports (session-events.ts).
 * Invariant: after `close` has resolved everything that was answered is durable, or `close` has
 * thrown.
 */
import type { CfsError, InodeNumber, Name } from "@cfs/core";
import { capabilityName, fileSizeMax, setGid, setUid } from "@cfs/namespace";
import type { TrashId } from "@cfs/namespace";
import type { CachedVfsHoldings } from "./cached-vfs-parts.ts";
import { canRead, canWrite, isAppending, openAppend } from "./hand-over/handles.ts";
import type { FileHandle } from "./hand-over/handles.ts";
import { allPagesOf } from "./kernel/kernel-pages.ts";
import type { Created } from "./operations/open-files.ts";
import { sortedListing } from "./operations/sorted-listing.ts";
import type { SortedListing } from "./operations/sorted-listing.ts";
import { andThen } from "./ports/and-then.ts";
import type { StoredFile } from "./ports/content-cache.ts";
import type {
  AttributeChange,
  Awaitable,
  Caller,
  ChangeGuard,
  DirectoryEntry,
  DurableScope,
  Entry,
  FileSystemStatistics,
  GuardedVfs,
  LockRange,
  LookupUse,
  NewNode,
  OpenFile,
  QuotaAdvance,
  ReadResult,
  VfsWait,
  ViewedRange,
  WriteOptions,
} from "./ports/vfs.ts";
import { VfsAssembly } from "./vfs-assembly.ts";

export class CachedVfs extends VfsAssembly implements GuardedVfs {
  readonly sorted: SortedListing = sortedListing(this, this.remote, this.listing);
  #closing: Promise<void> | null = null;

  get root(): InodeNumber {
    return this.state.root;
  }

  get holdings(): CachedVfsHoldings {
    return {
      ...this.state.held,
      lookedUpInodes: this.references.lookedUpCount,
      openFiles: this.openFiles.files.size + this.openFiles.directories.size,
      undurableBytes: this.durability.memoryBytes,
      poolBytes: this.pool.slabBytes,
    };
  }

  lookup(parent: InodeNumber, name: Name, caller: Caller, use?: LookupUse): Awaitable<Entry> {
    const result = this.tree.lookup(parent, name, caller, use !== undefined, use === "path" ? this.forgetting.remote.dark : undefined);
    return this.load.counting?.naming(caller, parent, result) ?? result;
  }

  forget(ino: InodeNumber, count: number): void {
    this.references.forget(ino, count);
  }

  lookupCount(ino: InodeNumber): number {
    return this.references.lookupCount(ino);
  }

  getAttributes(ino: InodeNumber, isExact = true, isForRights?: () => boolean): Awaitable<Entry> {
    const [onSize, found] = [this.kernelPages.asksForSize(ino), this.tree.getAttributes(ino, isExact, isForRights)];
    if (onSize === null) return found;
    return andThen(found, (entry) => {
      if (onSize(entry.attributes.sizeBytes)) this.content.reads.cuts.holdThrough(ino, null);
      return entry;
    });
  }

  setAttributes(ino: InodeNumber, change: AttributeChange, caller: Caller): Awaitable<Entry> {
    this.load.counting?.onFile(caller, ino);
    if (change.sizeBytes !== undefined && change.handle !== undefined) this.sizes.grown(ino);
    const set = (): Awaitable<Entry> =>
      andThen(this.tree.setAttributes(ino, change, caller), (entry) => {
        if (change.sizeBytes !== undefined && this.references.isOpen(ino)) this.kernelPages.knowsEnd(ino);
        return entry;
      });
    const mayBlockDrop = change.sizeBytes !== undefined && this.onInvalidate !== null && this.entries.isOpenForWriting(ino);
    return this.content.mapped.after(ino, () => (mayBlockDrop ? this.content.truncating(ino, set) : set()));
  }

  setFlags(ino: InodeNumber, flags: number, caller: Caller): Awaitable<void> {
    return this.tree.setFlags(ino, flags, caller);
  }

  readSymlink(ino: InodeNumber): Awaitable<Uint8Array> {
    return this.tree.readSymlink(ino);
  }

  makeNode(parent: InodeNumber, name: Name, node: NewNode, caller: Caller): Awaitable<Entry> {
    const result = this.tree.makeNode(parent, name, node, caller);
    return this.load.counting?.naming(caller, parent, result) ?? result;
  }

  link(ino: InodeNumber, parent: InodeNumber, name: Name, caller: Caller): Awaitable<Entry> {
    this.load.counting?.inDirectory(caller, parent);
    return this.tree.link(ino, parent, name, caller);
  }

  /** As `link`, for an entry of the trash. The caller tells the kernel. */
  restore(id: TrashId, parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    return this.tree.restore(id, parent, name, caller);
  }

  unlink(parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    this.load.counting?.inDirectory(caller, parent);
    return this.tree.unlink(parent, name, false, caller);
  }

  removeDirectory(parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    this.load.counting?.inDirectory(caller, parent);
    return this.tree.unlink(parent, name, true, caller);
  }

  rename(parent: InodeNumber, name: Name, newParent: InodeNumber, newName: Name, flags: number, caller: Caller): Awaitable<void> {
    this.load.counting?.inDirectory(caller, parent);
    return this.tree.rename(parent, name, newParent, newName, flags, caller);
  }

  open(ino: InodeNumber, flags: number, caller: Caller): Awaitable<OpenFile> {
    const opened = this.content.mapped.after(ino, () => this.openFiles.open(ino, flags, caller));
    return this.onInvalidate === null ? opened : andThen(opened, (file) => this.#withSize(file, file));
  }

  /** The kernel has ignored the size in its last reply if a recall came during that request. */
  #withSize<T>({ handle }: OpenFile, result: T): Awaitable<T> {
    const file = this.openFiles.files.get(handle);
    if (isAppending(file)) return andThen(this.sizes.openLog(file.ino), () => result);
    return this.leases.isContested(file.ino) && canRead(file) ? this.sizes.raise(file.ino).then(() => result) : result;
  }

  create(parent: InodeNumber, name: Name, node: NewNode, flags: number, caller: Caller): Awaitable<Created> {
    const created = this.openFiles.create(parent, name, node, flags, caller);
    const isLog = this.onInvalidate !== null && (flags & openAppend) !== 0;
    const result = isLog ? andThen(created, (made) => this.#withSize(made.file, made)) : created;
    return this.load.counting?.naming(caller, parent, result) ?? result;
  }

  createUnnamed(parent: InodeNumber, node: NewNode, flags: number, caller: Caller): Awaitable<Created> {
    return this.openFiles.createUnnamed(parent, node, flags, caller);
  }

  read(handle: number, offsetBytes: number, lengthBytes: number, wait?: VfsWait, caller?: Caller): Awaitable<ReadResult> {
    const { suspensionCount } = this.late;
    const file = this.openFiles.files.get(handle);
    this.openFiles.used(handle);
    this.locks.refuseIfLost(file);
    const result = this.content.reads.read(file, offsetBytes, lengthBytes, wait);
    this.load.counting?.reading(caller ?? file.caller, file.ino, result);
    if (!(result instanceof Promise)) return result;
    this.permits.offer(file);
    result.catch(() => this.entries.origins.doubt(file.ino));
    return result.then((read) => {
      if (suspensionCount === this.late.suspensionCount && !this.locks.isLost(file)) return read;
      // It has the new bytes, but ends at the size from before the suspension, or lacks its lock.
      read.release();
      return this.read(handle, offsetBytes, lengthBytes, wait, caller);
    });
  }

  /** Null for a file without extents, or with changes that are not durable. */
  storedFile(handle: number): Awaitable<StoredFile | null> {
    return this.stored.of(this.openFiles.files.get(handle).ino);
  }

  write(handle: number, offsetBytes: number, data: Uint8Array, options: WriteOptions): Awaitable<number> {
    const file = this.openFiles.files.get(handle);
    this.load.counting?.onFile(options.caller ?? file.caller, file.ino, data.length);
    this.openFiles.used(handle);
    return this.content.write(file, offsetBytes, data, options);
  }

  guardChanges(handle: number, guard: ChangeGuard): void {
    this.openFiles.files.get(handle).guard = guard;
  }

  takeError(handle: number): CfsError | null {
    const file = this.openFiles.files.get(handle);
    const taken = this.openFiles.errors.take(file.ino, file.errorsSeen);
    file.errorsSeen = taken?.seen ?? file.errorsSeen;
    return taken?.error ?? null;
  }

  flush(handle: number, lockOwner: string): Awaitable<void> {
    const file = this.openFiles.files.get(handle);
    return andThen(
      this.content.mapped.after(file.ino, () => (canWrite(file) ? this.sizes.show(file.ino) : undefined)),
      () => this.#flush(file, lockOwner),
    );
  }

  #flush(file: FileHandle, lockOwner: string): Awaitable<void> {
    const unlocked = this.locks.flush(file, lockOwner);
    // A reader has lost no write, and its fsync reports those of others.
    if (!canWrite(file)) return unlocked;
    this.openFiles.noteClose(file);
    if (unlocked instanceof Promise) return unlocked.then(() => this.openFiles.reportAtClose(file));
    return this.openFiles.reportAtClose(file);
  }

  lock(handle: number, lock: LockRange, waits: boolean, wait?: VfsWait): Awaitable<void> {
    const file = this.openFiles.files.get(handle);
    return this.locks.set(file, lock, waits, wait).then(() => this.#refresh(file, lock, wait));
  }

  /** The holder of a lock must see all that the last holder has done, through each kind of call. */
  #refresh(file: FileHandle, { begin, end }: LockRange, wait?: VfsWait): Awaitable<void> {
    const { ino } = file;
    const needsSize = canRead(file) || this.sizes.isLog(ino);
    if (this.onInvalidate === null || !needsSize || !this.isShared(ino) || wait?.isInterrupted === true) return undefined;
    const lengthBytes = end < fileSizeMax ? Number(end - begin) + 1 : 0;
    // After an outage or a new worker, the lease has ended before the pages were gone.
    const mayBeOld = !this.leases.isHeld(ino) || this.kernelPages.isDropping(ino);
    const mustDrop = begin < fileSizeMax && (mayBeOld || (this.leases.isContested(ino) && this.kernelPages.mayHaveAny(ino)));
    const dropped = mustDrop && this.kernelPages.drop({ ...allPagesOf(ino), offsetBytes: Number(begin), lengthBytes });
    return new Promise((resolve) => {
      // The program has the lock, so a signal does not let the call fail.
      if (wait !== undefined) wait.onInterrupt = resolve;
      Promise.all([dropped, this.sizes.raise(ino)]).then(() => resolve(), resolve);
    });
  }

  unlock(handle: number, lock: LockRange): Awaitable<void> {
    const file = this.openFiles.files.get(handle);
    return this.content.mapped.after(file.ino, () => this.locks.unlock(file, lock));
  }

  testLock(handle: number, lock: LockRange): Awaitable<LockRange | null> {
    return this.locks.test(this.openFiles.files.get(handle), lock);
  }

  sync(handle: number, _dataOnly: boolean): Awaitable<void> {
    const file = this.openFiles.files.get(handle);
    this.load.counting?.onFile(file.caller, file.ino);
    const synced = this.content.mapped.after(file.ino, () => this.ranged.sync(file.ino, this.openFiles.sync(file)));
    return andThen(synced, () => this.sizes.show(file.ino));
  }

  release(handle: number): Awaitable<void> {
    const { files } = this.openFiles;
    return files.has(handle) ? this.content.mapped.after(files.get(handle).ino, () => this.#release(handle)) : undefined;
  }

  #release(handle: number): Awaitable<void> {
    const file = this.openFiles.release(handle);
    if (file === null) return undefined;
    if (!this.entries.isOpenForWriting(file.ino)) {
      this.rangeLeases.giveBack(file.ino);
      this.sizes.closed(file.ino);
    }
    if (!this.references.isOpen(file.ino))
      for (const part of [this.rangeLeases, this.kernelPages, this.content.latePages]) part.closed(file.ino);
    return this.locks.release(file);
  }

  allocate(handle: number, mode: number, offsetBytes: number, lengthBytes: number, caller: Caller): Awaitable<void> {
    const file = this.openFiles.files.get(handle);
    this.sizes.grown(file.ino);
    return this.content.mapped.after(file.ino, () => this.ranges.allocate(file, mode, offsetBytes, lengthBytes, caller));
  }

  /** Of these a kernel may hold bytes that were not written yet. */
  get openForWriting(): readonly InodeNumber[] {
    return this.entries.openForWriting;
  }

  /**
   * A new worker does not know the sizes in the kernel, and so raises each one once. Later that
   * could hide a cut from the programs that read then. Never rejects.
   */
  async raiseInheritedSizes(): Promise<void> {
    const followed = [...this.openFiles.files.all()].filter((file) => canRead(file) || isAppending(file));
    const inos = new Set(followed.map((file) => file.ino));
    for (const file of followed) if (isAppending(file)) this.sizes.noteLog(file.ino);
    for (const ino of inos) this.kernelPages.mayKeepSize(ino, Infinity);
    for (const ino of inos) if (this.isOpen(ino)) await this.sizes.raise(ino);
  }

  /** A new worker calls it when it answers the kernel. Never rejects. */
  dropInheritedPages(): Promise<void> {
    return this.content.latePages.dropInherited();
  }

  get mayBeMapped(): readonly InodeNumber[] {
    return this.entries.uses.filesWith("mappable");
  }

  isShared(ino: InodeNumber): boolean {
    // A change that has to wait for the lease finds what others did meanwhile.
    return this.leases.wasGivenBack(ino) || !this.leases.mayChange(ino);
  }

  isOpen(ino: InodeNumber): boolean {
    return this.references.isOpen(ino);
  }

  knownSizeBytes(ino: InodeNumber): number {
    return this.state.peekInode(ino)?.inode?.sizeBytes ?? 0;
  }

  mayDropLastPage(ino: InodeNumber, sizeBytes: number): boolean {
    const mayVoidCut = this.kernelPages.mayHaveMore(ino, sizeBytes) || this.content.reads.cuts.isHolding(ino);
    // Under a lease without a break, nobody else has extended the file since its pages came.
    const mayGrow = this.state.peekInode(ino)?.hasPages !== true || this.entries.uses.has(ino, "directWriter");
    return mayGrow && !mayVoidCut && !this.entries.uses.has(ino, "cachedWriter");
  }

  isOpenForWriting(ino: InodeNumber): boolean {
    return this.entries.isOpenForWriting(ino);
  }

  mayHaveSetId(ino: InodeNumber): boolean {
    const inode = this.state.peekInode(ino)?.inode ?? this.rangeLeases.inodeOf(ino);
    return !inode || (inode.mode & (setUid | setGid)) !== 0;
  }

  hasTrash(): boolean {
    return this.quotas.hasTrash;
  }

  seek(handle: number, offsetBytes: number, whence: number): Awaitable<number> {
    const file = this.openFiles.files.get(handle);
    return this.content.mapped.after(file.ino, () => this.ranges.seek(file, offsetBytes, whence));
  }

  copyRange(
    source: number,
    sourceOffsetBytes: number,
    target: number,
    targetOffsetBytes: number,
    lengthBytes: number,
    caller: Caller,
    advance?: QuotaAdvance,
  ): Awaitable<number> {
    const [from, to, { mapped }] = [this.openFiles.files.get(source), this.openFiles.files.get(target), this.content];
    const copy = (): Awaitable<number> => this.ranges.copy(from, sourceOffsetBytes, to, targetOffsetBytes, lengthBytes, caller, advance);
    this.sizes.grown(to.ino);
    return mapped.after(from.ino, () => mapped.after(to.ino, copy));
  }

  /**
   * Shares bytes of a snapshot, and returns how many: `cloneBytesMax` at most. The caller vouches
   * that the file has extents there, that the range lies inside it, and that the user may read it.
   * Fails with CROSS_DEVICE for a target in another shard. If the snapshot is gone, the next flush
   * or sync reports that.
   */
  copyFromView(source: ViewedRange, target: number, targetOffsetBytes: number, caller: Caller): Awaitable<number> {
    return this.ranges.copyFromView(source, this.openFiles.files.get(target), targetOffsetBytes, caller);
  }

  openDirectory(ino: InodeNumber, _flags: number, caller: Caller): Awaitable<OpenFile> {
    this.load.counting?.inDirectory(caller, ino);
    return this.openFiles.openDirectory(ino, caller);
  }

  readDirectory(handle: number, cookie: number, withAttributes: boolean, take: (entry: DirectoryEntry) => boolean): Awaitable<void> {
    this.openFiles.used(handle);
    return this.listing.read(this.openFiles.directories.get(handle), cookie, withAttributes, take);
  }

  releaseDirectory(handle: number): void {
    const ino = this.openFiles.releaseDirectory(handle);
    if (ino !== null) this.kernelPages.closed(ino);
  }

  syncDirectory(handle: number): Awaitable<void> {
    return this.openFiles.syncDirectory(this.openFiles.directories.get(handle));
  }

  withdraw(change: Promise<unknown>): void {
    this.tree.withdraw(change);
  }

  lacksName(parent: InodeNumber, name: Name, caller: Caller): boolean {
    return !this.late.isPending && this.tree.lacksName(parent, name, caller);
  }

  missingNameMs(parent: InodeNumber): number {
    return this.entries.missingNameMs(parent);
  }

  lacksXattr(ino: InodeNumber, name: string): boolean {
    // The kernel asks before a write.
    if (name === capabilityName && this.rangeLeases.inodeOf(ino) !== null) return true;
    return !this.late.isPending && this.tree.lacksXattr(ino, name);
  }

  getXattr(ino: InodeNumber, name: string): Awaitable<Uint8Array> {
    return this.tree.getXattr(ino, name);
  }

  capabilityBytes(ino: InodeNumber): Awaitable<number> {
    return this.tree.capabilityBytes(ino);
  }

  setXattr(ino: InodeNumber, name: string, value: Uint8Array, flags: number, killSetGid: boolean, caller: Caller): Awaitable<void> {
    this.load.counting?.onFile(caller, ino);
    return this.tree.setXattr(ino, name, value, flags, killSetGid, caller);
  }

  listXattr(ino: InodeNumber, caller: Caller): Awaitable<readonly string[]> {
    return this.tree.listXattr(ino, caller);
  }

  removeXattr(ino: InodeNumber, name: string, caller: Caller): Awaitable<void> {
    return this.tree.setXattr(ino, name, null, 0, false, caller);
  }

  access(ino: InodeNumber, mask: number, caller: Caller): Awaitable<void> {
    return this.tree.access(ino, mask, caller);
  }

  knownToKernel(): readonly InodeNumber[] {
    return this.references.lookedUp();
  }

  statistics(ino?: InodeNumber): Promise<FileSystemStatistics> {
    this.references.reapDeferred();
    return ino !== undefined && this.quotas.isOn ? this.quotas.narrowed(this.recentStatistics.get(), ino) : this.recentStatistics.get();
  }

  whenDurable(scope?: DurableScope): Awaitable<void> {
    const own = this.openFiles.whenDurable(scope);
    return typeof scope === "number" ? this.ranged.sync(scope, own) : own;
  }

  async syncAll(isUnheard = false): Promise<void> {
    await (this.content.mapped.whenAllStored()?.then(() => this.content.atimes.sendAll()) ?? this.content.atimes.sendAll());
    if (!this.durability.isAllDurable) await this.durability.whenDurable();
    const error = isUnheard ? null : this.openFiles.errors.takeAnywhere();
    if (error !== null) throw error;
  }

  /**
   * Reaps what only this mount kept alive, and waits until everything is durable. The remote stays
   * open: its owner closes it.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    // A late change may still give a name to a file without one.
    if (this.late.isPending) await this.durability.whenDurable();
    if (!this.options.isReadOnly) this.references.reapAll();
    this.lazyAtimes.close();
    this.shares.close();
    await Promise.all([this.pool.close(), this.fetcher.prefetch.close()]);
    await Promise.all([this.quotas.close(), this.syncAll()]);
  }
}
