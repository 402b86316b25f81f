/** What the coordinator adds in one epoch: the calls Health, Space and Top, and its own events. */
import type { SpaceReply, SpaceTrend } from "@cfs/api";
import type { NodeReports, ReplicaOverview, ServingCalls } from "@cfs/cluster";
import { mountName, ownVersion, wallMs } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { KeptPaths } from "../admin/kept-paths.ts";
import type { NodeStatus } from "../admin/node-status.ts";
import { fleetCalls } from "../fleet/fleet-calls.ts";
import type { FleetCalls } from "../fleet/fleet-calls.ts";
import type { Chronicle } from "./chronicle.ts";
import { isSnapshotOfSite } from "../admin/snapshot-calls.ts";
import { LoadWatch } from "./load-watch.ts";
import type { NodeInsight } from "./node-insight.ts";
import { spaceParts } from "./space-parts.ts";
import { spaceTrend } from "./space-trend.ts";

type InsightPorts = Ports<"shards" | "table" | "sessions" | "paths" | "views" | "snapshots" | "trash">;

export interface EpochInsightParts {
  readonly engine: InsightPorts;
  readonly status: NodeStatus;
  readonly reports: NodeReports;
  readonly keeper: Pick<ReplicaOverview, "isStep">;
  readonly insight: NodeInsight;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface EpochInsight {
  readonly calls: Pick<ServingCalls, "health" | "space" | "top"> & FleetCalls;
  trend(): SpaceTrend;
  close(): Promise<void>;
}

const namedServersMax = 8;

function epochText({ shards: { team }, table }: Ports<"shards" | "table">): string {
  const version = `cfs ${ownVersion()}`;
  if (table.nodes.length <= 1) return `server ${team.self} serves, with ${version}`;
  const nodes = team.present.toSorted((one, other) => one - other);
  const serving = nodes.length > namedServersMax ? `${nodes.length} servers serve` : `servers ${nodes.join(", ")} serve`;
  return `the shards have their leaders: server ${team.self} (${version}) coordinates, and ${nodes.length > 1 ? serving : "serves"} the shards`;
}

async function space(status: NodeStatus, chronicle: Chronicle, clock: Clock, isPoll?: boolean): Promise<SpaceReply> {
  const report = await status.currentSpace(isPoll);
  const now = { timeMs: wallMs(clock), ...status.fileSpace };
  const older = chronicle.samples.filter(({ timeMs }) => timeMs < now.timeMs);
  const { bucketBytes = 0, bucketOnlyBytes = 0 } = status.tier ?? {};
  return {
    totalBytes: report.rawTotalBytes,
    parts: spaceParts(report, { snapshots: status.snapshots.heldBytes, trash: status.trash.heldBytes, files: status.fileBytes }),
    bucketBytes,
    bucketOnlyBytes,
    samples: [...older, now],
    trend: spaceTrend(older, now),
    storage: status.storage,
    fileData: status.fileData,
  };
}

export function openEpochInsight({ engine, status, reports, keeper, insight, clock, logger }: EpochInsightParts): EpochInsight {
  const { chronicle } = insight;
  const { team } = engine.shards;
  if (!keeper.isStep) chronicle.record({ kind: "epoch", level: "note", subject: String(team.epoch), text: epochText(engine) });
  engine.snapshots.onChange = (change, { name, path, isScheduled }) => {
    if (isSnapshotOfSite(name)) return;
    const text = `the ${isScheduled ? "scheduled " : ""}snapshot ${shownName(name)} of ${shownName(path)} was ${change}`;
    chronicle.record({ kind: "snapshot", level: "note", text });
  };
  engine.trash.excess.onEarlyPurge = (text) => chronicle.record({ kind: "trash-purged", level: "warning", text });
  engine.sessions.onEvicted = ({ clientId: subject, host, mountpoint, why }) =>
    chronicle.record({
      kind: "mount-evicted",
      level: "warning",
      subject,
      text: `the mount ${mountName({ clientId: subject, host, mountpoint })} has lost its session: ${why}`,
    });
  const loads = new LoadWatch({
    mounts: () => engine.sessions.watched,
    nodes: team.present,
    fetch: async (node) => (await insight.mountTraffic(node)).mounts,
    paths: new KeptPaths({ paths: engine.paths, clock, logger }),
    clock,
    logger,
  });
  return {
    calls: {
      health: async ({ isPoll }) => ({ verdict: await status.currentVerdict(isPoll) }),
      space: ({ isPoll }) => space(status, chronicle, clock, isPoll),
      top: (request) => loads.top(request),
      ...fleetCalls({ engine, status, reports, hosts: insight.hosts, loads, clock }),
    },
    trend: () => spaceTrend(chronicle.samples, { timeMs: wallMs(clock), ...status.fileSpace }),
    close: () => {
      insight.hosts.learn(engine.table.nodes, reports);
      return loads.close();
    },
  };
}
