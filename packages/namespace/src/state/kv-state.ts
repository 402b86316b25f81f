/**
 * The whole state over an ordered key-value store: what the server applies commands to.
 *
 * Records live decoded in caches; changes stay in memory until `encodeDirty` turns all of them into one batch, so that a record
 * that changed a hundred times is encoded once. The driver calls it at a log index and writes the batch, with that index, before
 * the next read. Invariant: store + dirty records = the state after the last command; nothing else is remembered.
 *
 * A record got from here is good until the next command: keep numbers and names across waits, not records.
 *
 * The state is that of one shard. What another shard has is not missing: reading it throws NotCached.
 */
import { assert } from "@cfs/core";
import type { ClientId, InodeNumber, Name, SegmentId } from "@cfs/core";
import { RegionLists } from "../content/region-lists.ts";
import type { ShardScrub } from "../content/scrub-progress.ts";
import { contradictionsMax } from "../damage/damage-format.ts";
import { DamageState } from "../damage/damage-state.ts";
import { DedupeState } from "../dedupe/dedupe-state.ts";
import { DerivedState } from "../derived/derived-state.ts";
import { FeedState } from "../feed/feed-state.ts";
import { FigureState } from "../figures/figure-state.ts";
import { MoveLog } from "../figures/move-log.ts";
import { corrupt, encodeDirent, encodeInode } from "../format/record-format.ts";
import { CacheCounters } from "../keep/cache-changes.ts";
import { isCached } from "../keep/cache-marks.ts";
import { KeepState } from "../keep/keep-state.ts";
import type { KvKey, KvWrite, OrderedKv } from "../kv/ordered-kv.ts";
import { Prefetcher } from "../kv/prefetch.ts";
import { nameHash } from "../names/cookie.ts";
import { shardOf } from "../names/placement.ts";
import { FreshInodes } from "../operations/fresh-inodes.ts";
import { QuotaState } from "../quotas/quota-state.ts";
import { LoggedParcels } from "../references/logged-parcels.ts";
import { ReferenceState } from "../references/reference-state.ts";
import { RestState } from "../rests/rest-state.ts";
import { FrozenState } from "../screening/frozen-state.ts";
import { LedgerState } from "../snapshots/ledger-state.ts";
import { live } from "../snapshots/snapshot-records.ts";
import { Versions } from "../snapshots/versions.ts";
import { isCacheTop, View } from "../snapshots/view.ts";
import type { ReadableState } from "../snapshots/view.ts";
import type { Topology } from "../spreads/spreads.ts";
import { policyName } from "../tier/policy.ts";
import { TierTasks } from "../tier/tier-tasks.ts";
import type { TransactionBook } from "../transaction/transactions.ts";
import { TrashState } from "../trash/trash-state.ts";
import { TreeState } from "../trees/tree-state.ts";
import { emptyTrustBook } from "../trust/trust-format.ts";
import type { TrustBook } from "../trust/trust-records.ts";
import type { Comparison } from "./comparison.ts";
import type { DirentCache } from "./dirent-cache.ts";
import * as keys from "../format/keys.ts";
import type { ScanParts } from "./kv-scan.ts";
import { ScanWindows } from "./kv-scan.ts";
import type { RecordCache } from "./record-cache.ts";
import { kvStateDefaults, recordCaches } from "./record-caches.ts";
import type { KvStateOptions, ListedCaches, RecordCaches } from "./record-caches.ts";
import type { Dirent, Inode, LogRunUse, Region, Segment, Session, Superblock, Usage } from "./records.ts";
import type { ContentState, RegionSearch, State } from "./state.ts";
import { NotCached } from "./state.ts";
import * as system from "../format/system-format.ts";
import { OriginState } from "../origins/origin-state.ts";

type KindScanParts = ScanParts & Pick<RecordCache<unknown, unknown>, "emptiness">;

const isCharged = (inode: Inode): boolean => inode.tree !== undefined || inode.isOwnerCharged === true;
const sameBytes = (bytes: Uint8Array): Uint8Array => bytes;

export class KvState implements State, ContentState {
  readonly content: ContentState = this;
  readonly windows: ScanWindows = new ScanWindows();
  /** Contradictions that commands have met since the last check that found none. */
  readonly damage: Set<string> = new Set();
  /** Hears of each of them once. */
  onDamage: ((what: string) => void) | null = null;
  /** Hears of each name that is put into a directory. */
  onName: ((parent: InodeNumber, name: Name) => void) | null = null;
  /** Hears of each change of a directory entry. */
  onDirent: ((state: KvState, parent: InodeNumber, name: Name, dirent: Dirent | null) => void) | null = null;
  /** Is called by each command that changes the usage, possibly before the change. */
  onUsage: (() => void) | null = null;
  readonly versions: Versions;
  readonly keep: KeepState;
  readonly origins: OriginState;
  readonly trash: TrashState;
  readonly trees: TreeState;
  readonly dedupe: DedupeState;
  readonly derived: DerivedState;
  readonly references: ReferenceState;
  readonly quotas: QuotaState;
  readonly frozen: FrozenState;
  readonly feed: FeedState;
  readonly prefetcher: Prefetcher;
  readonly rests: RestState;
  readonly figures: FigureState;
  readonly storedDamage: DamageState;
  readonly moves: MoveLog;
  readonly cacheCounters: CacheCounters;
  readonly ledger: LedgerState;
  readonly loggedParcels: LoggedParcels;
  readonly tierTasks: TierTasks;
  readonly listed: ListedCaches;
  readonly #kv: OrderedKv;
  readonly #records: RecordCaches;
  readonly #fresh: FreshInodes = new FreshInodes();
  readonly #regionLists: RegionLists;
  #shard = 0;
  #shardCount = 1;
  readonly #caches: readonly Pick<DirentCache, "dirtyCount" | "cleanCount" | "drain">[];

  constructor(store: OrderedKv, options: Partial<KvStateOptions> = {}) {
    const max = { ...kvStateDefaults, ...options };
    this.prefetcher = new Prefetcher(store);
    this.frozen = new FrozenState({ store: this.prefetcher.kv, windows: this.windows, drain: () => this.#drain() });
    const kv = (this.#kv = this.frozen.kv);
    const records = (this.listed = this.#records = recordCaches(kv, max));
    this.#regionLists = new RegionLists({ lists: records.lists, bitmaps: records.bitmaps, state: this }, max.runsMax);
    this.figures = new FigureState({ kv, state: this });
    this.ledger = new LedgerState({ kv, windows: this.windows }, max.others);
    this.versions = new Versions({ kv, ledger: this.ledger, liveInode: (ino) => records.inodes.get(ino) }, max.xattrs);
    const parts = { kv, windows: this.windows, state: this };
    this.storedDamage = new DamageState(parts);
    this.keep = new KeepState(parts);
    this.origins = new OriginState(parts);
    this.trash = new TrashState(parts, max.others);
    this.tierTasks = new TierTasks(parts);
    this.feed = new FeedState(parts);
    this.moves = new MoveLog(kv, () => this.feed.isOn && this.figures.areKept);
    this.cacheCounters = new CacheCounters(kv, () => this.figures.areKept);
    this.rests = new RestState(parts);
    this.loggedParcels = new LoggedParcels(parts);
    this.trees = new TreeState(parts, max.others);
    this.dedupe = new DedupeState(parts, max.others);
    this.derived = new DerivedState(parts);
    this.references = new ReferenceState(parts, max.others);
    this.quotas = new QuotaState(parts, max.others);
    const features = [
      [this.quotas, this.trees, this.dedupe, this.references, this.versions, this.keep, this.trash, this.rests],
      [this.figures, this.ledger, this.moves, this.cacheCounters, this.loggedParcels, this.tierTasks, this.origins, this.storedDamage],
    ].flat();
    // Derived keys come first, because they read the segments that are still dirty.
    this.#caches = [this.derived, ...features.flatMap(({ caches }) => caches), this.feed, ...Object.values(records)];
    this.#findShard(this.superblock());
  }

  /** Records that the next batch will hold: the driver flushes when they grow many. */
  get dirtyCount(): number {
    return this.#caches.reduce((sum, cache) => sum + cache.dirtyCount, this.frozen.dirtyCount);
  }

  get cleanCount(): number {
    return this.#caches.reduce((sum, cache) => sum + cache.cleanCount, 0);
  }

  /** All dirty records as one batch, and none is dirty any more: the caller writes it to the store before anything else happens. */
  encodeDirty(): KvWrite[] {
    const batch = this.frozen.takeBatch();
    this.windows.note(batch);
    return batch;
  }

  #drain(): KvWrite[] {
    const batch: KvWrite[] = [];
    this.prefetcher.endRehearsal();
    this.quotas.putBack();
    for (const cache of this.#caches) cache.drain(batch);
    return batch;
  }

  /** Loads what `read` needs of this state. It must only read, and not wait (kv/prefetch.ts). */
  prefetch<Item>(items: Iterable<Item>, read: (item: Item, state: KvState) => unknown): Promise<void> | null {
    return this.prefetcher.run(items, (item) => read(item, this));
  }

  /** What a scan of one kind of record needs (kv-scan.ts, state-scans.ts). */
  scanParts(
    kind: "inodes" | "orphans" | "zombies" | "truncations" | "regions" | "segments" | "candidates" | "logRuns" | "sessions",
  ): KindScanParts {
    const cache: Pick<RecordCache<unknown, unknown>, "dirtyBetween" | "emptiness"> = this.#records[kind];
    return {
      kv: this.#kv,
      windows: this.windows,
      dirtyBetween: (begin, end) => cache.dirtyBetween(begin, end),
      emptiness: cache.emptiness,
    };
  }

  direntScanParts(parent: InodeNumber): ScanParts {
    return { kv: this.#kv, windows: this.windows, dirtyBetween: (begin, end) => this.#records.dirents.dirtyBetween(parent, begin, end) };
  }

  versionScanParts(): ScanParts {
    return { kv: this.#kv, windows: this.windows, dirtyBetween: (begin, end) => this.versions.dirtyBetween(begin, end) };
  }

  at(cut: number): ReadableState {
    return cut === live ? this : new View(this, cut);
  }

  /** The directories with entries that the store does not have yet. */
  changedDirectories(): InodeNumber[] {
    return this.#records.dirents.dirtyDirectories;
  }

  #findShard(superblock: Superblock | null): void {
    this.#shard = superblock?.shard ?? 0;
    this.#shardCount = superblock?.shardCount ?? 1;
  }

  #isElsewhere(ino: InodeNumber): boolean {
    return this.#shardCount > 1 && shardOf(ino, this.#shardCount) !== this.#shard;
  }

  #mustBeHere(ino: InodeNumber): void {
    assert(!this.#isElsewhere(ino), "a shard changes its own records only");
  }

  inode(ino: InodeNumber): Inode | null {
    if (this.#isElsewhere(ino)) throw new NotCached({ kind: "inode", ino, withInline: false });
    return this.#records.inodes.get(ino);
  }

  /** For a pass over many inodes, which must not push those of mounts out of the cache. */
  peekInode(ino: InodeNumber): Inode | null {
    return this.#isElsewhere(ino) ? this.inode(ino) : this.#records.inodes.peek(ino);
  }

  parentOf(directory: InodeNumber): InodeNumber | 0 {
    return this.inode(directory)?.parent ?? 0;
  }

  contentOf(ino: InodeNumber): ContentState {
    if (this.#isElsewhere(ino)) throw new NotCached({ kind: "inode", ino, withInline: false });
    return this;
  }

  inline(inode: Inode): Uint8Array | null {
    if (inode.inlineBytes === 0) return null;
    const bytes = this.#records.inlines.get(inode.ino);
    return bytes?.length === inode.inlineBytes ? bytes : corrupt(`the inline data of inode ${inode.ino} is missing; run: cfs fsck`);
  }

  inlineRecord(ino: InodeNumber): Uint8Array | null {
    return this.#records.inlines.get(ino);
  }

  setInline(ino: InodeNumber, bytes: Uint8Array | null): void {
    if (this.versions.mayShow(ino)) this.versions.save(keys.inlineKey(ino), this.#records.inlines.get(ino), sameBytes);
    this.#records.inlines.set(ino, bytes);
  }

  /** The inode as a mount gets it: with its inline data, if it has some. */
  inodeWithInline(ino: InodeNumber): Inode | null {
    const inode = this.inode(ino);
    return inode === null || inode.inlineBytes === 0 ? inode : { ...inode, inline: this.inline(inode) };
  }

  addInode(inode: Inode): void {
    this.#mustBeHere(inode.ino);
    if (this.quotas.ownerCount !== null) {
      this.quotas.takeOut(inode);
      inode.isOwnerCharged = true;
    }
    if (isCached(inode)) inode.born = keys.cutMax;
    else if (this.versions.newest > 0) inode.born = this.versions.newest;
    this.#records.inodes.set(inode.ino, inode);
    if (inode.kind === "directory") this.#records.dirents.made(inode.ino);
  }

  changeInode(inode: Inode): void {
    this.#saveInode(inode);
    this.#records.inodes.set(inode.ino, inode);
  }

  #saveInode(inode: Inode): void {
    if (isCharged(inode)) this.quotas.takeOut(inode);
    if ((inode.born ?? 0) < this.versions.newest) this.versions.save(keys.inodeKey(inode.ino), inode, encodeInode);
  }

  changeHint(inode: Inode): void {
    this.#records.inodes.set(inode.ino, inode);
  }

  removeInode(inode: Inode): void {
    if (inode.inlineBytes > 0) this.setInline(inode.ino, null);
    this.#saveInode(inode);
    this.#records.inodes.set(inode.ino, null);
  }

  dirent(parent: InodeNumber, name: Name): Dirent | null {
    if (this.#isElsewhere(parent)) throw new NotCached({ kind: "dirent", parent, name });
    return this.#records.dirents.get(parent, name);
  }

  setDirent(parent: InodeNumber, name: Name, dirent: Dirent | null): void {
    this.#mustBeHere(parent);
    if (this.versions.mayShow(parent) && !isCacheTop(this, parent))
      this.versions.save(keys.direntKey(parent, nameHash(name), name), this.#records.dirents.get(parent, name), encodeDirent);
    this.#records.dirents.set(parent, name, dirent);
    if (this.keep.settings.caches.length > 0) this.cacheCounters.noteName(this.#records.inodes.get(parent));
    if (dirent !== null && this.tierTasks.isWatching)
      this.tierTasks.noteName(dirent, this.#isElsewhere(dirent.ino) ? "elsewhere" : this.inode(dirent.ino));
    if (dirent !== null) this.onName?.(parent, name);
    this.onDirent?.(this, parent, name, dirent);
  }

  xattr(ino: InodeNumber, name: string): Uint8Array | null {
    if (this.#isElsewhere(ino)) throw new NotCached({ kind: "xattr", ino, name });
    return this.#records.xattrs.get(keys.xattrKey(ino, name));
  }

  setXattr(ino: InodeNumber, name: string, value: Uint8Array | null): void {
    const key = keys.xattrKey(ino, name);
    if (this.versions.mayShow(ino)) this.versions.save(key, this.#records.xattrs.get(key), sameBytes);
    this.#records.xattrs.set(key, value);
    if (name === policyName) this.tierTasks.notePolicy(ino);
  }

  orphan(ino: InodeNumber): ClientId | null {
    return this.#records.orphans.get(ino);
  }

  setOrphan(ino: InodeNumber, owner: ClientId | null): void {
    const inode = this.#records.inodes.get(ino);
    if (inode !== null && isCharged(inode)) this.quotas.takeOut(inode);
    this.#records.orphans.set(ino, owner);
  }

  region(ino: InodeNumber, index: number): Region | null {
    return this.#records.regions.get(keys.regionKey(ino, index));
  }

  setRegion(ino: InodeNumber, index: number, region: Region | null): void {
    const key = keys.regionKey(ino, index);
    const isThere = this.#records.regions.get(key) !== null;
    this.#records.regions.set(key, region);
    this.rests.noteRegion(ino, index);
    if (isThere !== (region !== null)) this.#regionLists.note(ino, index, region !== null);
  }

  noteRegion(ino: InodeNumber, index: number, isThere: boolean): void {
    this.#regionLists.repair(ino, index, isThere);
  }

  findRegions(ino: InodeNumber, search: RegionSearch): number[] {
    return this.#regionLists.find(ino, search);
  }

  setZombie(ino: InodeNumber, isZombie: boolean): void {
    this.#records.zombies.set(ino, isZombie ? true : null);
  }

  isZombie(ino: InodeNumber): boolean {
    return this.#records.zombies.get(ino) !== null;
  }

  granted(begin: number, end: number): void {
    this.#fresh.granted(begin, end);
  }

  takeFresh(ino: InodeNumber): boolean {
    return this.#fresh.take(ino);
  }

  truncation(ino: InodeNumber): number | null {
    return this.#records.truncations.get(ino);
  }

  setTruncation(ino: InodeNumber, sizeBytes: number | null): void {
    this.#records.truncations.set(ino, sizeBytes);
  }

  segment(id: SegmentId): Segment | null {
    return this.#records.segments.get(id);
  }

  setSegment(id: SegmentId, segment: Segment | null): void {
    this.derived.note(id);
    this.#records.segments.set(id, segment);
  }

  setCandidate(id: SegmentId, isCandidate: boolean): void {
    if (!this.derived.isComplete) this.#records.candidates.set(id, isCandidate ? true : null);
  }

  dropCandidate(id: SegmentId): void {
    if (this.derived.isComplete) this.#records.candidates.set(id, null);
  }

  topology(): Topology | null {
    return this.#records.topologies.get(keys.topologyKey);
  }

  setTopology(topology: Topology): void {
    this.#records.topologies.set(keys.topologyKey, topology);
  }

  scrub(): ShardScrub | null {
    return this.#records.scrubs.get(keys.scrubKey);
  }

  setScrub(scrub: ShardScrub | null): void {
    this.#records.scrubs.set(keys.scrubKey, scrub);
  }

  comparison(): Comparison | null {
    return this.#records.comparisons.get(keys.comparisonKey);
  }

  setComparison(comparison: Comparison): void {
    this.#records.comparisons.set(keys.comparisonKey, comparison);
  }

  logRun(run: number): LogRunUse | null {
    return this.#records.logRuns.get(run);
  }

  setLogRun(run: number, use: LogRunUse | null): void {
    this.#records.logRuns.set(run, use);
    if (use === null) this.loggedParcels.drop(run);
  }

  session(clientId: ClientId): Session | null {
    return this.#records.sessions.get(clientId);
  }

  setSession(clientId: ClientId, session: Session | null): void {
    this.#records.sessions.set(clientId, session);
  }

  superblock(): Superblock | null {
    return this.#records.superblocks.get(keys.superblockKey);
  }

  setSuperblock(superblock: Superblock): void {
    this.#records.superblocks.set(keys.superblockKey, superblock);
    this.#findShard(superblock);
  }

  salt(): string | null {
    return this.#records.salts.get(keys.saltKey);
  }

  setSalt(salt: string): void {
    this.#records.salts.set(keys.saltKey, salt);
  }

  transactions(): TransactionBook {
    return this.#records.books.get(keys.transactionsKey) ?? { prepared: [], decisions: [] };
  }

  setTransactions(book: TransactionBook): void {
    this.#records.books.set(keys.transactionsKey, book);
  }

  trust(): TrustBook {
    return this.#records.trust.get(keys.trustKey) ?? emptyTrustBook();
  }

  setTrust(book: TrustBook): void {
    this.#records.trust.set(keys.trustKey, book);
  }

  auditLine(node: string, seq: number): string | null {
    const bytes = this.#records.audit.get(keys.auditKey(node, seq));
    return bytes === null ? null : Buffer.from(bytes).toString();
  }

  setAuditLine(node: string, seq: number, line: string | null): void {
    this.#records.audit.set(keys.auditKey(node, seq), line === null ? null : Buffer.from(line));
  }

  tierSettings(): Uint8Array | null {
    return this.#records.tier.get(keys.tierKey);
  }

  tierStamps(): Uint8Array | null {
    return this.#records.tier.get(keys.tierStampsKey);
  }

  setTierRecord(key: KvKey, value: Uint8Array | null): void {
    this.#records.tier.set(key, value);
  }

  usage(): Usage {
    return this.#records.usages.get(keys.usageKey) ?? system.emptyUsage();
  }

  noteDamage(what: string): void {
    if (this.damage.size >= contradictionsMax || this.damage.has(what)) return;
    this.damage.add(what);
    this.onDamage?.(what);
  }

  setUsage(usage: Usage): void {
    assert(usage.inodes >= 0, "there are not fewer than no inodes");
    this.#records.usages.set(keys.usageKey, usage);
    this.onUsage?.();
  }
}
