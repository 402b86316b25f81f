/**
 * The engine of a node: its drives, its sessions, the features, and the background work. Reads like
 * a parts list, in start order; stop is the reverse.
 *
 * It lives as long as the node serves any shard. Tenures come and go, and a roster only tells it
 * which node has the other shards (docs/internals/workers.md).
 *
 * No part knows the engine: each one names its own ports.
 */
import { assert, CfsError, Serial, stopStep } from "@cfs/core";
import type { Budget } from "@cfs/core";
import { Capacity, payloadPool } from "@cfs/drives";
import type { EngineDrive, OtherNodes } from "@cfs/drives";
import { listSchedules } from "@cfs/namespace";
import type { FileGroupLog } from "@cfs/replication";
import { Sharing } from "@cfs/session/server";
import type { SessionServer } from "@cfs/session/server";
import { termByShard } from "@cfs/storage";
import type { DrivePresence, FragmentDrive, SegmentStore } from "@cfs/storage";
import { sessionPorts } from "./front/session-ports.ts";
import type { SessionPortsParts } from "./front/session-ports.ts";
import type { DriveTableOptions } from "./io/placement/drive-table.ts";
import { ReservedSpace } from "./io/write/reserved-space.ts";
import { UnnamedSegments } from "./io/write/unnamed-segments.ts";
import type { Team } from "./shards/team.ts";
import { Checker } from "./upkeep/check/checker.ts";
import type { Comparer } from "./upkeep/check/comparer.ts";
import type { ScrubLedger } from "./upkeep/check/scrub-ledger.ts";
import { scrubLookMs, scrubResumeMs } from "./upkeep/check/scrubber.ts";
import type { Goals } from "./io/placement/goals.ts";
import { StorageSettings } from "./features/layout/storage-settings.ts";
import { ReduceSettings } from "./features/dedupe/reduce-settings.ts";
import { Discards } from "./features/discards/discards.ts";
import { DriveTable } from "./io/placement/drive-table.ts";
import { Feed } from "./features/feed/feed.ts";
import { formatOrCheck, raiseOldRules } from "./shards/format.ts";
import { Front } from "./front/front.ts";
import type { FrontOptions, FrontParts } from "./front/front.ts";
import { Inspection } from "./shards/inspection.ts";
import { Keep } from "./features/keep/keep.ts";
import type { OperationFigures } from "./shards/operation-figures.ts";
import { DataCost } from "./io/placement/data-cost.ts";
import { StorageOutlook } from "./features/layout/storage-outlook.ts";
import { Overview } from "./features/status/overview.ts";
import { PathSearch } from "./shards/views/path-search.ts";
import { Rates } from "./io/rates.ts";
import { Quotas } from "./features/quotas/quotas.ts";

import type { ReadPath } from "./io/read/read-path.ts";

import type { Recompressor } from "./features/reduce/recompressor.ts";
import { SavingsCounts } from "./features/reduce/savings-counts.ts";
import type { Holders, NodeEngine, OpenEngine } from "./ports.ts";
import { SegmentWork } from "./segment-work.ts";
import type { SegmentWorkOptions, SegmentWorkParts, UpkeepPorts, WorkView } from "./segment-work.ts";
import { AllShards } from "./upkeep/check/all-shards.ts";
import type { Shards } from "./shards/shards.ts";
import { Diffs } from "./features/snapshots/diffs.ts";
import { HeldSpace } from "./features/snapshots/held-space.ts";
import { Schedules } from "./features/snapshots/schedules.ts";
import { changeSnapshotsIn, Snapshots } from "./features/snapshots/snapshots.ts";
import { mustFitTenantQuota } from "./features/snapshots/tenant-space.ts";
import { Views } from "./shards/views/views.ts";
import { summaryOf } from "./features/status/summary.ts";
import type { Summary } from "./features/status/summary.ts";
import type { TierHooks } from "./io/tier-hooks.ts";
import { TrashPurger } from "./features/trash/trash-purger.ts";
import { Trash } from "./features/trash/trash.ts";
import { Trees } from "./features/trees/trees.ts";
import { addEngineWorkers } from "./engine-workers.ts";
import type { EngineWorkers } from "./engine-workers.ts";
import type { OriginHooks } from "./io/origin-hooks.ts";
import { WorkerGuard } from "./shards/workers/worker-guard.ts";
import type { Worker } from "./shards/workers/worker.ts";
import { Workers } from "./shards/workers/workers.ts";

export interface EngineParts extends SegmentWorkParts, Pick<FrontParts, "onConflict">, Pick<SessionPortsParts, "onLock"> {
  /** Default: a new one. The simulator watches its own. */
  readonly sharing?: Sharing;
  /** Default: no worker is stopped. */
  readonly guard?: WorkerGuard;
  /** Drives come and go while the engine runs. */
  readonly drives: readonly EngineDrive[];
}

export interface EngineOptions extends SegmentWorkOptions, FrontOptions, Pick<DriveTableOptions, "nodeGraceMs"> {
  /** Owner of the root directory of a new file system. */
  readonly rootUid: number;
  readonly rootGid: number;
}

/** The first scans of all shards would slow the mounts down that come back in this time. */
const reconnectMs = 300;

interface Drives {
  readonly table: DriveTable;
  readonly capacity: Capacity;
  readonly reserved: ReservedSpace;
}

export class Engine implements NodeEngine {
  // What the cluster, the tier and the reports of the server build on.
  readonly budget: Budget;
  readonly log: FileGroupLog;
  readonly shards: Shards;
  readonly table: DriveTable;
  readonly segments: SegmentStore;
  /** Their drives and logs. */
  readonly others: OtherNodes;
  readonly capacity: Capacity;
  readonly reads: ReadPath;
  readonly front: Front;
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
  origin: OriginHooks | null = null;

  // The features, for the admin calls.
  readonly inspection: Inspection;
  readonly checker: Checker;
  readonly paths: PathSearch;
  allShards: AllShards;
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
  readonly #options: EngineOptions;
  readonly #work: SegmentWork;
  readonly #tenured: Shards;
  readonly #own: EngineWorkers;
  readonly #background: Serial = new Serial();
  #isClosed = false;
  #closing: Promise<void> | null = null;

  private constructor(parts: EngineParts, { table, capacity, reserved }: Drives, options: EngineOptions) {
    const { clock, logger, guard = new WorkerGuard(), sharing = new Sharing() } = parts;
    const shards = (this.shards = parts.shards.lasting("present"));
    this.#tenured = parts.shards.lasting("tenured");
    this.#parts = parts;
    this.#options = options;
    this.budget = parts.budget;
    this.log = parts.log.log;
    this.figures = parts.log.figures;
    this.sharing = sharing;
    this.table = table;
    this.segments = table.segments;
    this.others = table.others;
    this.capacity = capacity;
    this.rates = new Rates({ shards, sharing, pool: payloadPool(parts.io.pool), clock, logger });
    shards.onRoster(() => reserved.follow(shards.list.map(({ state }) => state)));
    this.workers = new Workers({ guard, clock, logger }, shards, parts.replicas.reads);

    const work = this.#openWork(options);
    this.#work = work;
    this.work = work;
    this.reads = work.reads;
    this.allShards = new AllShards({ shards: parts.shards, segments: table.segments, repairer: work.repairer });
    this.scrubLedger = work.scrubLedger;
    this.comparer = work.comparer;
    this.recompressor = work.recompressor;

    const sessions = (): SessionServer => this.sessions;
    this.inspection = new Inspection(shards);
    this.paths = new PathSearch(shards);
    this.views = new Views(shards, () => this.origin?.look);
    const { views, inspection } = this;
    this.snapshots = new Snapshots({ shards, views, inspection, sessions, clock });
    const { snapshots } = this;
    this.heldSpace = new HeldSpace({ shards, views, snapshots, clock });
    const trashPurger = new TrashPurger({ shards, views, capacity: work.collector, trash: () => this.trash, clock, logger });
    this.trash = new Trash({
      shards,
      views,
      purger: trashPurger,
      quotas: () => this.quotas,
      onChange: () => sessions().tellQuotas(),
      clock,
    });
    this.keep = new Keep({ shards, views, sharing, snapshots, usage: () => this.overview.usage, clock });
    this.trees = new Trees({ shards, views, snapshots, leases: this.keep.leases, clock });
    this.quotas = new Quotas({ shards, trees: this.trees, views, snapshots, sharing, sessions, clock, logger });
    this.reduction = new ReduceSettings({ shards, trees: this.trees, views });
    this.goals = work.goals;
    this.storage = new StorageSettings({ shards, store: table.segments, goals: work.goals, trees: this.trees, views });
    this.savings = new SavingsCounts({ shards, views, clock });
    this.diffs = new Diffs({ shards, views, clock });
    this.schedules = this.#openSchedules();
    this.discards = this.#openDiscards();
    this.feed = new Feed({ shards, inspection, paths: this.paths, clock });

    const { keep, feed, trash, schedules, heldSpace, savings, quotas, trees } = this;
    const summary = (countsLeases?: boolean): Summary =>
      summaryOf({ shards, table, work, trash, trashPurger, keep, inspection, sessions: sessions(), heldSpace, guard }, countsLeases);
    const { healer, repairer } = work;
    this.overview = new Overview({ table, capacity, reserved, shards, healer, repairer, summary, clock, logger });
    this.cost = new DataCost(this);
    this.outlook = new StorageOutlook(this, clock);
    const checker = (this.checker = this.#openChecker());
    const features = { shards, checker, keep, feed, trash, trashPurger, schedules, snapshots, heldSpace, savings, quotas, trees };
    this.#own = addEngineWorkers(this.workers, { ...features, discarder: this.discards.worker }, work, scrubLookMs(options.scrubPeriodMs));
    this.front = this.#openFront(options);
    this.sessions = this.front.sessions;
  }

  #openWork(options: SegmentWorkOptions): SegmentWork {
    const { tenures } = this.shards;
    const unnamed = new UnnamedSegments(tenures, this.#parts.clock);
    tenures.vet = (command) => unnamed.vet(command);
    const ports: UpkeepPorts = {
      shards: this.#tenured,
      present: this.shards,
      table: this.table,
      rates: this.rates,
      unnamed,
      availableBytes: () => this.capacity.availableBytes,
      capacity: this.capacity,
      origin: () => this.origin,
      canEvict: () => (this.tier?.creditBytes() ?? 0) > 0,
      heirOf: (ino, clientId) => this.sharing.heirOf(ino, clientId),
      isHeld: (segment) => this.tier?.needs(segment) === true,
      healerCount: () => this.overview.healerCount,
      workers: () => this.#own,
    };
    return new SegmentWork({ ...this.#parts, ...ports }, options);
  }

  #openSchedules(): Schedules {
    const { shards, snapshots, views } = this;
    const { clock, logger } = this.#parts;
    return new Schedules({
      shards,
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

  #openChecker(): Checker {
    const { shards: present, views, segments, figures, capacity } = this;
    const worker = (): Worker => this.#own.checker;
    return new Checker({ ...this.#parts, shards: this.#tenured, present, views, segments, figures, capacity, worker });
  }

  #openDiscards(): Discards {
    const { shards, views, snapshots, schedules, trash, quotas, keep } = this;
    const { leases, directories } = keep;
    return new Discards({ shards, views, snapshots, schedules, trash, quotas, leases, directories, clock: this.#parts.clock });
  }

  #openFront(options: FrontOptions): Front {
    const { shards, table, sharing } = this;
    const ports = { ...this.#parts, engine: this, work: this.#work, tenured: this.#tenured, packer: this.#own.packer };
    const own = { shards, table, sharing, portsOf: sessionPorts.bind(null, ports), usages: () => this.overview.usages() };
    const front = new Front({ ...this.#parts, ...own }, options);
    shards.tenures.onEnd = (tenures) => {
      this.#work.lose(tenures);
      return front.lose(tenures);
    };
    return front;
  }

  /** It serves nothing before `serve`. */
  static async open(parts: EngineParts, options: EngineOptions): Promise<Engine> {
    const { tenures } = parts.shards;
    // A new file system gets its table of drives here.
    await formatOrCheck(parts, options);
    const table = new DriveTable(parts, { ...options, term: termByShard });
    table.segments.termOf = (segment) => tenures.termOf(segment);
    await using stack = new AsyncDisposableStack();
    stack.defer(() => table.others.close());
    const reserved = new ReservedSpace([]);
    const measuring = { measure: () => table.measure(), promisedBytes: () => reserved.bytes, idleStride: () => table.idleStride };
    const capacity = stack.adopt(await Capacity.open({ ...measuring, clock: parts.clock, logger: parts.logger }), (open) => open.close());
    if (tenures.isOver) throw new CfsError("AGAIN", "this server does not serve any more");
    stack.move();
    return new Engine(parts, { table, capacity, reserved }, options);
  }

  async serve(shards: Shards, { clientIds, legacies = [] }: Holders): Promise<OpenEngine> {
    const { table, segments, front } = this;
    const { team, tenures } = shards;
    await formatOrCheck({ ...this.#parts, shards }, this.#options);
    await raiseOldRules(shards, this.#parts.random);
    // Segments of a new shard may lie on drives that this node has not used yet.
    if (table.plannedEpoch !== shards.map?.mapEpoch) await table.follow();
    const arrivals = await front.prepare(shards, clientIds);
    team.mustLast();
    for (const shard of [...shards.list, ...tenures.list.map((tenure) => tenure.shard)])
      shard.fetchPayload = (index, term) => table.others.payloads.read(shard.id, index, term);

    // All in one turn, so no call of another node finds a part of the engine behind.
    this.#tenured.follow(shards);
    this.shards.follow(shards);
    const allShards = (this.allShards = new AllShards({ shards, segments, repairer: this.#work.repairer }));
    front.enter(arrivals, legacies);
    this.#resumeWork(team, arrivals.size > 0);

    if (team.isCoordinator) {
      await this.#work.reclaimer.dropOrphans(shards.first, null);
      team.mustLast();
      await this.overview.start();
      await this.rates.start();
    }
    team.mustLast();
    return { ...(this as OpenEngine), shards, allShards };
  }

  #resumeWork(team: Team, hasArrivals: boolean): void {
    const { repairer: _startedByHealer, defragmenter: _startedByWrites, packer, sweeper, scrubber, ...later } = this.#own;
    const soonMs = team.others.length > 0 ? reconnectMs : 0;
    this.others.onPresence = (drive, before) => this.#drivePresence(drive, before);
    this.table.onOwnDrive = (drive) => this.#drivePresence(drive, "lost");
    // New data needs the settings. The mover reads them only after a second, and not beside a dark
    // shard.
    this.#hear(packer.run(() => this.goals.refresh()));
    this.#hear(team.over.then(() => this.inspection.dropAll()));
    if (hasArrivals) {
      scrubber.resume(Math.min(scrubResumeMs, scrubber.intervalMs));
      packer.resume(soonMs);
    }
    sweeper.resume(soonMs);
    for (const worker of Object.values(later)) worker.resume();
  }

  /**
   * A drive is lost, or back. One that is back keeps all that was not stored elsewhere meanwhile.
   */
  #drivePresence({ index, presence }: Pick<FragmentDrive, "index" | "presence">, before: DrivePresence): void {
    this.table.plan();
    if (presence !== "here") return;
    this.#own.sweeper.start(0);
    this.#inBackground(this.#own.sweeper, () => this.segments.freeOwed(index));
    if (before === "lost") this.#inBackground(this.#own.repairer, () => this.#work.repairer.addWrong(index));
  }

  /** One thing after the other, none of them unheard. */
  #inBackground(worker: Worker, work: () => Promise<void>): void {
    if (!this.#isClosed) this.#hear(this.#background.run(() => worker.run(work)));
  }

  #hear(work: Promise<unknown>): void {
    work.catch((reason: unknown) => {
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
    const { front: sessions, rates, overview, inspection, capacity, others: drives } = this;
    const shards = this.shards.pinned;
    const closing = (parts: Readonly<Record<string, { close(): Promise<void> }>>) =>
      Object.entries(parts).map(([what, part]) => [what, () => part.close()] as const);
    const steps: readonly (readonly [what: string, step: () => Promise<void>])[] = [
      ...closing({ sessions, rates, ...this.#own }),
      ["background work", () => this.#background.ended()],
      ...closing({ shards, overview, capacity, drives }),
      ["inspection", () => inspection.dropAll()],
    ];
    const failures: unknown[] = [];
    const run = ([what, step]: (typeof steps)[number]): Promise<unknown> =>
      stopStep(this.#parts, what, step()).catch((reason: unknown) => failures.push(reason));
    // Without a roster no work can be completed, so no part waits for another one.
    if (shards.team.isOver) await Promise.all(steps.map(run));
    else for (const step of steps) await run(step);
    if (failures.length > 0) throw new AggregateError(failures, "the engine did not close cleanly");
  }
}

export function openEngine(parts: EngineParts, options: EngineOptions): Promise<NodeEngine> {
  return Engine.open(parts, options);
}

/** Only for tests and the simulator, which drive single steps and plant bugs. */
export function segmentWorkOf(engine: OpenEngine): SegmentWork {
  assert(engine.work instanceof SegmentWork, "openEngine has made the engine");
  return engine.work;
}
