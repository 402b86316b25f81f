/**
 * The engine of a node in one epoch: its shards, segments and the background work on them. Reads
 * like a parts list, in start order; stop is the reverse.
 *
 * Log and replicas are there before it and stay after it: each epoch has another engine. Nothing is
 * served before everything that was committed is applied, so what clients see is what was
 * acknowledged.
 */
import type { RebuildRequest } from "@cfs/api";
import { CfsError, errnoByCode, Serial, stopStep } from "@cfs/core";
import type { ClientId, Clock, Logger, Random, SegmentId } from "@cfs/core";
import type { EngineDrive, OtherNodes, OwnDrives } from "@cfs/drives";
import { Capacity, payloadPool } from "@cfs/drives";
import { isLockByClient, listSchedules } from "@cfs/namespace";
import type { FragmentPlace, Segment, SetXattr } from "@cfs/namespace";
import type { FileGroupLog } from "@cfs/replication";
import type { Connection } from "@cfs/rpc";
import { SessionServer, Sharing } from "@cfs/session/server";
import type { ConflictReport } from "@cfs/session/server";
import { NativePacker } from "@cfs/storage";
import type { DrivePresence, FragmentDrive, Io, SegmentPacker, SegmentStore } from "@cfs/storage";
import { ScrubLedger } from "./check/scrub-ledger.ts";
import { Scrubber, scrubLookMs, scrubResumeMs } from "./check/scrubber.ts";
import type { ScrubberParts } from "./check/scrubber.ts";
import { Deduper } from "./dedupe/deduper.ts";
import { ReduceSettings } from "./dedupe/reduce-settings.ts";
import { DriveTable } from "./drive-table.ts";
import { Feed } from "./feed/feed.ts";
import { formatOrCheck } from "./format.ts";
import { Inspection } from "./inspection.ts";
import { Keep } from "./keep/keep.ts";
import type { OperationFigures } from "./operation-figures.ts";
import { Overview } from "./overview.ts";
import { PackQueue } from "./pack/pack-queue.ts";
import { Packer } from "./pack/packer.ts";
import { pathEntriesMax, PathSearch } from "./path-search.ts";
import { Rates } from "./rates/rates.ts";
import { Quotas } from "./quotas/quotas.ts";
import { PatientReader } from "./read/patient-reader.ts";
import { ReadPath } from "./read/read-path.ts";
import { ReadPlanner } from "./read/read-planner.ts";
import type { ReadPlannerParts } from "./read/read-planner.ts";
import { Compactor } from "./reclaim/compactor.ts";
import { Defragmenter } from "./reclaim/defragmenter.ts";
import type { DefragmenterOptions } from "./reclaim/defragmenter.ts";
import { Reclaimer } from "./reclaim/reclaimer.ts";
import { ReferenceWalk } from "./reclaim/reference-walk.ts";
import { SegmentProof } from "./reclaim/segment-proof.ts";
import { Sweeper } from "./reclaim/sweeper.ts";
import { endTruncations } from "./reclaim/truncations.ts";
import { Recompressor } from "./reduce/recompressor.ts";
import { SavingsCounts } from "./reduce/savings-counts.ts";
import { Healer } from "./repair/healer.ts";
import { RateLimit } from "./repair/rate-limit.ts";
import { Repairer } from "./repair/repairer.ts";
import { AllShards } from "./shards/all-shards.ts";
import type { NodeLog } from "./shards/node-log.ts";
import { otherServers } from "./shards/other-servers.ts";
import { firstGroup } from "./shards/replicas.ts";
import type { Replicas } from "./shards/replicas.ts";
import { clientsOf } from "./shards/shards.ts";
import type { Shards } from "./shards/shards.ts";
import { Diffs } from "./snapshots/diffs.ts";
import { HeldSpace } from "./snapshots/held-space.ts";
import { Schedules } from "./snapshots/schedules.ts";
import { SnapshotFolders } from "./snapshots/snapshot-folders.ts";
import { changeSnapshotsIn, Snapshots } from "./snapshots/snapshots.ts";
import { VersionSweeper } from "./snapshots/version-sweeper.ts";
import { Views } from "./snapshots/views.ts";
import { SessionSpace } from "./tier-hooks.ts";
import type { TierHooks } from "./tier-hooks.ts";
import { TrashPurger } from "./trash/trash-purger.ts";
import { Trash } from "./trash/trash.ts";
import { Trees } from "./trees/trees.ts";
import { addEngineWorkers } from "./workers/engine-workers.ts";
import type { EngineWorkers } from "./workers/engine-workers.ts";
import { WorkerGuard } from "./workers/worker-guard.ts";
import type { Worker } from "./workers/worker.ts";
import { Workers } from "./workers/workers.ts";
import { PushedSegments } from "./write/pushed-segments.ts";
import { ReservedSpace } from "./write/reserved-space.ts";
import { SegmentWriter } from "./write/segment-writer.ts";
import type { SegmentWriterParts } from "./write/segment-writer.ts";
import { UnnamedSegments } from "./write/unnamed-segments.ts";

export interface EngineParts extends Pick<ScrubberParts, "onScrubDamage"> {
  readonly io: Io;
  readonly log: NodeLog;
  readonly replicas: Replicas;
  /** The engine closes them. */
  readonly shards: Shards;
  /** For how long another node has been down. */
  readonly downMs: (node: number) => number;
  /** Default: a `NativePacker` with threads. */
  readonly packer?: SegmentPacker;
  /** Default: a new one. The simulator watches its own. */
  readonly sharing?: Sharing;
  /** Default: no worker is stopped. */
  readonly guard?: WorkerGuard;
  /** Drives come and go while the engine runs. */
  readonly drives: readonly EngineDrive[];
  /** What is on the drives, and their space. */
  readonly own: Pick<OwnDrives, "containers" | "space" | "inbox">;
  /** How mounts get to the fragments of all nodes. */
  readonly directReads: Pick<ReadPlannerParts, "tickets" | "addressOf">;
  /** Opens a "Drives" stream to another node. */
  readonly connectDrives: (node: number, signal: AbortSignal) => Promise<Connection>;
  /** Has a node rebuild a fragment on one of its own drives. */
  readonly rebuildAt: (node: number, request: RebuildRequest) => Promise<FragmentPlace>;
  /** A mount has reported a late change that it could not apply. */
  readonly onConflict?: (report: ConflictReport) => void;
  /** A program has given a file a date or a legal hold. */
  readonly onLock?: (command: SetXattr, clientId: ClientId) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface EngineOptions {
  readonly clusterId: string;
  /** Owner of the root directory of a new file system. */
  readonly rootUid: number;
  readonly rootGid: number;
  /** The sessions that the first shard had when the epoch began. */
  readonly clientIds: readonly ClientId[];
  /**
   * After so long without an answer the data of another node is stored elsewhere. Default: 10
   * minutes.
   */
  readonly nodeGraceMs?: number | undefined;
  /** After so long the session of a silent mount ends. Default: 24 hours. */
  readonly sessionKeepMs?: number | undefined;
  /** What a rebuild may write in a second, for each node that takes data. Default: 200 MiB. */
  readonly rebuildBytesPerSecond?: number | undefined;
  /** All data is verified once in this time. 0: never by itself. Default: 14 days. */
  readonly scrubPeriodMs?: number | undefined;
  /** For tests, whose files are small and whose time is short. */
  readonly defragmenter?: DefragmenterOptions | undefined;
}

/** Segment numbers that a crash may have used without logging them. */
const segmentGap = 4_096;
/** A mount that ends waits for its requests, so they are short. */
const watchWaitMs = 1_000;
/** The first scans of all shards would slow the mounts down that come back in this time. */
const reconnectMs = 300;
const rebuildBytesPerSecondDefault = 200 << 20;

export class Engine {
  readonly #parts: EngineParts;
  readonly log: FileGroupLog;
  readonly shards: Shards;
  readonly table: DriveTable;
  readonly segments: SegmentStore;
  /** Their drives and logs. */
  readonly others: OtherNodes;
  readonly capacity: Capacity;
  readonly reads: ReadPath;
  readonly writer: SegmentWriter;
  readonly pushed: PushedSegments;
  readonly figures: OperationFigures;
  readonly packQueue: PackQueue;
  readonly packer: Packer;
  readonly compactor: Compactor;
  readonly defragmenter: Defragmenter;
  readonly deduper: Deduper;
  readonly reduction: ReduceSettings;
  readonly recompressor: Recompressor;
  readonly savings: SavingsCounts;
  readonly references: ReferenceWalk;
  readonly reclaimer: Reclaimer;
  readonly repairer: Repairer;
  readonly healer: Healer;
  readonly scrubLedger: ScrubLedger;
  readonly scrubber: Scrubber;
  readonly #rate: RateLimit;
  readonly rates: Rates;
  readonly sessions: SessionServer;
  readonly sweeper: Sweeper;
  readonly sharing: Sharing;
  readonly inspection: Inspection;
  readonly paths: PathSearch;
  readonly views: Views;
  readonly snapshots: Snapshots;
  readonly snapshotFolders: SnapshotFolders;
  readonly versionSweeper: VersionSweeper;
  readonly heldSpace: HeldSpace;
  readonly feed: Feed;
  readonly keep: Keep;
  readonly trash: Trash;
  readonly trashPurger: TrashPurger;
  readonly trees: Trees;
  readonly quotas: Quotas;
  readonly diffs: Diffs;
  readonly schedules: Schedules;
  readonly allShards: AllShards;
  readonly overview: Overview;
  readonly workers: Workers;
  readonly #own: EngineWorkers;
  /** Null without an S3 tier. */
  tier: TierHooks | null = null;
  readonly #background: Serial = new Serial();
  #isClosed = false;
  #closing: Promise<void> | null = null;

  private constructor(
    parts: EngineParts,
    built: { reserved: ReservedSpace; table: DriveTable; capacity: Capacity },
    { clusterId, sessionKeepMs, scrubPeriodMs, defragmenter, rebuildBytesPerSecond = rebuildBytesPerSecondDefault }: EngineOptions,
  ) {
    const { shards, clock, logger } = parts;
    const { pool } = parts.io;
    const { log, figures } = parts.log;
    const { reserved, table, capacity } = built;
    const { segments: store, others } = table;
    const rate = (this.#rate = new RateLimit(clock, () => (rebuildBytesPerSecond * store.nodeCount) / this.overview.healerCount));
    this.sharing = parts.sharing ?? new Sharing();
    const rates = (this.rates = new Rates({ shards, sharing: this.sharing, pool: payloadPool(pool), clock, logger }));
    this.table = table;
    this.#parts = parts;
    this.log = log;
    this.shards = shards;
    this.segments = store;
    this.others = others;
    this.capacity = capacity;
    this.figures = figures;
    this.workers = new Workers({ guard: parts.guard ?? new WorkerGuard(), clock, logger }, shards.team);
    const own = (this.#own = addEngineWorkers(this.workers, this, scrubLookMs(scrubPeriodMs)));
    const packerOfBytes = parts.packer ?? new NativePacker(pool, clusterId);
    this.packQueue = new PackQueue(shards.count);
    this.reads = new ReadPath({ shards, store, packer: packerOfBytes, pool, onLocated: (...found) => this.defragmenter.located(...found) });
    const isNodeAway = (): boolean => others.isAnyAway && parts.replicas.voters.length > 1;
    const unnamed = new UnnamedSegments(shards, clock);
    const writing = { store, unnamed, nextSegment: segmentNumbers(shards) };
    this.writer = new SegmentWriter({ ...writing, packer: packerOfBytes, pool, isNodeAway });
    this.pushed = new PushedSegments({ ...parts, ...parts.directReads, ...writing, inbox: parts.own.inbox });
    const availableBytes = (): number => capacity.availableBytes;
    const logBytes = (): number => log.totalBytes;
    const queued = { queue: this.packQueue, worker: own.packer, writer: this.writer };
    this.packer = new Packer({ ...queued, shards, logBytes, availableBytes, clock, logger });
    const walk = (this.references = new ReferenceWalk({ shards, availableBytes, clock }));
    const moving = { shards, store, rate, rates, clock, logger };
    this.compactor = new Compactor({ ...moving, reads: this.reads, writer: this.writer, walk, availableBytes });
    this.defragmenter = this.#openDefragmenter(defragmenter);
    this.sweeper = new Sweeper({ shards, store, logger });
    this.reclaimer = this.#openReclaimer();
    this.repairer = new Repairer({ ...moving, worker: own.repairer, rebuild: (...what) => this.#rebuild(...what) });
    const startRepairs = (): void => own.repairer.start(0);
    this.healer = new Healer({ shards, store, unnamed, repairer: this.repairer, startRepairs, compactor: this.compactor, clock, logger });
    this.scrubLedger = new ScrubLedger({ shards, clock, logger });
    this.scrubber = new Scrubber({ ...parts, engine: this }, scrubPeriodMs);
    this.inspection = new Inspection(shards);
    this.paths = new PathSearch(shards);
    const views = (this.views = new Views(shards));
    this.snapshots = new Snapshots({ shards, views, inspection: this.inspection, sessions: () => this.sessions, clock });
    this.snapshotFolders = new SnapshotFolders({ views, snapshots: this.snapshots });
    this.versionSweeper = new VersionSweeper(shards);
    this.heldSpace = new HeldSpace({ shards, views, snapshots: this.snapshots, clock });
    this.trashPurger = new TrashPurger({ shards, views, capacity, trash: () => this.trash, clock, logger });
    this.trash = new Trash({ shards, views, purger: this.trashPurger });
    this.keep = new Keep({ shards, views, sharing: this.sharing, snapshots: this.snapshots, usage: () => this.overview.usage, clock });
    this.trees = new Trees({ shards, views, snapshots: this.snapshots, leases: this.keep.leases });
    const { trees, snapshots, sharing } = this;
    this.quotas = new Quotas({ shards, trees, views, snapshots, sharing, sessions: () => this.sessions, clock, logger });
    this.deduper = new Deduper({ engine: this, packer: packerOfBytes, clock, logger });
    this.reduction = new ReduceSettings(this);
    this.recompressor = new Recompressor({ engine: this, packer: packerOfBytes, clock, logger });
    this.savings = new SavingsCounts({ shards, views, clock });
    this.diffs = new Diffs({ shards, views, clock });
    this.schedules = this.#openSchedules();
    this.feed = new Feed({ shards, inspection: this.inspection, paths: this.paths, clock });
    this.allShards = new AllShards(this);
    this.overview = new Overview({ engine: this, reserved, clock, logger });
    this.sessions = this.#openSessions(sessionKeepMs);
  }

  #openDefragmenter(options: DefragmenterOptions | undefined): Defragmenter {
    const { shards, segments: store, reads, writer, compactor, others } = this;
    const isTroubled = (): boolean => others.isAnyAway || this.healer.progress !== null;
    const { clock } = this.#parts;
    return new Defragmenter({ shards, store, reads, writer, compactor, worker: this.#own.defragmenter, isTroubled, clock }, options);
  }

  #openReclaimer(): Reclaimer {
    const { shards, segments: store, references: walk } = this;
    const { clock, logger } = this.#parts;
    return new Reclaimer({
      shards,
      heirOf: (ino, clientId) => this.sharing.heirOf(ino, clientId),
      store,
      proof: new SegmentProof({ shards, store, walk, clock, logger }),
      clock,
      logger,
      isHeld: (segment) => this.tier?.needs(segment) === true,
      onDropped: (id) => this.sweeper.dropped(id),
      compact: (segments) => this.#own.compactor.run(() => this.compactor.compact(segments)),
    });
  }

  #openSchedules(): Schedules {
    const { shards, snapshots, views } = this;
    const { clock, logger } = this.#parts;
    return new Schedules({
      snapshots,
      views,
      read: () => listSchedules(shards.first.state),
      change: (change) => changeSnapshotsIn(shards.first, change),
      clock,
      logger,
    });
  }

  #openSessions(sessionKeepMs: number | undefined): SessionServer {
    const { shards, sharing, others, capacity, figures, segments: store } = this;
    const { io, clock, random, logger, directReads } = this.#parts;
    return new SessionServer({
      others: otherServers({
        shards,
        sessions: () => this.sessions,
        sharing,
        usages: () => this.overview.usages(),
        addressOf: directReads.addressOf,
      }),
      random,
      shards: shards.logs,
      sharing,
      planner: new ReadPlanner({ shards, store, ...directReads, onLocated: (...found) => this.defragmenter.located(...found) }),
      reader: new PatientReader({
        reader: { read: (ino, offsetBytes, lengthBytes, cut) => (this.tier ?? this.reads).read(ino, offsetBytes, lengthBytes, cut) },
        isNodeAway: () => others.isAnyAway,
        // This command changes nothing.
        writeLog: async (ino) => shards.ofInode(ino).run({ type: "refuse", errno: errnoByCode.IO }),
        isClosed: () => this.#isClosed,
        clock,
      }),
      writer: this.writer,
      mountSegments: this.pushed,
      space: new SessionSpace(capacity, this),
      pool: payloadPool(io.pool),
      clock,
      logger,
      figures,
      onApplied: (command, entryIndex, clientId) => {
        // The queue would grow without a limit. The packer finds these writes when it starts again.
        if (!this.#own.packer.isStopped) this.packQueue.addApplied(shards, command, entryIndex);
        this.defragmenter.applied(command);
        if (command.type === "setXattr" && isLockByClient(command)) this.#parts.onLock?.(command, clientId);
      },
      endSession: (clientId) => this.reclaimer.endSession(clientId),
      findPath: (ino) => this.paths.ofInode(ino, { entries: pathEntriesMax }),
      findSnapshots: (directory) => this.snapshotFolders.of(directory),
      findStep: (cut, directory) => this.snapshotFolders.stepAt(cut, directory),
      tenants: () => this.#parts.replicas.machine(firstGroup).state.trust().tenants,
      trash: this.trash,
      onCacheUse: (ino) => this.keep.cacheFiles.used(ino),
      quotas: this.quotas,
      watch: (query) => this.feed.watch(query, { waitMs: watchWaitMs }),
      pace: (connection) => this.rates.pace(connection),
      sessionKeepMs,
      onConflict: this.#parts.onConflict,
    });
  }

  static async open(parts: EngineParts, options: EngineOptions): Promise<Engine> {
    const { shards, clock, logger, drives } = parts;
    await using stack = new AsyncDisposableStack();

    stack.defer(() => shards.close());
    await shards.settle();
    await formatOrCheck({ shards, drives, clock }, options);
    await Promise.all(shards.list.map((shard) => endTruncations({ shard, clock, logger })));
    const table = new DriveTable(parts, { ...options, term: shards.team.epoch });
    const { others } = table;
    stack.defer(() => others.close());
    for (const shard of shards.list) shard.fetchPayload = (index, term) => others.payloads.read(shard.id, index, term);
    // The engine of the next epoch may be open already, and watches the same states.
    shards.team.mustLast();
    const reserved = new ReservedSpace(shards.list.map((shard) => shard.state));
    const capacity = await Capacity.open({
      measure: () => table.measure(),
      promisedBytes: () => reserved.bytes,
      idleStride: () => table.idleStride,
      clock,
      logger,
    });
    const engine = new Engine(parts, { reserved, table, capacity }, options);
    stack.move();
    try {
      await engine.#start(options.clientIds);
      return engine;
    } catch (reason) {
      await engine.close();
      throw reason;
    }
  }

  async #start(clientIds: readonly ClientId[]): Promise<void> {
    await this.#expectClients(clientIds);
    this.others.onPresence = (drive, before) => this.#drivePresence(drive, before);
    this.table.onOwnDrive = (drive) => this.#drivePresence(drive, "lost");
    const { repairer: _startedByHealer, defragmenter: _startedByWrites, packer, sweeper, scrubber, ...later } = this.#own;
    scrubber.start(Math.min(scrubResumeMs, scrubber.intervalMs));
    for (const worker of [packer, sweeper]) worker.start(this.shards.team.others.length > 0 ? reconnectMs : 0);
    for (const worker of Object.values(later)) worker.start();
    if (!this.shards.team.isCoordinator) return;
    await this.overview.start();
    await this.rates.start();
    // The time of the mounts begins when all nodes are ready for them.
    this.sessions.expectReturn(clientIds);
    await this.sessions.skipSuspended();
  }

  /**
   * A drive is lost, or back. One that is back keeps all that was not stored elsewhere meanwhile.
   */
  #drivePresence({ index, presence }: FragmentDrive, before: DrivePresence): void {
    this.table.plan();
    if (presence !== "here") return;
    this.#own.sweeper.start(0);
    this.#inBackground(this.#own.sweeper, () => this.segments.freeOwed(index));
    if (before === "lost") this.#inBackground(this.#own.repairer, () => this.repairer.addWrong(index));
  }

  async #rebuild(segment: Segment, fragment: number, to: number): Promise<FragmentPlace | null> {
    const { id, generation, k, fragmentBytes, places } = segment;
    const { records } = this.table;
    const term = this.shards.team.epoch;
    const sources = places.filter(({ drive }) => drive !== to && this.segments.isHere(drive));
    const drives = [to, ...sources.map(({ drive }) => drive)].flatMap((index) => records[index] ?? []);
    const node = records[to]?.node;
    if (node === undefined) return null;
    this.segments.onSpent?.(to, fragmentBytes);
    try {
      return await this.#parts.rebuildAt(node, { term, segment: id, generation, k, fragmentBytes, places, fragment, to, drives });
    } catch (reason) {
      // This node may reach sources that the other one does not reach.
      if (CfsError.from(reason).code !== "IO" || this.#isClosed) throw reason;
      return this.segments.repair(segment, fragment, to);
    }
  }

  /** The first shard says whose sessions go on. A crash can leave a part of others behind. */
  async #expectClients(known: readonly ClientId[]): Promise<void> {
    this.sessions.expectReturn(known);
    const found = await Promise.all(this.shards.list.map(({ state }) => clientsOf(state)));
    for (const clientId of new Set(found.flat())) if (!known.includes(clientId)) await this.reclaimer.endSession(clientId);
    if (this.shards.team.isCoordinator) await this.reclaimer.dropOrphans(this.shards.first, null);
  }

  /** One thing after the other, none of them unheard. */
  #inBackground(worker: Worker, work: () => Promise<void>): void {
    if (this.#isClosed) return;
    this.#background
      .run(() => worker.run(work))
      .catch((reason: unknown) => {
        this.#parts.logger[this.#isClosed ? "debug" : "error"]("background work failed", { reason: CfsError.from(reason).message });
      });
  }

  /** Log and replicas stay. */
  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    this.#isClosed = true;
    this.#rate.close();
    const { sessions, capacity, shards, others, overview, inspection } = this;
    const closing = (parts: Readonly<Record<string, { close(): Promise<void> }>>) =>
      Object.entries(parts).map(([what, part]) => [what, () => part.close()] as const);
    const steps: readonly (readonly [what: string, step: () => Promise<void>])[] = [
      ...closing({ sessions, rates: this.rates, ...this.#own }),
      ["background work", () => this.#background.ended()],
      ...closing({ capacity, shards, others, overview, inspection }),
    ];
    const failures: unknown[] = [];
    const run = ([what, step]: (typeof steps)[number]): Promise<unknown> =>
      stopStep(this.#parts, what, step()).catch((reason: unknown) => failures.push(reason));
    // After the end of the epoch no work can be completed, so no part waits for another one.
    if (shards.team.isOver) await Promise.all(steps.map(run));
    else for (const step of steps) await run(step);
    if (failures.length > 0) throw new AggregateError(failures, "the engine did not close cleanly");
  }
}

/** Numbers of each shard that were never used, also not by a crash. */
function segmentNumbers(shards: Shards): SegmentWriterParts["nextSegment"] {
  const next = new Map(shards.list.map((shard) => [shard, (shard.state.superblock()?.nextSegment ?? 1) + segmentGap]));
  return (ino) => {
    const shard = shards.ofInode(ino);
    const id = next.get(shard) as SegmentId;
    next.set(shard, id + 1);
    return id;
  };
}
