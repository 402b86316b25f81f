/**
 * What a node answers to administrators under one roster. The coordinator has the tables of the
 * cluster, the changes of drives, and the status. A call that outlasts the roster fails, and begins
 * again if it can. Reads like a parts list, in start order; stop is the reverse.
 */
import { FileScan } from "@cfs/catalog";
import type { Beat, Finding, PeerLinks, ReplicaOverview, Served, ServingCalls } from "@cfs/cluster";
import {
  AutoDrain,
  ClusterDrives,
  ClusterNodes,
  CopyNeed,
  keepMaintenance,
  maintenanceCalls,
  NodeBook,
  NodeReports,
  SpreadingKeeper,
  Upgrade,
} from "@cfs/cluster";
import { ownVersion, Serial, stopStep } from "@cfs/core";
import type { NodeCallsParts, OwnDrives } from "@cfs/drives";
import { NodeCalls } from "@cfs/drives";
import { FileLayouts } from "@cfs/engine";
import type { EngineOptions, EngineParts, NodeEngine, NodeLog, Ports, Replicas, Shards, ShardsOptions } from "@cfs/engine";
import type { OriginHost } from "@cfs/origin";
import type { TierHost } from "@cfs/tier";
import type { NodeParts } from "./node-parts.ts";
import { confinedToTenants } from "./trust/tenant-confinement.ts";
import { adminHandlers } from "./admin/admin-service.ts";
import type { AdminParts } from "./admin/admin-service.ts";
import { refusedWhileDark } from "./admin/dark-status.ts";
import { NodeStatus } from "./admin/node-status.ts";
import { previewCall } from "./admin/preview-call.ts";
import type { ScrubRuns } from "./admin/scrub-runs.ts";
import { timeCalls } from "./admin/time-calls.ts";
import { upgradeCalls } from "./admin/upgrade-calls.ts";
import { Waits } from "./admin/waits.ts";
import { diskCalls } from "./disks/disk-calls.ts";
import type { Webhooks } from "./feed/webhooks.ts";
import { browseCalls } from "./files/browse-calls.ts";
import type { RestoreHost, RestorePorts } from "./files/restore-host.ts";
import { Metrics } from "./http/metrics.ts";
import { openEpochInsight } from "./insight/epoch-insight.ts";
import type { NodeInsight } from "./insight/node-insight.ts";
import { LongLists } from "./lists/long-lists.ts";
import type { NodeNotices } from "./notices/node-notices.ts";
import { Policies } from "./policies/policies.ts";
import { PairBook } from "./sites/pair-book.ts";
import { siteCalls } from "./sites/site-calls.ts";
import type { SiteHost } from "./sites/site-host.ts";
import type { Changers } from "./stores/changers.ts";
import { storeCalls } from "./stores/store-calls.ts";
import type { NodeTrust } from "./trust/node-trust.ts";
import type { Upkeep } from "./upkeep.ts";

export interface ServiceParts extends Omit<NodeParts, "store" | "driveClock" | "choice" | "loopWatch" | "tickets"> {
  readonly upkeep: Upkeep;
  readonly insight: NodeInsight;
  readonly notices: NodeNotices;
  readonly sites: SiteHost;
  readonly restores: RestoreHost;
  readonly changers: Changers;
  readonly scrubs: ScrubRuns;
  readonly log: NodeLog;
  readonly replicas: Replicas;
  readonly own: OwnDrives;
  readonly directReads: EngineParts["directReads"];
  readonly connectDrives: EngineParts["connectDrives"];
  readonly addressOf: NodeCallsParts["addressOf"];
  /** Whether another node answers. */
  readonly isUp: (node: number) => boolean;
  readonly downMs: EngineParts["downMs"];
  readonly shards: Shards;
  /** Null unless this node coordinates. */
  readonly keeper: ReplicaOverview | null;
  readonly findings: () => readonly Finding[];
  readonly links: Pick<PeerLinks, "rulesVersionOf" | "releaseOf" | "holdsUpgrade">;
  readonly shares: () => Beat["shares"];
  readonly releaseOf: (node: number) => string;
  /** An admin call is under way. */
  readonly hasCalls: () => boolean;
  /** Why the node cannot go on; null while it can. */
  readonly fatal: () => string | null;
  readonly engine: Awaited<ReturnType<NodeEngine["serve"]>>;
  readonly tier: TierHost;
  readonly origins: OriginHost;
  readonly webhooks: Webhooks;
}

export interface ServiceOptions
  extends Pick<EngineOptions, "nodeGraceMs" | "sessionKeepMs" | "rebuildBytesPerSecond" | "scrubPeriodMs">, ShardsOptions {
  /** When the process began, on `clock`. */
  readonly startedMs: number;
  /** Of the user who runs the server. */
  readonly home?: string;
}

export interface Service extends Served {
  readonly metrics: Metrics;
  /** Null unless this node coordinates. */
  readonly admin: { readonly status: NodeStatus; readonly calls: ServingCalls } | null;
}

export async function openService(parts: ServiceParts, { startedMs }: ServiceOptions): Promise<Service> {
  const { engine, tier, webhooks, upkeep, keeper, replicas, clock, logger } = parts;
  const { self } = replicas;
  const { clusterId, nodeId, list: open } = parts.drives;
  await using stack = new AsyncDisposableStack();
  const atStop = (what: string, step: () => Promise<void>): void => stack.defer(() => stopStep({ clock, logger }, what, step()));
  const nodeCalls = new NodeCalls({ ...parts, security: () => parts.trust()?.security ?? null });
  const layouts = new FileLayouts(engine, clock);
  const waits = new Waits({ paths: engine.paths, shards: engine.shards, sharing: engine.sharing, clock, logger });
  const built = (admin: Service["admin"], metrics: Metrics): Service => {
    // They end first, because the other parts wait for them.
    atStop("calls to other nodes", () => nodeCalls.close());
    const rest = stack.move();
    return {
      engine,
      admin,
      metrics,
      get isBusy() {
        return parts.hasCalls();
      },
      close: () => rest.disposeAsync(),
    };
  };
  stack.defer(serveIndex(engine, parts));
  const upgrade = new Upgrade(parts);
  if (keeper === null) return built(null, new Metrics(engine, null));

  const book = new NodeBook(engine.shards.first);
  const need = new CopyNeed({ ...parts, engine, keeper });
  const own = { ownReport: upkeep.ownReport, disks: upkeep.disks.registry };
  const reports = new NodeReports({ ...parts, table: engine.table, self, need, ...own, calls: nodeCalls });
  atStop("reports of nodes", () => reports.close());
  const turns = new Serial();
  const drives = new ClusterDrives({ ...parts, engine, self, driveSet: upkeep.driveSet, reports, calls: nodeCalls, book, turns });
  atStop("work on drives", () => drives.close());
  const autoDrain = new AutoDrain({ ...parts, engine, drives, reports });
  atStop("the automatic drain", () => autoDrain.close());
  const spreading = stack.adopt(new SpreadingKeeper({ ...parts, engine }), (open) => open.close());
  stack.adopt(keepMaintenance({ ...parts, book }), (looks) => looks.close());
  const nodes = new ClusterNodes({ ...parts, engine, keeper, reports, book, turns, revoke: (id) => revoke(parts.trust(), id) });
  const status = new NodeStatus(
    { ...parts, engine, tier, drives, nodes, reports, keeper, open, upgrade, autoDrain },
    { clusterId, nodeId, version: ownVersion(), startedMs },
  );
  const insight = openEpochInsight({ ...parts, engine, status, reports, keeper });
  atStop("the watch over the load", () => insight.close());
  const cluster = { webhooks, drives, nodes, book, reports, keeper, nodeCalls, turns, spreading, upgrade, autoDrain };
  const calls = openCalls(stack, { ...parts, ...cluster, insight, layouts, engine, tier, status, waits });
  return built({ status, calls }, new Metrics(engine, { ...parts, drives, status, upgrade }));
}

type CallsParts = Omit<ServiceParts, "insight" | "drives"> &
  Omit<AdminParts, "pairs" | "policies" | "lists"> & {
    readonly engine: RestorePorts & Ports<"outlook" | "others">;
    readonly turns: Serial;
    readonly autoDrain: AutoDrain;
    readonly upgrade: Upgrade;
  };

/** The admin calls of the coordinator. Sites and restores use this epoch until `stack` ends. */
function openCalls(stack: AsyncDisposableStack, given: CallsParts): ServingCalls {
  const { engine } = given;
  const parts = { ...given, pairs: new PairBook(engine), policies: new Policies(engine), lists: stack.use(new LongLists(given.clock)) };
  stack.defer(parts.sites.attach(parts.pairs));
  const restores = stack.use(parts.restores.attach(engine, parts.policies));
  const calls = {
    ...adminHandlers(parts),
    ...siteCalls(parts),
    ...storeCalls(parts),
    ...maintenanceCalls(parts),
    ...diskCalls(parts),
    ...previewCall(parts),
    ...parts.notices.calls,
    ...timeCalls(parts.time),
    ...upgradeCalls(parts.upgrade),
  };
  return refusedWhileDark(
    engine.shards.team,
    confinedToTenants(engine, { ...calls, ...browseCalls(engine, parts.lists), ...restores.calls }),
  );
}

/** Each node answers for its shards, and the coordinator has the indexer. The result ends that. */
function serveIndex(engine: Ports<"shards" | "feed">, { catalog, keeper, clock }: ServiceParts): () => void {
  const scan = new FileScan(engine, clock);
  return keeper === null ? () => undefined : catalog.attach(scan);
}

/** A node that has joined without certificates has none to lose. */
async function revoke(trust: NodeTrust | null, nodeId: string): Promise<void> {
  if (trust?.cluster.book.enrolments.get(nodeId)?.revokedSec === null) await trust.cluster.revoke(nodeId);
}
