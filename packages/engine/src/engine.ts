/**
 * The engine of a node in one epoch: its shards, segments and the background work on them. Reads
 * like a parts list, in start order; stop is the reverse.
 *
 * Log and replicas are there before it and stay after it: each epoch has another engine. Nothing is
 * served before everything that was committed is applied, so what clients see is what was
 * acknowledged.
 *
 * No part knows the engine: each one names its own ports.
 */
import { CfsError, errnoByCode, Serial, stopStep } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import type { EngineDrive, OtherNodes } from "@cfs/drives";
import { Capacity, payloadPool } from "@cfs/drives";
import { isLockByClient, listSchedules } from "@cfs/namespace";
import type { SetXattr } from "@cfs/namespace";
import type { FileGroupLog } from "@cfs/replication";
import { SessionServer, Sharing } from "@cfs/session/server";
import type { ConflictReport } from "@cfs/session/server";
import type { DrivePresence, FragmentDrive, SegmentStore } from "@cfs/storage";
import type { Comparer } from "./check/comparer.ts";
import type { ScrubLedger } from "./check/scrub-ledger.ts";
import { scrubLookMs, scrubResumeMs } from "./check/scrubber.ts";
import type { Goals } from "./classes/goals.ts";
import { StorageSettings } from "./classes/storage-settings.ts";
import { ReduceSettings } from "./dedupe/reduce-settings.ts";
import { DriveTable } from "./drive-table.ts";
import type { DriveTableOptions } from "./drive-table.ts";
import { Feed } from "./feed/feed.ts";
import { formatOrCheck } from "./format.ts";
import { Inspection } from "./inspection.ts";
import { Keep } from "./keep/keep.ts";
import type { OperationFigures } from "./operation-figures.ts";
import { DataCost } from "./layout/data-cost.ts";
import { StorageOutlook } from "./layout/storage-outlook.ts";
import { Overview } from "./overview.ts";
import { pathEntriesMax, PathSearch } from "./path-search.ts";
import { Rates } from "./rates/rates.ts";
import { Quotas } from "./quotas/quotas.ts";
import { PatientReader } from "./read/patient-reader.ts";
import type { ReadPath } from "./read/read-path.ts";
import { ReadPlanner } from "./read/read-planner.ts";
import { endTruncations } from "./reclaim/truncations.ts";
import type { Recompressor } from "./reduce/recompressor.ts";
import { SavingsCounts } from "./reduce/savings-counts.ts";
import { SegmentWork } from "./segment-work.ts";
import type { EpochPorts, SegmentWorkOptions, SegmentWorkParts, WorkView } from "./segment-work.ts";
import type { AllShards } from "./shards/all-shards.ts";
import { otherServers } from "./shards/other-servers.ts";
import { firstGroup } from "./shards/replicas.ts";
import { clientsOf } from "./shards/shards.ts";
import type { Shards } from "./shards/shards.ts";
import { Diffs } from "./snapshots/diffs.ts";
import { HeldSpace } from "./snapshots/held-space.ts";
import { Schedules } from "./snapshots/schedules.ts";
import { SnapshotFolders } from "./snapshots/snapshot-folders.ts";
import { changeSnapshotsIn, Snapshots } from "./snapshots/snapshots.ts";
import { Views } from "./snapshots/views.ts";
import { summaryOf } from "./summary.ts";
import type { Summary } from "./summary.ts";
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
import { ReservedSpace } from "./write/reserved-space.ts";

export interface EngineParts extends SegmentWorkParts {
  /** Default: a new one. The simulator watches its own. */
  readonly sharing?: Sharing;
  /** Default: no worker is stopped. */
  readonly guard?: WorkerGuard;
  /** Drives come and go while the engine runs. */
  readonly drives: readonly EngineDrive[];
  /** A mount has reported a late change that it could not apply. */
  readonly onConflict?: (report: ConflictReport) => void;
  /** A program has given a file a date or a legal hold. */
  readonly onLock?: (command: SetXattr, clientId: ClientId) => void;
}

export interface EngineOptions extends SegmentWorkOptions, Omit<DriveTableOptions, "term"> {
  /** Owner of the root directory of a new file system. */
  readonly rootUid: number;
  readonly rootGid: number;
  /** The sessions that the first shard had when the epoch began. */
  readonly clientIds: readonly ClientId[];
  /** After so long the session of a silent mount ends. Default: 24 hours. */
  readonly sessionKeepMs?: number | undefined;
}

/** A mount that ends waits for its requests, so they are short. */
const watchWaitMs = 1_000;
/** The first scans of all shards would slow the mounts down that come back in this time. */
const reconnectMs = 300;

export class Engine {
  // What the cluster, the tier and the reports of the server build on.
  readonly log: FileGroupLog;
  readonly shards: Shards;
  readonly table: DriveTable;
  readonly segments: SegmentStore;
  /** Their drives and logs. */
  readonly others: OtherNodes;
  readonly capacity: Capacity;
  readonly reads: ReadPath;
  readonly sessions: SessionServer;
  readonly sharing: Sharing;
  readonly figures: OperationFigures;
  readonly overview: Overview;
  readonly cost: DataCost;
  readonly outlook: StorageOutlook;
  readonly workers: Workers;
  readonly work: WorkView;
  /** Null without an S3 tier. */
  tier: TierHooks | null = null;

  // The features, for the admin calls.
  readonly inspection: Inspection;
  readonly paths: PathSearch;
  readonly allShards: AllShards;
  readonly scrubLedger: ScrubLedger;
  readonly comparer: Pick<Comparer, "compareAll">;
  readonly views: Views;
  readonly snapshots: Snapshots;
  readonly schedules: Schedules;
  readonly heldSpace: HeldSpace;
  readonly diffs: Diffs;
  readonly feed: Feed;
  readonly keep: Keep;
  readonly trash: Trash;
  readonly trees: Trees;
  readonly quotas: Quotas;
  readonly rates: Rates;
  readonly storage: StorageSettings;
  readonly goals: Goals;
  readonly reduction: ReduceSettings;
  readonly recompressor: Pick<Recompressor, "work" | "restart" | "bytesMoved">;
  readonly savings: SavingsCounts;

  readonly #parts: EngineParts;
  readonly #work: SegmentWork;
  readonly #own: EngineWorkers;
  readonly #background: Serial = new Serial();
  #isClosed = false;
  #closing: Promise<void> | null = null;

  private constructor(
    parts: EngineParts,
    built: { reserved: ReservedSpace; table: DriveTable; capacity: Capacity },
    options: EngineOptions,
  ) {
    const { shards, clock, logger, sharing = new Sharing(), guard = new WorkerGuard() } = parts;
    const { table, capacity } = built;
    this.#parts = parts;
    this.log = parts.log.log;
    this.figures = parts.log.figures;
    this.shards = shards;
    this.sharing = sharing;
    this.table = table;
    this.segments = table.segments;
    this.others = table.others;
    this.capacity = capacity;
    this.rates = new Rates({ shards, sharing, pool: payloadPool(parts.io.pool), clock, logger });
    this.workers = new Workers({ guard, clock, logger }, shards.team);

    const work = this.#openWork(options);
    this.#work = work;
    this.work = work;
    this.reads = work.reads;
    this.allShards = work.allShards;
    this.scrubLedger = work.scrubLedger;
    this.comparer = work.comparer;
    this.recompressor = work.recompressor;

    const sessions = (): SessionServer => this.sessions;
    this.inspection = new Inspection(shards);
    this.paths = new PathSearch(shards);
    this.views = new Views(shards);
    const { views, inspection } = this;
    this.snapshots = new Snapshots({ shards, views, inspection, sessions, clock });
    const { snapshots } = this;
    this.heldSpace = new HeldSpace({ shards, views, snapshots, clock });
    const trashPurger = new TrashPurger({ shards, views, capacity, trash: () => this.trash, clock, logger });
    this.trash = new Trash({ shards, views, purger: trashPurger });
    this.keep = new Keep({ shards, views, sharing, snapshots, usage: () => this.overview.usage, clock });
    this.trees = new Trees({ shards, views, snapshots, leases: this.keep.leases });
    this.quotas = new Quotas({ shards, trees: this.trees, views, snapshots, sharing, sessions, clock, logger });
    this.reduction = new ReduceSettings({ shards, trees: this.trees, views });
    this.goals = work.goals;
    this.storage = new StorageSettings({ shards, store: table.segments, goals: work.goals, trees: this.trees, views });
    this.savings = new SavingsCounts({ shards, views, clock });
    this.diffs = new Diffs({ shards, views, clock });
    this.schedules = this.#openSchedules();
    this.feed = new Feed({ shards, inspection, paths: this.paths, clock });

    const { keep, feed, trash, schedules, heldSpace, savings, quotas, trees } = this;
    const summary = (): Summary =>
      summaryOf({ shards, table, work, trashPurger, keep, inspection, sessions: sessions(), heldSpace, guard });
    this.overview = new Overview({ ...built, shards, healer: work.healer, repairer: work.repairer, summary, clock, logger });
    this.cost = new DataCost(this);
    this.outlook = new StorageOutlook(this, clock);
    const features = { team: shards.team, keep, feed, trash, trashPurger, schedules, snapshots, heldSpace, savings, quotas, trees };
    this.#own = addEngineWorkers(this.workers, features, work, scrubLookMs(options.scrubPeriodMs));
    this.sessions = this.#openSessions(options.sessionKeepMs);
  }

  /** Only for tests and the simulator, which drive single steps and plant bugs. */
  static workOf(engine: Engine): SegmentWork {
    return engine.#work;
  }

  #openWork(options: SegmentWorkOptions): SegmentWork {
    const epoch: EpochPorts = {
      table: this.table,
      rates: this.rates,
      availableBytes: () => this.capacity.availableBytes,
      heirOf: (ino, clientId) => this.sharing.heirOf(ino, clientId),
      isHeld: (segment) => this.tier?.needs(segment) === true,
      healerCount: () => this.overview.healerCount,
      workers: () => this.#own,
    };
    return new SegmentWork({ ...this.#parts, ...epoch }, options);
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
    const { writer, pushed, packQueue, defragmenter, reclaimer } = this.#work;
    const snapshotFolders = new SnapshotFolders({ views: this.views, snapshots: this.snapshots });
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
      planner: new ReadPlanner({ shards, store, ...directReads, onLocated: (...found) => defragmenter.located(...found) }),
      reader: new PatientReader({
        reader: { read: (ino, offsetBytes, lengthBytes, cut) => (this.tier ?? this.reads).read(ino, offsetBytes, lengthBytes, cut) },
        isNodeAway: () => others.isAnyAway,
        // This command changes nothing.
        writeLog: async (ino) => shards.ofInode(ino).run({ type: "refuse", errno: errnoByCode.IO }),
        isClosed: () => this.#isClosed,
        clock,
      }),
      writer,
      mountSegments: pushed,
      space: new SessionSpace(capacity, this),
      pool: payloadPool(io.pool),
      clock,
      logger,
      figures,
      onApplied: (command, entryIndex, clientId) => {
        // The queue would grow without a limit. The packer finds these writes when it starts again.
        if (!this.#own.packer.isStopped) packQueue.addApplied(shards, command, entryIndex);
        defragmenter.applied(command);
        if (command.type === "setXattr" && isLockByClient(command)) this.#parts.onLock?.(command, clientId);
      },
      endSession: (clientId) => reclaimer.endSession(clientId),
      findPath: (ino) => this.paths.ofInode(ino, { entries: pathEntriesMax }),
      findSnapshots: (directory) => snapshotFolders.of(directory),
      findStep: (cut, directory) => snapshotFolders.stepAt(cut, directory),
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
    await this.sessions.departures.skipSuspended();
  }

  /**
   * A drive is lost, or back. One that is back keeps all that was not stored elsewhere meanwhile.
   */
  #drivePresence({ index, presence }: FragmentDrive, before: DrivePresence): void {
    this.table.plan();
    if (presence !== "here") return;
    this.#own.sweeper.start(0);
    this.#inBackground(this.#own.sweeper, () => this.segments.freeOwed(index));
    if (before === "lost") this.#inBackground(this.#own.repairer, () => this.#work.repairer.addWrong(index));
  }

  /** The first shard says whose sessions go on. A crash can leave a part of others behind. */
  async #expectClients(known: readonly ClientId[]): Promise<void> {
    this.sessions.expectReturn(known);
    const found = await Promise.all(this.shards.list.map(({ state }) => clientsOf(state)));
    for (const clientId of new Set(found.flat())) if (!known.includes(clientId)) await this.#work.reclaimer.endSession(clientId);
    if (this.shards.team.isCoordinator) await this.#work.reclaimer.dropOrphans(this.shards.first, null);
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
    this.#work.close();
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
