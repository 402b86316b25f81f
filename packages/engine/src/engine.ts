/**
 * The engine of a node under one roster: the features, and the background work on its shards. Reads
 * like a parts list, in start order; stop is the reverse.
 *
 * Much of that work is right only if it has seen each shard exactly once, so each roster has
 * another engine. Mounts do not wait for that: the front serves them meanwhile.
 *
 * No part knows the engine: each one names its own ports.
 */
import { assert, CfsError, Serial, stopStep } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import type { Capacity, EngineDrive, OtherNodes } from "@cfs/drives";
import { homeShardOf, listSchedules, shardOf } from "@cfs/namespace";
import type { SetXattr } from "@cfs/namespace";
import type { FileGroupLog } from "@cfs/replication";
import type { SessionServer, Sharing } from "@cfs/session/server";
import type { DrivePresence, FragmentDrive, SegmentStore } from "@cfs/storage";
import type { Comparer } from "./upkeep/check/comparer.ts";
import type { ScrubLedger } from "./upkeep/check/scrub-ledger.ts";
import { scrubLookMs, scrubResumeMs } from "./upkeep/check/scrubber.ts";
import type { Goals } from "./io/placement/goals.ts";
import { StorageSettings } from "./features/layout/storage-settings.ts";
import { ReduceSettings } from "./features/dedupe/reduce-settings.ts";
import { Discards } from "./features/discards/discards.ts";
import type { DriveTable } from "./io/placement/drive-table.ts";
import { Feed } from "./features/feed/feed.ts";
import { formatOrCheck, raiseOldRules } from "./shards/format.ts";
import type { EnginePorts } from "./front/engines.ts";
import { Front } from "./front/front.ts";
import type { FrontOptions, FrontParts } from "./front/front.ts";
import { Inspection } from "./shards/inspection.ts";
import { Keep } from "./features/keep/keep.ts";
import type { OperationFigures } from "./shards/operation-figures.ts";
import { DataCost } from "./io/placement/data-cost.ts";
import { StorageOutlook } from "./features/layout/storage-outlook.ts";
import { Overview } from "./features/status/overview.ts";
import { pathEntriesMax, PathSearch } from "./shards/views/path-search.ts";
import type { Rates } from "./io/rates.ts";
import { Quotas } from "./features/quotas/quotas.ts";

import type { ReadPath } from "./io/read/read-path.ts";
import { ReadPlanner } from "./io/read/read-planner.ts";

import type { Recompressor } from "./features/reduce/recompressor.ts";
import { SavingsCounts } from "./features/reduce/savings-counts.ts";
import type { OpenEngine, Ports } from "./ports.ts";
import { SegmentWork } from "./segment-work.ts";
import type { EpochPorts, SegmentWorkOptions, SegmentWorkParts, WorkView } from "./segment-work.ts";
import type { AllShards } from "./upkeep/check/all-shards.ts";
import { InodeLoans } from "./shards/inode-loans.ts";
import type { Legacy } from "./shards/tenures.ts";
import type { Shards } from "./shards/shards.ts";
import { Diffs } from "./features/snapshots/diffs.ts";
import { HeldSpace } from "./features/snapshots/held-space.ts";
import { Schedules } from "./features/snapshots/schedules.ts";
import { SnapshotFolders } from "./features/snapshots/snapshot-folders.ts";
import { changeSnapshotsIn, Snapshots } from "./features/snapshots/snapshots.ts";
import { mustFitTenantQuota } from "./features/snapshots/tenant-space.ts";
import { Views } from "./shards/views/views.ts";
import { summaryOf } from "./features/status/summary.ts";
import type { Summary } from "./features/status/summary.ts";
import { SessionSpace } from "./io/tier-hooks.ts";
import type { TierHooks } from "./io/tier-hooks.ts";
import { TrashPurger } from "./features/trash/trash-purger.ts";
import { Trash } from "./features/trash/trash.ts";
import { Trees } from "./features/trees/trees.ts";
import { addEngineWorkers } from "./engine-workers.ts";
import type { EngineWorkers } from "./engine-workers.ts";
import { WorkerGuard } from "./shards/workers/worker-guard.ts";
import type { Worker } from "./shards/workers/worker.ts";
import { Workers } from "./shards/workers/workers.ts";

export interface EngineParts extends SegmentWorkParts, Pick<FrontParts, "sharing" | "onConflict"> {
  /** Default: no worker is stopped. */
  readonly guard?: WorkerGuard;
  /** Drives come and go while the engine runs. */
  readonly drives: readonly EngineDrive[];

  /** A program has given a file a date or a legal hold. That can come before `open` resolves. */
  readonly onLock?: (command: SetXattr, clientId: ClientId, engine: Ports<"paths" | "sessions">) => void;
}

export interface EngineOptions extends SegmentWorkOptions, FrontOptions {
  /** Owner of the root directory of a new file system. */
  readonly rootUid: number;
  readonly rootGid: number;
  /** The sessions that may hold something in any shard, also without a record there. */
  readonly clientIds: readonly ClientId[];
  /** From the nodes that have given shards to this one. */
  readonly legacies?: readonly Legacy[];
}

/** A mount that ends waits for its requests, so they are short. */
const watchWaitMs = 1_000;
/** The first scans of all shards would slow the mounts down that come back in this time. */
const reconnectMs = 300;
const lastGoals = new WeakMap<Front, Goals>();

export class Engine implements OpenEngine {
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
  readonly discards: Discards;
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
  readonly #front: Front;
  readonly #own: EngineWorkers;
  readonly #background: Serial = new Serial();
  #isClosed = false;
  #closing: Promise<void> | null = null;

  private constructor(parts: EngineParts, front: Front, options: EngineOptions) {
    const { shards, clock, logger, guard = new WorkerGuard() } = parts;
    const { table, capacity, reserved, sharing } = front;
    this.#front = front;
    this.sessions = front.sessions;
    this.#parts = parts;
    this.log = parts.log.log;
    this.figures = parts.log.figures;
    [this.shards, this.sharing] = [shards, sharing];
    this.table = table;
    this.segments = table.segments;
    this.others = table.others;
    this.capacity = capacity;
    this.rates = front.rates;
    this.rates.follow(shards);
    reserved.follow(shards.list.map(({ state }) => state));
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
    const trashPurger = new TrashPurger({ shards, views, capacity: work.collector, trash: () => this.trash, clock, logger });
    this.trash = new Trash({ shards, views, purger: trashPurger, quotas: () => this.quotas, clock });
    this.keep = new Keep({ shards, views, sharing, snapshots, usage: () => this.overview.usage, clock });
    this.trees = new Trees({ shards, views, snapshots, leases: this.keep.leases, clock });
    this.quotas = new Quotas({ shards, trees: this.trees, views, snapshots, sharing, sessions, clock, logger });
    this.reduction = new ReduceSettings({ shards, trees: this.trees, views });
    this.goals = work.goals;
    work.goals.inherit(lastGoals.get(front) ?? work.goals);
    lastGoals.set(front, work.goals);
    this.storage = new StorageSettings({ shards, store: table.segments, goals: work.goals, trees: this.trees, views });
    this.savings = new SavingsCounts({ shards, views, clock });
    this.diffs = new Diffs({ shards, views, clock });
    this.schedules = this.#openSchedules();
    this.discards = this.#openDiscards();
    this.feed = new Feed({ shards, inspection, paths: this.paths, clock });

    const { keep, feed, trash, schedules, heldSpace, savings, quotas, trees } = this;
    const summary = (countsLeases?: boolean): Summary =>
      summaryOf({ shards, table, work, trash, trashPurger, keep, inspection, sessions: sessions(), heldSpace, guard }, countsLeases);
    this.overview = new Overview({
      table,
      capacity,
      reserved,
      shards,
      healer: work.healer,
      repairer: work.repairer,
      summary,
      clock,
      logger,
    });
    this.cost = new DataCost(this);
    this.outlook = new StorageOutlook(this, clock);
    const features = { team: shards.team, keep, feed, trash, trashPurger, schedules, snapshots, heldSpace, savings, quotas, trees };
    this.#own = addEngineWorkers(this.workers, { ...features, discarder: this.discards.worker }, work, scrubLookMs(options.scrubPeriodMs));
  }

  static workOf(engine: Engine): SegmentWork {
    return engine.#work;
  }

  #openWork(options: SegmentWorkOptions): SegmentWork {
    const epoch: EpochPorts = {
      table: this.table,
      rates: this.rates,
      unnamed: this.#front.unnamed,
      availableBytes: () => this.capacity.availableBytes,
      capacity: this.capacity,
      canEvict: () => (this.tier?.creditBytes() ?? 0) > 0,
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
      rulesVersion: () => shards.first.state.superblock()?.rulesVersion ?? 1,
      mustHaveSpace: (root) => mustFitTenantQuota(this, root),
      clock,
      logger,
    });
  }

  #openDiscards(): Discards {
    const { shards, views, snapshots, schedules, trash, quotas, keep } = this;
    const { leases, directories } = keep;
    return new Discards({ shards, views, snapshots, schedules, trash, quotas, leases, directories, clock: this.#parts.clock });
  }

  get #ports(): EnginePorts {
    const { shards, capacity, segments: store } = this;
    const { directReads } = this.#parts;
    const { writer, pushed, packQueue, defragmenter, reclaimer } = this.#work;
    const loans = new InodeLoans(shards);
    const snapshotFolders = new SnapshotFolders({ views: this.views, snapshots: this.snapshots });
    return {
      team: shards.team,
      usages: () => this.overview.usages(),
      planner: new ReadPlanner({ shards, store, ...directReads, onLocated: (...found) => defragmenter.located(...found) }),

      reader: { read: (ino, offsetBytes, lengthBytes, cut) => (this.tier ?? this.reads).read(ino, offsetBytes, lengthBytes, cut) },

      writer,
      mountSegments: pushed,
      space: new SessionSpace(capacity, { tier: this.#front.tier, cost: this.cost, admission: this.#work.admission }),
      tier: () => this.tier,
      serves: (ino) => shards.team.isOwn(shardOf(ino, shards.count)),

      onApplied: (command, entryIndex) => {
        // A proposal can settle after its shard has moved.
        if (!shards.team.isOwn(homeShardOf(command, shards.count))) return;
        // The queue would grow without a limit. The packer finds these writes when it starts again.
        if (!this.#own.packer.isStopped) packQueue.addApplied(shards, command, entryIndex);
        defragmenter.applied(command);
        if (command.type === "write" && command.source.kind === "payload") this.#work.journal.written(command.lengthBytes);
      },
      onLock: (command, clientId) => this.#parts.onLock?.(command, clientId, this),
      endSession: (clientId) => reclaimer.endSession(clientId),
      borrowCounts: (shard) => loans.borrow(shard),
      findPath: (ino) => this.paths.ofInode(ino, { entries: pathEntriesMax }),
      findSnapshots: (directory, tenant) =>
        tenant === undefined ? snapshotFolders.of(directory) : snapshotFolders.ofTenant(directory, tenant, this.shards.first.state),
      findStep: (cut, directory) => snapshotFolders.stepAt(cut, directory),
      holdView: async (cut) => this.snapshots.holds.answered(cut),

      trash: this.trash,
      onCacheUse: (ino) => this.keep.cacheFiles.used(ino),
      quotas: this.quotas,
      watch: (query) => this.feed.watch(query, { waitMs: watchWaitMs }),
    };
  }

  static async open(parts: EngineParts, options: EngineOptions): Promise<Engine> {
    const { shards, clock, drives } = parts;
    const { team, tenures } = shards;
    await using stack = new AsyncDisposableStack();

    stack.defer(() => shards.close());

    await formatOrCheck({ shards, drives, clock }, options);
    await raiseOldRules(shards, parts.random);
    const front = await Front.of(parts, options);
    // Segments of a new shard may lie on drives that this node has not used yet.
    if (front.table.plannedEpoch !== shards.map?.mapEpoch) await front.table.follow();
    const arrivals = await front.prepare(shards, options.clientIds);
    team.mustLast();
    for (const shard of [...shards.list, ...tenures.list.map((tenure) => tenure.shard)])
      shard.fetchPayload = (index, term) => front.table.others.payloads.read(shard.id, index, term);
    const engine = new Engine(parts, front, options);
    front.enter(engine.#ports, arrivals, options.legacies ?? []);
    stack.move();
    try {
      await engine.#start();
      return engine;
    } catch (reason) {
      await engine.close();
      throw reason;
    }
  }

  async #start(): Promise<void> {
    const { team } = this.shards;
    // New data needs the settings. The mover reads them only after a second, and not beside a dark
    // shard.
    this.#inBackground(this.#own.packer, async () => void (await this.goals.refresh()));
    if (team.isCoordinator) await this.#work.reclaimer.dropOrphans(this.shards.first, null);
    team.mustLast();
    this.others.onPresence = (drive, before) => this.#drivePresence(drive, before);
    this.table.onOwnDrive = (drive) => this.#drivePresence(drive, "lost");
    const { repairer: _startedByHealer, defragmenter: _startedByWrites, packer, sweeper, scrubber, ...later } = this.#own;
    scrubber.start(Math.min(scrubResumeMs, scrubber.intervalMs));
    for (const worker of [packer, sweeper]) worker.start(this.shards.team.others.length > 0 ? reconnectMs : 0);
    for (const worker of Object.values(later)) worker.start();
    for (const [index, before] of this.#front.returnedDrives) this.#drivePresence({ index, presence: "here" }, before);
    if (!this.shards.team.isCoordinator) return;
    await this.overview.start();
    await this.rates.start();
  }

  /**
   * A drive is lost, or back. One that is back keeps all that was not stored elsewhere meanwhile.
   */
  #drivePresence({ index, presence }: Pick<FragmentDrive, "index" | "presence">, before: DrivePresence): void {
    this.table.plan();
    if (presence !== "here") return;
    const { team } = this.shards;
    const { returnedDrives } = this.#front;
    const wasLost = before === "lost" || returnedDrives.get(index) === "lost";
    returnedDrives.set(index, wasLost ? "lost" : before);
    if (team.isOver) return;
    this.#own.sweeper.start(0);
    this.#inBackground(this.#own.sweeper, () => this.segments.freeOwed(index));
    if (!wasLost) return void returnedDrives.delete(index);
    // The return of a node soon ends the roster, and the next engine has to begin again.
    this.#inBackground(this.#own.repairer, async () => {
      await this.#work.repairer.addWrong(index);
      if (!team.isOver) returnedDrives.delete(index);
    });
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
    const { shards, overview, inspection } = this;
    const closing = (parts: Readonly<Record<string, { close(): Promise<void> }>>) =>
      Object.entries(parts).map(([what, part]) => [what, () => part.close()] as const);
    const steps: readonly (readonly [what: string, step: () => Promise<void>])[] = [
      ...closing({ ...this.#own }),
      ["background work", () => this.#background.ended()],
      ...closing({ shards, overview, inspection }),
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

export function openEngine(parts: EngineParts, options: EngineOptions): Promise<OpenEngine> {
  return Engine.open(parts, options);
}

/** Only for tests and the simulator, which drive single steps and plant bugs. */
export function segmentWorkOf(engine: OpenEngine): SegmentWork {
  assert(engine instanceof Engine, "openEngine has made the engine");
  return Engine.workOf(engine);
}
