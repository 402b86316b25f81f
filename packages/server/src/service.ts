/**
 * What only the node that serves runs: the engine, the work on drives, the tables of the cluster,
 * and what tells about them. Reads like a parts list, in start order; stop is the reverse.
 */
import { Serial } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { maintenanceService } from "@cfs/rpc";
import type { AbandonableIo } from "@cfs/storage";
import { adminHandlers } from "./admin/admin-service.ts";
import { NodeStatus } from "./admin/node-status.ts";
import { ownVersion } from "./admin/version.ts";
import { NodeBook } from "./cluster/node-book.ts";
import { ReplicaKeeper } from "./cluster/replica-keeper.ts";
import { keepRules } from "./cluster/rules-keeper.ts";
import type { RulesKeeperParts } from "./cluster/rules-keeper.ts";
import { SlowLeaderWatch } from "./cluster/slow-leader.ts";
import type { ServingCalls } from "./cluster/serving-calls.ts";
import type { OpenDrives } from "./drives.ts";
import { Engine } from "./engine/engine.ts";
import type { EngineOptions, EngineParts } from "./engine/engine.ts";
import type { NodeLog } from "./engine/node-log.ts";
import type { Replicas } from "./engine/replicas.ts";
import { Metrics } from "./http/metrics.ts";
import { ClusterDrives } from "./maintenance/cluster-drives.ts";
import { ClusterNodes } from "./maintenance/cluster-nodes.ts";
import { NodeReports } from "./maintenance/node-reports.ts";
import type { Upkeep } from "./maintenance/upkeep.ts";
import { NodeCalls } from "./nodes/node-calls.ts";
import type { NodeCallsParts } from "./nodes/node-calls.ts";
import type { OwnDrives } from "./nodes/own-drives.ts";
import type { NodeTrust } from "./trust/node-trust.ts";
import { stopStep } from "./wait-at-most.ts";

export interface ServiceParts {
  readonly io: AbandonableIo;
  readonly upkeep: Upkeep;
  readonly drives: OpenDrives;
  readonly log: NodeLog;
  readonly replicas: Replicas;
  readonly own: OwnDrives;
  readonly directReads: EngineParts["directReads"];
  readonly connectDrives: EngineParts["connectDrives"];
  readonly addressOf: NodeCallsParts["addressOf"];
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Whether another node answers. */
  readonly isUp: (node: number) => boolean;
  readonly rulesVersionOf: RulesKeeperParts["rulesVersionOf"];
  /** Null without certificates. */
  readonly trust: () => NodeTrust | null;
  /** Why the node cannot go on; null while it can. */
  readonly fatal: () => string | null;
}

export interface ServiceOptions extends Pick<EngineOptions, "isScattered" | "nodeGraceMs" | "rebuildBytesPerSecond"> {
  /** When the process began, on `clock`. */
  readonly startedMs: number;
}

export interface Service {
  readonly engine: Engine;
  readonly status: NodeStatus;
  readonly metrics: Metrics;
  readonly book: NodeBook;
  readonly calls: ServingCalls;
  close(): Promise<void>;
}

const rebuildTimeoutMs = 30_000;

/** AGAIN when another node leads. */
export async function openService(parts: ServiceParts, { startedMs, ...options }: ServiceOptions): Promise<Service> {
  const { upkeep, replicas, clock, logger } = parts;
  const { self } = replicas;
  const { clusterId, nodeId, list: open } = parts.drives;
  await using stack = new AsyncDisposableStack();
  const atStop = (what: string, step: () => Promise<void>): void => stack.defer(() => stopStep({ clock, logger }, what, step()));
  const nodeCalls = new NodeCalls({ ...parts, security: () => parts.trust()?.security ?? null });
  const rebuildAt: EngineParts["rebuildAt"] = (node, request) =>
    node === self ? upkeep.rebuilder.rebuild(request) : nodeCalls.call(node, maintenanceService.rebuild, request, rebuildTimeoutMs);
  const engine = await Engine.open(
    { ...parts, drives: open, rebuildAt },
    { ...options, clusterId, rootUid: process.getuid?.() ?? 0, rootGid: process.getgid?.() ?? 0 },
  );
  atStop("the engine", () => engine.close());
  const book = new NodeBook(engine.shards.first);
  const isLost = (number: number): boolean => engine.others.list.some(({ node, isGivenUp }) => node === number && isGivenUp);
  const keeper = new ReplicaKeeper({ ...parts, isLost, packNow: () => engine.packer.hurry() });
  keeper.start();
  atStop("changes of replicas", () => keeper.close());
  const rules = keepRules({ ...parts, shards: engine.shards });
  atStop("the change of the rules", () => rules.close());
  const pace = new SlowLeaderWatch(parts);
  pace.start();
  atStop("the watch over the log", () => pace.close());
  const reports = new NodeReports({ table: engine.table, self, ownReport: upkeep.ownReport, calls: nodeCalls, clock, logger });
  atStop("reports of nodes", () => reports.close());
  const turns = new Serial();
  const drives = new ClusterDrives({ engine, self, driveSet: upkeep.driveSet, reports, calls: nodeCalls, book, turns, clock, logger });
  atStop("work on drives", () => drives.close());
  // They end first, because the other parts wait for them.
  atStop("calls to other nodes", () => nodeCalls.close());
  const nodes = new ClusterNodes({ ...parts, engine, keeper, reports, book, turns, revoke: (id) => revoke(parts.trust(), id) });
  atStop("work on nodes", () => nodes.close());
  const status = new NodeStatus(
    { ...parts, engine, drives, nodes, reports, keeper, open },
    { clusterId, nodeId, version: ownVersion(), startedMs },
  );
  const calls = adminHandlers({ engine, drives, nodes, status, book, clock, logger });
  const metrics = new Metrics({ engine, drives, status });
  const rest = stack.move();
  return { engine, status, metrics, book, calls, close: () => rest.disposeAsync() };
}

/** A node that has joined without certificates has none to lose. */
async function revoke(trust: NodeTrust | null, nodeId: string): Promise<void> {
  if (trust?.cluster.book.enrolments.get(nodeId)?.revokedSec === null) await trust.cluster.revoke(nodeId);
}
