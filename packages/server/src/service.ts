/**
 * What a node runs in one epoch: the engine. The coordinator adds the tables of the cluster, the
 * work on drives, and the status. Reads like a parts list, in start order; stop is the reverse.
 */
import { maintenanceService } from "@cfs/api";
import { FileScan } from "@cfs/catalog";
import type { Beat, Finding, PeerLinks, ReplicaOverview, Served, ServingCalls } from "@cfs/cluster";
import {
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
import { CfsError, ownVersion, Serial, stopStep } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { NodeCallsParts, OwnDrives } from "@cfs/drives";
import { NodeCalls } from "@cfs/drives";
import { FileLayouts, openEngine, shownName } from "@cfs/engine";
import type { EngineOptions, EngineParts, NodeLog, Ports, Replicas, Shards, ShardsOptions } from "@cfs/engine";
import type { ConflictReport } from "@cfs/session/server";
import { TierHost } from "@cfs/tier";
import { serviceHome } from "@cfs/trust";
import type { NodeParts } from "./node-parts.ts";
import { confinedToTenants } from "./trust/tenant-confinement.ts";
import { adminHandlers } from "./admin/admin-service.ts";
import type { AdminParts } from "./admin/admin-service.ts";
import { refusedWhileDark } from "./admin/dark-status.ts";
import { NodeStatus } from "./admin/node-status.ts";
import { previewCall } from "./admin/preview-call.ts";
import { timeCalls } from "./admin/time-calls.ts";
import { upgradeCalls } from "./admin/upgrade-calls.ts";
import { Waits } from "./admin/waits.ts";
import { Webhooks } from "./feed/webhooks.ts";
import { browseCalls } from "./files/browse-calls.ts";
import type { RestoreHost, RestorePorts } from "./files/restore-host.ts";
import { Metrics } from "./http/metrics.ts";
import { scrubDamageEvent } from "./insight/action-events.ts";
import { openEpochInsight } from "./insight/epoch-insight.ts";
import type { NodeInsight } from "./insight/node-insight.ts";
import { Policies } from "./policies/policies.ts";
import { PairBook } from "./sites/pair-book.ts";
import { siteCalls } from "./sites/site-calls.ts";
import type { SiteHost } from "./sites/site-host.ts";
import { AuditedLocks } from "./trust/audited-locks.ts";
import type { NodeTrust } from "./trust/node-trust.ts";
import type { Upkeep } from "./upkeep.ts";

export interface ServiceParts extends Omit<NodeParts, "store" | "driveClock" | "choice" | "loopWatch" | "tickets"> {
  readonly upkeep: Upkeep;
  readonly insight: NodeInsight;
  readonly sites: SiteHost;
  readonly restores: RestoreHost;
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
  /** For a simulated cluster, whose engine is already open. */
  readonly openEngine?: typeof openEngine;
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

const rebuildTimeoutMs = 30_000;
const verifyTimeoutMs = 30_000;
const lockPathEntriesMax = 20_000;

/** AGAIN when the epoch is over. */
export async function openService(
  parts: ServiceParts,
  { startedMs, ...options }: ServiceOptions & Pick<EngineOptions, "clientIds" | "legacies">,
): Promise<Service> {
  const { upkeep, keeper, replicas, clock, logger } = parts;
  const { self } = replicas;
  const { clusterId, nodeId, list: open } = parts.drives;
  await using stack = new AsyncDisposableStack();
  const atStop = (what: string, step: () => Promise<void>): void => stack.defer(() => stopStep({ clock, logger }, what, step()));
  const nodeCalls = new NodeCalls({ ...parts, security: () => parts.trust()?.security ?? null });
  const rebuildAt: EngineParts["rebuildAt"] = (node, request) =>
    node === self ? upkeep.rebuilder.rebuild(request) : nodeCalls.call(node, maintenanceService.rebuild, request, rebuildTimeoutMs);
  const locks = auditedLocks(parts);
  atStop("the audit of locks", () => locks.close());
  const engine = await (parts.openEngine ?? openEngine)(
    { ...parts, ...listenersOf(parts), drives: open, rebuildAt, verifyAt: verifyBy(nodeCalls), onLock: locks.note },
    { ...options, clusterId, isEncrypted: parts.keys.isOn, ...ownerOfRoot(options.home) },
  );
  atStop("the engine", () => engine.close());
  stack.defer(followOwnDrives(engine, parts));
  const layouts = new FileLayouts(engine, clock);
  const scratch = { drivePath: () => open[0]?.path ?? "", stateKeyOf: (path: string) => parts.keys.stateKeyOf(path) };
  const tier = new TierHost({ ...parts, engine, clusterId, startedMs, pool: parts.io.pool, ...scratch });
  atStop("the S3 tier", () => tier.close());
  await tier.start();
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
  const reports = new NodeReports({ ...parts, table: engine.table, self, need, ownReport: upkeep.ownReport, calls: nodeCalls });
  atStop("reports of nodes", () => reports.close());
  const turns = new Serial();
  const drives = new ClusterDrives({ ...parts, engine, self, driveSet: upkeep.driveSet, reports, calls: nodeCalls, book, turns });
  atStop("work on drives", () => drives.close());
  const spreading = stack.adopt(new SpreadingKeeper({ ...parts, engine }), (open) => open.close());
  stack.adopt(keepMaintenance({ ...parts, book }), (looks) => looks.close());
  const nodes = new ClusterNodes({ ...parts, engine, keeper, reports, book, turns, revoke: (id) => revoke(parts.trust(), id) });
  const status = new NodeStatus(
    { ...parts, engine, tier, drives, nodes, reports, keeper, open, upgrade },
    { clusterId, nodeId, version: ownVersion(), startedMs },
  );
  const insight = openEpochInsight({ ...parts, engine, status, reports, keeper });
  atStop("the watch over the load", () => insight.close());
  const webhooks = new Webhooks({ engine, notices: parts.sites.notices, clock, logger });
  atStop("webhooks", () => webhooks.close());
  const cluster = { webhooks, drives, nodes, book, reports, keeper, nodeCalls, turns, spreading, upgrade };
  const calls = openCalls(stack, { ...parts, ...cluster, insight, layouts, engine, tier, status, waits });
  return built({ status, calls }, new Metrics(engine, { webhooks, drives, status, sites: parts.sites, time: parts.time, upgrade }));
}

type CallsParts = Omit<ServiceParts, "insight" | "drives"> &
  Omit<AdminParts, "pairs" | "policies"> & {
    readonly engine: RestorePorts & Ports<"outlook" | "others">;
    readonly turns: Serial;
    readonly upgrade: Upgrade;
  };

/** The admin calls of the coordinator. Sites and restores use this epoch until `stack` ends. */
function openCalls(stack: AsyncDisposableStack, given: CallsParts): ServingCalls {
  const { engine } = given;
  const parts = { ...given, pairs: new PairBook(engine), policies: new Policies(engine) };
  stack.defer(parts.sites.attach(parts.pairs));
  const restores = stack.use(parts.restores.attach(engine, parts.policies));
  const calls = {
    ...adminHandlers(parts),
    ...siteCalls(parts),
    ...maintenanceCalls(parts),
    ...previewCall(parts),
    ...timeCalls(parts.time),
    ...upgradeCalls(parts.upgrade),
  };
  return refusedWhileDark(engine.shards.team, confinedToTenants(engine, { ...calls, ...browseCalls(engine), ...restores.calls }));
}

/** Each node answers for its shards, and the coordinator has the indexer. The result ends that. */
function serveIndex(engine: Ports<"shards" | "feed">, { catalog, keeper, clock }: ServiceParts): () => void {
  const scan = new FileScan(engine, clock);
  return keeper === null ? () => undefined : catalog.attach(scan);
}

function auditedLocks({ trust, clock, logger }: ServiceParts): Pick<AuditedLocks, "close"> & { note: NonNullable<EngineParts["onLock"]> } {
  let engine: Ports<"sessions" | "paths">;
  const pathOf = async (ino: InodeNumber): Promise<string | null> => {
    const found = await engine.paths.ofInode(ino, { entries: lockPathEntriesMax });
    return found && shownName(found.path);
  };
  const locks = new AuditedLocks({ audit: () => trust()?.audit ?? null, sessions: () => engine.sessions.sessions, pathOf, clock, logger });
  return {
    note: (command, clientId, source) => {
      engine = source;
      locks.note(command, clientId);
    },
    close: () => locks.close(),
  };
}

function listenersOf(parts: ServiceParts): Pick<EngineParts, "onConflict" | "onScrubDamage"> {
  return {
    onConflict: (conflict) => noteConflict(parts, conflict),
    onScrubDamage: (found) => parts.insight.chronicle.record(scrubDamageEvent(found.damagedCount, found.repairedCount)),
  };
}

function noteConflict({ trust, insight }: ServiceParts, { clientId: subject, certificate, host, path, result }: ConflictReport): void {
  trust()?.audit.reject({ who: `client ${certificate.slice(0, 8)} on ${host}`, did: "late change", object: path, result });
  const text = `a late change of a mount on ${host} conflicts with the work of another one: ${path}: ${result}`;
  insight.chronicle.record({ kind: "conflict", level: "warning", subject, text });
}

/**
 * Of a new file system. The number of the user `cfs` is that of somebody else on other machines.
 */
function ownerOfRoot(home: string | undefined): Pick<EngineOptions, "rootUid" | "rootGid"> {
  return home === serviceHome ? { rootUid: 0, rootGid: 0 } : { rootUid: process.getuid?.() ?? 0, rootGid: process.getgid?.() ?? 0 };
}

/** Joins the engine with the watch over the drives of this node. The result ends that. */
function followOwnDrives(
  { segments, table, shards }: Ports<"shards" | "table" | "segments">,
  { upkeep: { driveSet }, logger }: ServiceParts,
): () => void {
  // Other nodes see for themselves that a write fails.
  segments.onDriveFailed = (index, reason) => {
    if (reason.code !== "QUOTA") driveSet.writeFailed(table.records[index]?.id ?? "", reason);
  };
  const follow = (): void => {
    table.follow().catch((reason: unknown) => logger.warn("following the drives failed", { reason: CfsError.from(reason).message }));
  };
  if (!shards.team.isOver) driveSet.onChange = follow;
  return () => {
    if (driveSet.onChange === follow) driveSet.onChange = null;
  };
}

/** A node that has joined without certificates has none to lose. */
async function revoke(trust: NodeTrust | null, nodeId: string): Promise<void> {
  if (trust?.cluster.book.enrolments.get(nodeId)?.revokedSec === null) await trust.cluster.revoke(nodeId);
}

function verifyBy(calls: NodeCalls): EngineParts["verifyAt"] {
  return (node, request) => calls.call(node, maintenanceService.verify, request, verifyTimeoutMs);
}
