/**
 * What other packages can ask of the engine. Each user names the parts that it needs, such as
 * `Ports<"snapshots" | "views">`. So it does not know who owns them, and it can reach no others.
 */
import type { Budget, ClientId } from "@cfs/core";
import type { Capacity, OtherNodes } from "@cfs/drives";
import type { FileGroupLog } from "@cfs/replication";
import type { SessionServer, Sharing } from "@cfs/session/server";
import type { SegmentStore } from "@cfs/storage";
import type { ReduceSettings } from "./features/dedupe/reduce-settings.ts";
import type { Discards } from "./features/discards/discards.ts";
import type { Feed } from "./features/feed/feed.ts";
import type { Keep } from "./features/keep/keep.ts";
import type { StorageOutlook } from "./features/layout/storage-outlook.ts";
import type { StorageSettings } from "./features/layout/storage-settings.ts";
import type { Quotas } from "./features/quotas/quotas.ts";
import type { Recompressor } from "./features/reduce/recompressor.ts";
import type { SavingsCounts } from "./features/reduce/savings-counts.ts";
import type { Diffs } from "./features/snapshots/diffs.ts";
import type { HeldSpace } from "./features/snapshots/held-space.ts";
import type { Schedules } from "./features/snapshots/schedules.ts";
import type { Snapshots } from "./features/snapshots/snapshots.ts";
import type { Overview } from "./features/status/overview.ts";
import type { Trash } from "./features/trash/trash.ts";
import type { Trees } from "./features/trees/trees.ts";
import type { Front } from "./front/front.ts";
import type { OriginHooks } from "./io/origin-hooks.ts";
import type { DataCost } from "./io/placement/data-cost.ts";
import type { DriveTable } from "./io/placement/drive-table.ts";
import type { Goals } from "./io/placement/goals.ts";
import type { Rates } from "./io/rates.ts";
import type { ReadPath } from "./io/read/read-path.ts";
import type { TierHooks } from "./io/tier-hooks.ts";
import type { WorkView } from "./segment-work.ts";
import type { Inspection } from "./shards/inspection.ts";
import type { OperationFigures } from "./shards/operation-figures.ts";
import type { Shards } from "./shards/shards.ts";
import type { Legacy } from "./shards/tenures.ts";
import type { PathSearch } from "./shards/views/path-search.ts";
import type { Views } from "./shards/views/views.ts";
import type { Workers } from "./shards/workers/workers.ts";
import type { AllShards } from "./upkeep/check/all-shards.ts";
import type { Checker } from "./upkeep/check/checker.ts";
import type { Comparer } from "./upkeep/check/comparer.ts";
import type { ScrubLedger } from "./upkeep/check/scrub-ledger.ts";

interface PortTable {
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
  readonly sessions: SessionServer;
  readonly sharing: Sharing;
  readonly figures: OperationFigures;
  readonly overview: Overview;
  readonly cost: DataCost;
  readonly outlook: StorageOutlook;
  readonly workers: Workers;
  readonly work: WorkView;
  /** Null without an S3 tier. */
  tier: TierHooks | null;
  /** Null in a node that reads no buckets. */
  origin: OriginHooks | null;

  // The features, for the admin calls.
  readonly inspection: Inspection;
  readonly checker: Pick<Checker, "callsOf" | "ownProgress">;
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
}

export type Port<Name extends keyof PortTable> = PortTable[Name];
export type Ports<Names extends keyof PortTable> = Pick<PortTable, Names>;

/** Only who opens the engine has all ports, and hands them out: a server, or the simulator. */
export type OpenEngine = PortTable;

/** Who may hold something in the shards that the node takes. */
export interface Holders {
  /** The sessions that may hold something in any shard, also without a record there. */
  readonly clientIds: readonly ClientId[];
  /** From the nodes that have given shards to this one. */
  readonly legacies?: readonly Legacy[];
}

/** It lives as long as its node serves any shard. */
export interface NodeEngine extends PortTable {
  readonly front: Pick<Front, "isOpen" | "isCoordinator" | "insist" | "close">;
  /**
   * Begins a roster, and serves the shards that have come. The result is for work that must end
   * with that roster, such as an admin call: its `shards` are pinned.
   */
  serve(shards: Shards, holders: Holders): Promise<OpenEngine>;
  /** Log and replicas stay. */
  close(): Promise<void>;
}
