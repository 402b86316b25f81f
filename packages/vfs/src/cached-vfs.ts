/**
 * A Vfs that keeps a part of the file system's state, runs every change on it at once, and sends it
 * on to the server in order.
 *
 * So a call waits only for what is not cached; a change is answered before it is durable, and sync
 * waits for durability. This file only joins the parts: names and attributes (tree.ts), handles
 * (open-files.ts), bytes (file-content.ts, file-ranges.ts), listings (directory-listing.ts), and
 * what the session reports (session-events.ts).
 * Invariant: after `close` has resolved everything that was answered is durable, or `close` has
 * thrown.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Logger, Name } from "@cfs/core";
import { setGid, setUid } from "@cfs/namespace";
import type { TrashId } from "@cfs/namespace";
import { LiveTree } from "./applier/live-tree.ts";
import { Fetcher } from "./cache/fetcher.ts";
import { LazyAtimes } from "./cache/lazy-atimes.ts";
import { PartialState } from "./cache/partial-state.ts";
import { DirectoryPrefetch } from "./cache/prefetch.ts";
import { RecentStatistics } from "./cache/recent-statistics.ts";
import { WalkAhead } from "./cache/walk-ahead.ts";
import type { CachedVfsHoldings, CachedVfsParts } from "./cached-vfs-parts.ts";
import { Attempts } from "./commands/attempts.ts";
import { CommandRunner } from "./commands/command-runner.ts";
import { Durability } from "./commands/durability.ts";
import { InodeNumbers } from "./commands/inode-numbers.ts";
import { SendWindow } from "./commands/send-window.ts";
import { SpaceGate } from "./commands/space-gate.ts";
import { WriteMemory } from "./commands/write-memory.ts";
import { WriteRuns } from "./commands/write-runs.ts";
import { Leases } from "./leases/leases.ts";
import { Seals } from "./leases/seals.ts";
import { forgetLease, givingBack } from "./leases/slot-forgetting.ts";
import type { SlotForgettingParts } from "./leases/slot-forgetting.ts";
import { LoadMeter } from "./load-meter.ts";
import { DirectoryListing } from "./operations/directory-listing.ts";
import { Entries } from "./operations/entries.ts";
import { FileContent } from "./operations/file-content.ts";
import { FileLocks } from "./operations/file-locks.ts";
import { FileRanges } from "./operations/file-ranges.ts";
import { NameSwaps } from "./operations/name-swaps.ts";
import { OpenFiles } from "./operations/open-files.ts";
import type { Created } from "./operations/open-files.ts";
import { ReadPermits } from "./operations/read-permits.ts";
import { References } from "./operations/references.ts";
import { sortedListing } from "./operations/sorted-listing.ts";
import type { SortedListing } from "./operations/sorted-listing.ts";
import { Tree } from "./operations/tree.ts";
import { Conflicts } from "./outages/conflicts.ts";
import { LateChanges } from "./outages/late-changes.ts";
import { sessionEvents } from "./outages/session-events.ts";
import { QuotaGate } from "./quotas/quota-gate.ts";
import { quotasOf } from "./quotas/quota-remote.ts";
import type { DataReader, Remote } from "./remote.ts";
import { inlinePrefetchOptions, namePrefetchOptions, withDefaults } from "./vfs-options.ts";
import type { CachedVfsOptions, CachedVfsSettings } from "./vfs-options.ts";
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
  Invalidation,
  LockRange,
  NewNode,
  OpenFile,
  QuotaAdvance,
  ReadResult,
  VfsWait,
  ViewedRange,
  WriteOptions,
} from "./vfs.ts";

export class CachedVfs implements GuardedVfs {
  onInvalidate: ((what: Invalidation, done?: () => void) => void) | null = null;
  /** Late changes of this mount that were not applied as they were made. */
  readonly conflicts: Conflicts;
  /** For clones and restores. */
  readonly liveTree: LiveTree;
  readonly load: LoadMeter;
  readonly permits: ReadPermits;
  readonly quotas: QuotaGate;
  readonly listing: DirectoryListing;
  readonly sorted: SortedListing;
  readonly swaps: NameSwaps;
  readonly #remote: Remote;
  readonly #late: LateChanges;
  readonly #options: CachedVfsOptions;
  readonly #durability: Durability;
  readonly #lazyAtimes: LazyAtimes;
  readonly #statistics: RecentStatistics;
  readonly #state: PartialState;
  readonly #fetcher: Fetcher;
  readonly #pool: WriteMemory;
  readonly #references: References;
  readonly #tree: Tree;
  readonly #open: OpenFiles;
  readonly #content: FileContent;
  readonly #ranges: FileRanges;
  readonly #entries: Entries;
  readonly leases: Leases;
  readonly #forgetting: SlotForgettingParts;
  readonly #locks: FileLocks;
  #closing: Promise<void> | null = null;

  constructor(parts: CachedVfsParts, settings: CachedVfsSettings = {}) {
    const { remote, clock, logger, handOver } = parts;
    const options = withDefaults(settings);
    const leases: Leases = (this.leases = new Leases({
      ...givingBack(clock, options.pageBytes, () => this.#forgetting),
      take: (wanted) => remote.takeLeases(wanted),
      isDark: (key) => remote.dark?.has(key) === true,
      // Before late changes the kernel was told to forget everything, and it has got nothing since.
      forget: (key, keep, gate) => (this.#late.isPending ? Promise.resolve() : forgetLease(this.#forgetting, key, keep, gate)),
    }));
    const lazyAtimes = (this.#lazyAtimes = new LazyAtimes(clock));
    const entries = (this.#entries = new Entries({ leases, lazyAtimes }, options));
    const window = parts.isShared === true ? new SendWindow(clock) : null;
    const durability = new Durability({ memoryBytesMax: options.writeBytesMax, writeCountMax: options.writeCountMax, window, remote });
    const state = (this.#state = new PartialState(options.cache, leases, () => durability.durableSeq, remote.top?.root));
    const fetcher = new Fetcher({ remote, state, durability, leases });
    const attempts = new Attempts((missing, forChange) => fetcher.fetch(missing, forChange), leases, handOver);
    const numbers = new InodeNumbers({ remote, logger, leases });
    const commands = new CommandRunner({ remote, clock, state, durability, numbers, attempts, handOver }, options);
    const references = (this.#references = new References({ state, commands, entries, durability, handOver, clock, vfs: this }));
    const pool = new WriteMemory({ clock, logger, slabs: parts.slabs }, { bytesMax: options.poolBytesMax });
    const space = new SpaceGate({ remote, durability });
    const quotas = (this.quotas = new QuotaGate({ ...parts, remote: quotasOf(remote), durability, reap: () => references.reapDeferred() }));
    const seals = new Seals(entries);
    const reader: DataReader = parts.reader ?? { read: ({ ino }, ...range) => remote.read(ino, ...range) };
    const locks = (this.#locks = new FileLocks(remote, handOver));
    const runs = new WriteRuns({ remote, commands, durability, pool });
    const content = new FileContent(
      { ...parts, reader, state, commands, attempts, runs, space, leases, locks, seals, quotas, lazyAtimes },
      options,
    );
    const tree = new Tree({ state, durability, commands, attempts, references, content, entries, seals, quotas, locks });
    const forgetting: SlotForgettingParts = (this.#forgetting = {
      remote,
      state,
      durability,
      references,
      entries,
      leases,
      clock,
      invalidate: (what, done) => (this.onInvalidate === null ? done() : this.onInvalidate(what, done)),
    });
    [this.#remote, this.#options, this.sorted] = [remote, options, sortedListing(this, remote)];
    [this.#durability, this.#fetcher, this.#pool] = [durability, fetcher, pool];
    this.#statistics = new RecentStatistics({ remote, durability, clock });
    [this.#tree, this.#content] = [tree, content];
    this.#open = new OpenFiles(
      { state, durability, commands, attempts, references, content, tree, entries, seals, leases, locks, remote, clock, handOver },
      options,
    );
    this.#ranges = new FileRanges({ remote, state, commands, attempts, space, content, seals, quotas, locks });
    const walk = new WalkAhead({ fetcher, state, leases, clock }, Math.min(options.cache.inodes, options.cache.names) / 8);
    this.listing = new DirectoryListing({ state, fetcher, attempts, references, content, entries, walk });
    fetcher.namePrefetch = new DirectoryPrefetch({ fetcher, state, clock, logger }, namePrefetchOptions(options));
    fetcher.inlinePrefetch = new DirectoryPrefetch({ fetcher, state, clock, logger }, inlinePrefetchOptions(options));
    if (parts.inherited !== undefined) durability.inherit(parts.inherited);
    this.#listenToParts(seals, logger);
    const { errors } = this.#open;
    const conflicts = (this.conflicts = new Conflicts({ remote, state, errors, clock, logger }));
    this.swaps = new NameSwaps({ state, durability, commands, tree, errors });
    const ids = parts.ids ?? null;
    const late = (this.#late = new LateChanges({ state, commands, attempts, content, durability, references, conflicts, logger, ids }));
    this.liveTree = new LiveTree({ ...this.#forgetting, fetcher, attempts, commands, tree, quotas, content, errors, ranges: this.#ranges });
    const invalidate = (what: Invalidation): void => this.onInvalidate?.(what);
    const load = (this.load = new LoadMeter(clock));
    const permits = (this.permits = new ReadPermits({ state, attempts, leases, content, load }));
    const told = { forgetting, attempts, permits, content, numbers, locks, errors, late, conflicts };
    remote.listener = sessionEvents({ ...told, logger, invalidate, load });
  }

  #listenToParts(seals: Seals, logger: Logger): void {
    this.#references.onClosed = (ino) => this.#remote.closed(ino);
    this.#references.inherit();
    this.#durability.onWait = () => this.#remote.hurry();
    this.#lazyAtimes.onDue = () => {
      this.#content
        .sendAtimes()
        .catch((reason: unknown) => logger.warn("access times were not sent", { reason: CfsError.from(reason).message }));
    };
    this.#entries.onStaleAttributes = (ino, done) => {
      if (this.onInvalidate === null) done?.();
      else this.onInvalidate({ kind: "attributes", ino }, done);
    };
    seals.onRefusedPages = (ino) => this.onInvalidate?.({ kind: "inode", ino });
  }

  get root(): InodeNumber {
    return this.#state.root;
  }

  get holdings(): CachedVfsHoldings {
    return {
      ...this.#state.held,
      lookedUpInodes: this.#references.lookedUpCount,
      openFiles: this.#open.files.size + this.#open.directories.size,
      undurableBytes: this.#durability.memoryBytes,
      poolBytes: this.#pool.slabBytes,
    };
  }

  lookup(parent: InodeNumber, name: Name, caller: Caller, isLocking?: boolean): Awaitable<Entry> {
    const result = this.#tree.lookup(parent, name, caller, isLocking === true ? this.#forgetting.remote.dark : undefined);
    return this.load.counting?.naming(caller, parent, result) ?? result;
  }

  forget(ino: InodeNumber, count: number): void {
    this.#references.forget(ino, count);
  }

  lookupCount(ino: InodeNumber): number {
    return this.#references.lookupCount(ino);
  }

  getAttributes(ino: InodeNumber, isExact = true): Awaitable<Entry> {
    return this.#tree.getAttributes(ino, isExact);
  }

  setAttributes(ino: InodeNumber, change: AttributeChange, caller: Caller): Awaitable<Entry> {
    this.load.counting?.onFile(caller, ino);
    return this.#tree.setAttributes(ino, change, caller);
  }

  setFlags(ino: InodeNumber, flags: number, caller: Caller): Awaitable<void> {
    return this.#tree.setFlags(ino, flags, caller);
  }

  readSymlink(ino: InodeNumber): Awaitable<Uint8Array> {
    return this.#tree.readSymlink(ino);
  }

  makeNode(parent: InodeNumber, name: Name, node: NewNode, caller: Caller): Awaitable<Entry> {
    const result = this.#tree.makeNode(parent, name, node, caller);
    return this.load.counting?.naming(caller, parent, result) ?? result;
  }

  link(ino: InodeNumber, parent: InodeNumber, name: Name, caller: Caller): Awaitable<Entry> {
    this.load.counting?.inDirectory(caller, parent);
    return this.#tree.link(ino, parent, name, caller);
  }

  /** As `link`, for an entry of the trash. The caller tells the kernel. */
  restore(id: TrashId, parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    return this.#tree.restore(id, parent, name, caller);
  }

  unlink(parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    this.load.counting?.inDirectory(caller, parent);
    return this.#tree.unlink(parent, name, false, caller);
  }

  removeDirectory(parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    this.load.counting?.inDirectory(caller, parent);
    return this.#tree.unlink(parent, name, true, caller);
  }

  rename(parent: InodeNumber, name: Name, newParent: InodeNumber, newName: Name, flags: number, caller: Caller): Awaitable<void> {
    this.load.counting?.inDirectory(caller, parent);
    return this.#tree.rename(parent, name, newParent, newName, flags, caller);
  }

  open(ino: InodeNumber, flags: number, caller: Caller): Awaitable<OpenFile> {
    return this.#open.open(ino, flags, caller);
  }

  create(parent: InodeNumber, name: Name, node: NewNode, flags: number, caller: Caller): Awaitable<Created> {
    const result = this.#open.create(parent, name, node, flags, caller);
    return this.load.counting?.naming(caller, parent, result) ?? result;
  }

  createUnnamed(parent: InodeNumber, node: NewNode, flags: number, caller: Caller): Awaitable<Created> {
    return this.#open.createUnnamed(parent, node, flags, caller);
  }

  read(handle: number, offsetBytes: number, lengthBytes: number, wait?: VfsWait, caller?: Caller): Awaitable<ReadResult> {
    const { suspensionCount } = this.#late;
    const file = this.#open.files.get(handle);
    this.#locks.refuseIfLost(file);
    const result = this.#content.read(file, offsetBytes, lengthBytes, wait);
    this.load.counting?.reading(caller ?? file.caller, file.ino, result);
    if (!(result instanceof Promise)) return result;
    this.permits.offer(file);
    return result.then((read) => {
      if (suspensionCount === this.#late.suspensionCount && !this.#locks.isLost(file)) return read;
      // It has the new bytes, but ends at the size from before the suspension, or lacks its lock.
      read.release();
      return this.read(handle, offsetBytes, lengthBytes, wait, caller);
    });
  }

  write(handle: number, offsetBytes: number, data: Uint8Array, options: WriteOptions): Awaitable<number> {
    const file = this.#open.files.get(handle);
    this.load.counting?.onFile(options.caller ?? file.caller, file.ino, data.length);
    return this.#content.write(file, offsetBytes, data, options);
  }

  guardChanges(handle: number, guard: ChangeGuard): void {
    this.#open.files.get(handle).guard = guard;
  }

  takeError(handle: number): CfsError | null {
    const file = this.#open.files.get(handle);
    const taken = this.#open.errors.take(file.ino, file.errorsSeen);
    file.errorsSeen = taken?.seen ?? file.errorsSeen;
    return taken?.error ?? null;
  }

  flush(handle: number, lockOwner: string): Awaitable<void> {
    const file = this.#open.files.get(handle);
    const unlocked = this.#locks.flush(file, lockOwner);
    if (unlocked instanceof Promise) return unlocked.then(() => this.#open.report(file));
    this.#open.report(file);
  }

  lock(handle: number, lock: LockRange, waits: boolean, wait?: VfsWait): Awaitable<void> {
    return this.#locks.set(this.#open.files.get(handle), lock, waits, wait);
  }

  unlock(handle: number, lock: LockRange): Awaitable<void> {
    return this.#locks.unlock(this.#open.files.get(handle), lock);
  }

  testLock(handle: number, lock: LockRange): Awaitable<LockRange | null> {
    return this.#locks.test(this.#open.files.get(handle), lock);
  }

  sync(handle: number, _dataOnly: boolean): Awaitable<void> {
    const file = this.#open.files.get(handle);
    this.load.counting?.onFile(file.caller, file.ino);
    return this.#open.sync(file);
  }

  release(handle: number): Awaitable<void> {
    const file = this.#open.release(handle);
    return file === null ? undefined : this.#locks.release(file);
  }

  allocate(handle: number, mode: number, offsetBytes: number, lengthBytes: number, caller: Caller): Awaitable<void> {
    return this.#ranges.allocate(this.#open.files.get(handle), mode, offsetBytes, lengthBytes, caller);
  }

  /** Of these a kernel may hold bytes that were not written yet. */
  get openForWriting(): readonly InodeNumber[] {
    return this.#entries.openForWriting;
  }

  get mayBeMapped(): readonly InodeNumber[] {
    return this.#open.mayBeMapped;
  }

  isShared(ino: InodeNumber): boolean {
    // A change that has to wait for the lease finds what others did meanwhile.
    return this.leases.wasGivenBack(ino) || !this.leases.mayChange(ino);
  }

  isOpenForWriting(ino: InodeNumber): boolean {
    return this.#entries.isOpenForWriting(ino);
  }

  mayHaveSetId(ino: InodeNumber): boolean {
    const inode = this.#state.peekInode(ino)?.inode;
    return !inode || (inode.mode & (setUid | setGid)) !== 0;
  }

  seek(handle: number, offsetBytes: number, whence: number): Awaitable<number> {
    return this.#ranges.seek(this.#open.files.get(handle), offsetBytes, whence);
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
    const { files } = this.#open;
    return this.#ranges.copy(files.get(source), sourceOffsetBytes, files.get(target), targetOffsetBytes, lengthBytes, caller, advance);
  }

  /**
   * Shares bytes of a snapshot, and returns how many: `cloneBytesMax` at most. The caller vouches
   * that the file has extents there, that the range lies inside it, and that the user may read it.
   * Fails with CROSS_DEVICE for a target in another shard. If the snapshot is gone, the next flush
   * or sync reports that.
   */
  copyFromView(source: ViewedRange, target: number, targetOffsetBytes: number, caller: Caller): Awaitable<number> {
    return this.#ranges.copyFromView(source, this.#open.files.get(target), targetOffsetBytes, caller);
  }

  openDirectory(ino: InodeNumber, _flags: number, caller: Caller): Awaitable<OpenFile> {
    this.load.counting?.inDirectory(caller, ino);
    return this.#open.openDirectory(ino, caller);
  }

  readDirectory(handle: number, cookie: number, withAttributes: boolean, take: (entry: DirectoryEntry) => boolean): Awaitable<void> {
    return this.listing.read(this.#open.directories.get(handle), cookie, withAttributes, take);
  }

  releaseDirectory(handle: number): void {
    this.#open.releaseDirectory(handle);
  }

  syncDirectory(handle: number): Awaitable<void> {
    return this.#open.sync(this.#open.directories.get(handle));
  }

  withdraw(change: Promise<unknown>): void {
    this.#tree.withdraw(change);
  }

  lacksName(parent: InodeNumber, name: Name, caller: Caller): boolean {
    return !this.#late.isPending && this.#tree.lacksName(parent, name, caller);
  }

  missingNameMs(parent: InodeNumber): number {
    return this.#entries.missingNameMs(parent);
  }

  lacksXattr(ino: InodeNumber, name: string): boolean {
    return !this.#late.isPending && this.#tree.lacksXattr(ino, name);
  }

  getXattr(ino: InodeNumber, name: string): Awaitable<Uint8Array> {
    return this.#tree.getXattr(ino, name);
  }

  capabilityBytes(ino: InodeNumber): Awaitable<number> {
    return this.#tree.capabilityBytes(ino);
  }

  setXattr(ino: InodeNumber, name: string, value: Uint8Array, flags: number, killSetGid: boolean, caller: Caller): Awaitable<void> {
    this.load.counting?.onFile(caller, ino);
    return this.#tree.setXattr(ino, name, value, flags, killSetGid, caller);
  }

  listXattr(ino: InodeNumber, caller: Caller): Awaitable<readonly string[]> {
    return this.#tree.listXattr(ino, caller);
  }

  removeXattr(ino: InodeNumber, name: string, caller: Caller): Awaitable<void> {
    return this.#tree.setXattr(ino, name, null, 0, false, caller);
  }

  access(ino: InodeNumber, mask: number, caller: Caller): Awaitable<void> {
    return this.#tree.access(ino, mask, caller);
  }

  knownToKernel(): readonly InodeNumber[] {
    return this.#references.lookedUp();
  }

  statistics(ino?: InodeNumber): Promise<FileSystemStatistics> {
    this.#references.reapDeferred();
    return ino !== undefined && this.quotas.isOn ? this.quotas.narrowed(this.#statistics.get(), ino) : this.#statistics.get();
  }

  whenDurable(scope?: DurableScope): Awaitable<void> {
    return this.#open.whenDurable(scope);
  }

  async syncAll(): Promise<void> {
    await this.#content.sendAtimes();
    if (!this.#durability.isAllDurable) await this.#durability.whenDurable();
    const error = this.#open.errors.takeAnywhere();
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
    if (this.#late.isPending) await this.#durability.whenDurable();
    if (!this.#options.isReadOnly) this.#references.reapAll();
    this.#lazyAtimes.close();
    await Promise.all([this.#pool.close(), this.#fetcher.namePrefetch?.close(), this.#fetcher.inlinePrefetch?.close()]);
    await Promise.all([this.quotas.close(), this.syncAll()]);
  }
}
