/** Builds the parts of a `CachedVfs`, and connects them with each other and with the session. */
import { CfsError } from "@cfs/core";
import type { InodeNumber, LeaseKey, Logger } from "@cfs/core";
import { DirectoryShares } from "@cfs/guesses";
import { LiveTree } from "./applier/live-tree.ts";
import { Durability } from "./backlog/durability.ts";
import { Pacer } from "./backlog/pacer.ts";
import { freeingShape, SendWindow } from "./backlog/send-window.ts";
import { Fetcher } from "./cache/fetcher.ts";
import { LazyAtimes } from "./cache/lazy-atimes.ts";
import { OriginLooks } from "./cache/origin-looks.ts";
import { PartialState } from "./cache/partial-state.ts";
import { RecentStatistics } from "./cache/recent-statistics.ts";
import type { CachedVfsParts } from "./cached-vfs-parts.ts";
import { Attempts } from "./commands/attempts.ts";
import { CommandRunner } from "./commands/command-runner.ts";
import { InodeNumbers } from "./commands/inode-numbers.ts";
import type { LockGuard } from "./commands/lock-guard.ts";
import { RootFiles } from "./commands/root-files.ts";
import { SpaceGate } from "./commands/space-gate.ts";
import { WriteMemory } from "./commands/write-memory.ts";
import { WriteRuns } from "./commands/write-runs.ts";
import { Conflicts } from "./conflicts/conflicts.ts";
import { LostFound } from "./conflicts/lost-found.ts";
import { Entries } from "./kernel/entries.ts";
import { KernelPages } from "./kernel/kernel-pages.ts";
import { OpenSizes } from "./kernel/open-sizes.ts";
import { References } from "./kernel/references.ts";
import { forgetLease, givingBack } from "./kernel/slot-forgetting.ts";
import type { SlotForgettingParts } from "./kernel/slot-forgetting.ts";
import { WrittenPages } from "./kernel/written-pages.ts";
import { Leases } from "./leases/leases.ts";
import { DirectoryListing } from "./operations/directory-listing.ts";
import { FileContent } from "./operations/file-content.ts";
import { FileLocks } from "./operations/file-locks.ts";
import { FileRanges } from "./operations/file-ranges.ts";
import { LoadMeter } from "./operations/load-meter.ts";
import { NameSwaps } from "./operations/name-swaps.ts";
import { OpenFiles } from "./operations/open-files.ts";
import { ReadPermits } from "./operations/read-permits.ts";
import type { ReadPermitsParts } from "./operations/read-permits.ts";
import { Seals } from "./operations/seals.ts";
import { StoredFiles } from "./operations/stored-files.ts";
import { Tree } from "./operations/tree.ts";
import { LateChanges } from "./outages/late-changes.ts";
import { quotasOf } from "./ports/quota-remote.ts";
import type { Remote } from "./ports/remote.ts";
import type { Invalidation } from "./ports/vfs.ts";
import { QuotaGate } from "./quotas/quota-gate.ts";
import { sessionEvents } from "./session-events.ts";
import { RangedContent } from "./ranges/ranged-content.ts";
import { RangeLeases } from "./ranges/range-leases.ts";
import { withDefaults } from "./vfs-options.ts";
import type { CachedVfsOptions, CachedVfsSettings } from "./vfs-options.ts";

interface KernelParts extends Pick<SlotForgettingParts, "invalidate" | "kernelPages" | "onUnleased"> {
  readonly writtenPages: WrittenPages;
  readonly sizes: OpenSizes;
}

export abstract class VfsAssembly {
  onInvalidate: ((what: Invalidation, done?: () => void) => void) | null = null;
  /** Late changes of this mount that were not applied as they were made. */
  readonly conflicts: Conflicts;
  /** For refused changes. */
  readonly lostFound: LostFound;
  /** For clones and restores. */
  readonly liveTree: LiveTree;
  readonly load: LoadMeter;
  readonly permits: ReadPermits;
  readonly quotas: QuotaGate;
  readonly listing: DirectoryListing;
  readonly swaps: NameSwaps;
  readonly lockGuard: LockGuard;
  protected readonly remote: Remote;
  protected readonly late: LateChanges;
  protected readonly options: CachedVfsOptions;
  protected readonly durability: Durability;
  protected readonly lazyAtimes: LazyAtimes;
  protected readonly recentStatistics: RecentStatistics;
  protected readonly state: PartialState;
  protected readonly fetcher: Fetcher;
  protected readonly pool: WriteMemory;
  protected readonly references: References;
  protected readonly tree: Tree;
  protected readonly openFiles: OpenFiles;
  protected readonly content: FileContent;
  protected readonly ranges: FileRanges;
  protected readonly entries: Entries;
  readonly leases: Leases;
  protected readonly kernelPages: KernelPages;
  protected readonly sizes: OpenSizes;
  protected readonly rangeLeases: RangeLeases;
  protected readonly ranged: RangedContent;
  protected readonly forgetting: SlotForgettingParts;
  protected readonly shares: DirectoryShares;
  protected readonly locks: FileLocks;
  protected readonly stored: StoredFiles;

  constructor(parts: CachedVfsParts, settings: CachedVfsSettings = {}) {
    const { remote, clock, logger, handOver } = parts;
    const options = withDefaults(settings);
    const leases: Leases = (this.leases = new Leases({
      clock,
      ...givingBack(() => this.forgetting),
      take: (wanted) => remote.takeLeases(wanted),
      isDark: (key) => remote.dark?.has(key) === true,
      // Before late changes the kernel was told to forget everything, and it has got nothing since.
      forget: (key, keep, gate) => (this.late.isPending ? Promise.resolve() : forgetLease(this.forgetting, key, keep, gate)),
    }));
    const [lazyAtimes, origins] = [(this.lazyAtimes = new LazyAtimes(clock)), new OriginLooks({ remote, clock, state: () => this.state })];
    const entries = (this.entries = new Entries({ clock, leases, lazyAtimes, origins }, options));
    const windows = {
      window: parts.isShared === true ? new SendWindow(clock) : null,
      freeingWindow: new SendWindow(clock, freeingShape),
      pacer: new Pacer(clock),
    };
    const durability = new Durability({ memoryBytesMax: options.writeBytesMax, writeCountMax: options.writeCountMax, ...windows, remote });
    const state = (this.state = new PartialState(options.cache, leases, () => durability.durableSeq, remote.top?.root));
    this.shares = this.#shareDirectories(parts);
    const fetcher = new Fetcher({ clock, remote, state, durability, leases }, options.cache);
    const attempts = new Attempts((missing, forChange) => fetcher.fetch(missing, forChange), leases, handOver);
    const numbers = new InodeNumbers({ remote, logger, leases });
    const commands = new CommandRunner({ remote, clock, state, durability, numbers, attempts, handOver }, options);
    const references = (this.references = new References({ state, commands, entries, durability, handOver, clock, vfs: this }));
    const pool = new WriteMemory({ clock, logger, slabs: parts.slabs }, { bytesMax: options.poolBytesMax });
    const space = new SpaceGate({ remote, durability });
    const quotas = (this.quotas = new QuotaGate({ ...parts, remote: quotasOf(remote), durability, reap: () => references.reapDeferred() }));
    const seals = new Seals(entries);
    const reader = (this.stored = new StoredFiles({ ...parts, state, durability, attempts, fetcher, leases }, options.cache.inodes * 0.9));
    const locks = (this.locks = new FileLocks(remote, handOver));
    const runs = new WriteRuns({ remote, attempts, commands, durability, pool });
    const rangeLeases = (this.rangeLeases = new RangeLeases({ remote, leases, clock, logger }));
    const { writtenPages, sizes, ...toKernel } = this.#kernelParts(parts, options, attempts);
    [this.kernelPages, this.sizes] = [toKernel.kernelPages, sizes];
    const writing = { rangeLeases, remote, state, attempts, commands, runs, space, quotas, writtenPages, durability };
    const ranged = (this.ranged = new RangedContent({ ...writing, lastErrorOf: (ino) => this.openFiles.errors.lastOf(ino) }));
    const kernel = { ...toKernel, sizes, pool, uses: entries.uses, errors: () => this.openFiles.errors, conflicts: () => this.conflicts };
    const content = new FileContent(
      { ...parts, ...kernel, reader, state, commands, attempts, runs, ranged, space, leases, locks, seals, quotas, lazyAtimes, origins },
      options,
    );
    const rootFiles = new RootFiles({ remote, clock });
    const tree = new Tree({ state, durability, commands, attempts, references, content, entries, seals, quotas, locks, rootFiles });
    const forgetting = (this.forgetting = { remote, state, durability, references, entries, leases, clock, ...toKernel });
    [this.remote, this.options, this.tree, this.content] = [remote, options, tree, content];
    [this.durability, this.fetcher, this.pool, this.lockGuard] = [durability, fetcher, pool, commands.lockGuard];
    this.recentStatistics = new RecentStatistics({ remote, durability, clock });
    this.openFiles = new OpenFiles(
      { state, durability, commands, attempts, references, content, tree, entries, seals, leases, locks, remote, clock, handOver },
      options,
    );
    this.ranges = new FileRanges({ remote, state, commands, attempts, space, content, seals, quotas, locks });
    this.listing = new DirectoryListing({ state, fetcher, attempts, references, content, entries });
    if (parts.inherited !== undefined) durability.inherit(parts.inherited);
    this.#listenToParts(seals, logger);
    const { errors } = this.openFiles;
    const conflicts = (this.conflicts = new Conflicts({ remote, state, errors, clock, logger }));
    this.swaps = new NameSwaps({ state, durability, commands, tree, errors });
    this.lostFound = new LostFound({ ...parts, state, commands });
    const late = (this.late = new LateChanges({ ...parts, state, commands, attempts, content, durability, references, conflicts }));
    this.liveTree = new LiveTree({ ...this.forgetting, fetcher, attempts, commands, tree, quotas, content, errors, ranges: this.ranges });
    const load = (this.load = new LoadMeter(clock));
    const readsPlainly: ReadPermitsParts["readsPlainly"] = (file) =>
      this.openFiles.files.has(file.handle) && !locks.isLost(file) && !reader.usesCache(file.ino);
    const permits = (this.permits = new ReadPermits({ state, attempts, leases, content, entries, load, readsPlainly }));
    const told = { shares: this.shares, forgetting, rangeLeases, attempts, permits, content, numbers, locks, errors, late, conflicts };
    remote.listener = sessionEvents({ ...told, logger, invalidate: (what) => this.onInvalidate?.(what), load, openFiles: this.openFiles });
  }

  #shareDirectories({ clock, remote }: CachedVfsParts): DirectoryShares {
    const { state, leases } = this;
    state.canShare = () => remote.sharesWork === true;
    const isInUse = (key: LeaseKey): boolean => state.isInUse(key as InodeNumber);
    return (state.shares = new DirectoryShares({ clock, leases, isInUse, filesOf: (key) => state.filesOf(key) }));
  }

  #kernelParts({ clock, remote }: CachedVfsParts, options: CachedVfsOptions, attempts: Attempts): KernelParts {
    const invalidate: KernelParts["invalidate"] = (what, done) => (this.onInvalidate === null ? done() : this.onInvalidate(what, done));
    return {
      invalidate,
      writtenPages: new WrittenPages({ clock, invalidate }, options),
      kernelPages: new KernelPages({ invalidate, isOpen: (ino) => this.references.isOpen(ino) }, options),
      sizes: new OpenSizes({ clock, remote, state: this.state, attempts, leases: this.leases, invalidate }),
      onUnleased: (inos) => this.#followSizes(inos),
    };
  }

  /**
   * Not where this mount writes at offsets: its requests would end the range leases of all writers.
   */
  #followSizes(inos: readonly InodeNumber[]): void {
    const wanted = this.onInvalidate === null ? [] : inos.filter((ino) => this.leases.wasTaken(ino));
    const followed = new Set([...this.openFiles.onlyRead(wanted), ...wanted.filter((ino) => this.sizes.isLog(ino))]);
    for (const ino of followed) this.sizes.follow(ino).catch(() => undefined); // It never rejects.
  }

  #listenToParts(seals: Seals, logger: Logger): void {
    this.references.onClosed = (ino) => this.remote.closed(ino);
    this.references.inherit();
    // Another mount may have changed these since the kernel has heard of their sizes. An open can
    // be under way for each file that the kernel knows.
    this.leases.inherit(this.references.counted());
    for (const { ino } of this.openFiles.files.all()) this.leases.contest(ino);
    this.rangeLeases.inherit(this.entries.openForWriting);
    this.locks.onLost = (handle) => this.lockGuard.lose(handle);
    this.durability.onWait = () => this.remote.hurry();
    this.lazyAtimes.onDue = () => {
      this.content.atimes
        .sendAll()
        .catch((reason: unknown) => logger.warn("access times were not sent", { reason: CfsError.from(reason).message }));
    };
    this.entries.onStaleAttributes = (ino, done) => {
      if (this.onInvalidate === null) done?.();
      else this.onInvalidate({ kind: "attributes", ino }, done);
    };
    seals.onRefusedPages = (ino) => this.onInvalidate?.({ kind: "inode", ino });
  }
}
