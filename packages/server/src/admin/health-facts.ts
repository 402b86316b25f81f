/**
 * Gathers the facts that `judgeHealth` turns into a verdict. It takes the last figures of each
 * part, and never waits.
 */
import type { TierStatus } from "@cfs/api";
import { hostNameOf } from "@cfs/core";
import { isChildSession } from "@cfs/session/server";
import type { Drive } from "@cfs/storage";
import type { ClusterFacts, DetourFacts } from "./cluster-health.ts";
import type { DarkStatus } from "./dark-status.ts";
import type { EpochDetails, ProtectionDetails, SnapshotDetails } from "./details.ts";
import { collectorReasons, drivesWithDisks } from "./disk-health.ts";
import { fileSystemsOf, reservesOf } from "./drive-reserves.ts";
import { encryptionOf } from "./encryption-calls.ts";
import { epochReasons } from "./epoch-status.ts";
import type { HealthFacts } from "./health.ts";
import { lockedKeyReasons } from "./key-health.ts";
import { numberReasons, numberShares } from "./number-health.ts";
import { originReasons } from "./origin-health.ts";
import type { OverdueFile } from "./overdue-file.ts";
import { latencyWarnings } from "./rate-calls.ts";
import { repairLine } from "./repair-health.ts";
import type { NodeStatusOptions, NodeStatusParts } from "./status-parts.ts";
import { spaceFacts, storageReasons } from "./storage-report.ts";
import { tenantFigures } from "./tenant-health.ts";
import { timeReasons } from "./time-calls.ts";
import { upgradeReasons } from "./upgrade-calls.ts";

interface FactSources {
  readonly parts: NodeStatusParts;
  readonly options: NodeStatusOptions;
  /** What the status also shows as numbers. */
  readonly figures: {
    readonly uptimeMs: number;
    readonly fileSpace: HealthFacts["fileSpace"];
    readonly protection: ProtectionDetails;
    readonly retention: { readonly overdueSec: number };
    readonly snapshots: SnapshotDetails;
    readonly epochs: EpochDetails | null;
    readonly tier: TierStatus | null;
  };
  readonly dark: DarkStatus;
  readonly overdue: OverdueFile;
}

export function healthFacts(sources: FactSources): HealthFacts {
  const { parts, figures, dark, overdue } = sources;
  const { engine, reports, upkeep, replicas, open } = parts;
  const { drives, leftDrives } = drivesWithDisks(parts);
  const { stateCopies, stateCopiesWanted } = upkeep.ownReport.now;
  const { report } = engine.capacity;
  const { counts, summaries, damage } = engine.overview;
  const driveOf = (index: number): Drive | null => open.find(({ driveId }) => driveId === engine.table.records[index]?.id) ?? null;
  const fileSystems = fileSystemsOf(report.drives, drives);
  return {
    ...clusterFacts(sources),
    leftDrives,
    collectorReasons: collectorReasons(reports.disks.all, drives),
    drives: drives.map((drive) => ({
      ...drive,
      fileSystem: fileSystems.get(drive.index),
      host: reports.disks.of(drive.node)?.host,
      isFull: engine.table.isFull(drive.index),
      isSlow: summaries.some(({ slowDrives }) => slowDrives.includes(drive.index)),
    })),
    reports: reports.nodes.flatMap((node) => {
      const reply = node === replicas.self ? null : reports.of(node);
      return reply === null ? [] : [{ ...reply, node }];
    }),
    layout: engine.segments.layout,
    scheduleWarnings: engine.schedules.warnings,
    retentionOverdueSec: figures.retention.overdueSec,
    overduePath: () => overdue.path(),
    cacheWarnings: engine.keep.caches.warnings,
    discardWarnings: engine.discards.worker.warnings,
    heldBytes: figures.snapshots.heldBytes,
    silentMounts: engine.sessions.sessions.filter(({ clientId, isSuspended }) => isSuspended && !isChildSession(clientId)),
    latencyWarnings: latencyWarnings(engine),
    quotaCounts: engine.quotas.counts,
    tenants: tenantFigures(engine),
    self: replicas.self,
    darkServers: dark.details?.servers ?? [],
    darkReasons: dark.reasons,
    ...reasonsOfParts(sources),
    storageReasons: storageReasons(engine),
    numberReasons: numberReasons(numberShares(engine)),
    tierWarnings: figures.tier?.warnings ?? [],
    stoppedWorkers: summaries.flatMap(({ stoppedWorkers = [] }) => stoppedWorkers),
    workWaits: reports.workWaits,
    scrubs: summaries.flatMap(({ scrub }) => scrub ?? []),
    differingReplicas: summaries.flatMap(({ differingReplicas = [] }) => differingReplicas),
    repairQueued: counts.repairQueued,
    reencodeWaiting: counts.reencodeWaiting,
    unplacedFragments: engine.overview.census.unplacedFragments,
    repairProblems: damage.problems.map(repairLine),
    repairProblemCount: damage.problemCount,
    damage: damage.contradictions,
    stateCopies,
    stateCopiesWanted,
    availableBytes: engine.capacity.availableBytes,
    rooms: reservesOf(report.drives, fileSystems, parts.own.space.folders, driveOf),
    ...spaceFacts(engine),
    fileSpace: figures.fileSpace,
    encryption: encryptionOf(parts),
    slowIo: reports.nodes.map((node) => ({ node, text: reports.of(node)?.slowIo ?? "" })),
    overloads: reports.nodes.map((node) => ({ node, blockedMs: reports.of(node)?.overloadMs ?? 0 })),
    silentMs: upkeep.driveSet.silentMs,
    fatal: parts.fatal(),
  };
}

function reasonsOfParts({
  parts,
  options,
  figures,
}: FactSources): Pick<HealthFacts, `${"epoch" | "time" | "upgrade" | "notice" | "site" | "origin" | "key"}Reasons` | "evictableBytes"> {
  const { time, upgrade, notices, sites, origins, reports } = parts;
  const lockedKeys = reports.nodes.map((node) => reports.of(node)?.lockedKeys ?? []);
  return {
    epochReasons: epochReasons(figures.epochs),
    timeReasons: timeReasons(time.report),
    upgradeReasons: upgradeReasons(upgrade.report),
    noticeReasons: notices.reasons,
    siteReasons: sites.reasons,
    originReasons: originReasons(origins.origins),
    evictableBytes: origins.origins.reduce((sum, { cachedBytes }) => sum + cachedBytes, 0),
    keyReasons: lockedKeyReasons(lockedKeys, options.clusterId),
  };
}

function clusterFacts({ parts, options, figures }: FactSources): ClusterFacts {
  const { engine, nodes, replicas } = parts;
  const { overview } = engine;
  return {
    servers: serversOf(parts),
    coordinator: { version: options.version, uptimeMs: figures.uptimeMs },
    voters: replicas.voters,
    issuerCount: parts.reports.issuers.length,
    lagging: nodes.lagging,
    catchingUp: nodes.catchingUp,
    findings: parts.findings(),
    areVotersKnown: nodes.areVotersKnown,
    spareVoters: nodes.spareVoters,
    protection: figures.protection,
    healing: overview.progress,
    drains: nodes.drains,
    isShortOfSpace: overview.summaries.some(({ hasSpace }) => !hasSpace),
    detours: detoursOf(parts),
  };
}

export function serversOf(parts: NodeStatusParts): ClusterFacts["servers"] {
  const { engine, isUp, releaseOf } = parts;
  const present = engine.table.nodes.filter(({ state }) => state !== "removed");
  return present.map(({ number, address, labels, maintenanceUntilSec: untilSec }) => {
    const maintenanceLeftSec = untilSec === undefined ? undefined : untilSec - parts.clock.wallTime().sec;
    const { graceLeftMs = null, isGivenUp = false } = engine.table.others.list.find(({ node }) => node === number) ?? {};
    const domains = ["host=", "rack=", "zone="].flatMap((start) => labels.findLast((label) => label.startsWith(start)) ?? []);
    const named = { number, address, domains, host: hostNameOf({ labels }), version: releaseOf(number) };
    return { ...named, isUp: isUp(number) && graceLeftMs === null && !isGivenUp, graceLeftMs, isGivenUp, maintenanceLeftSec };
  });
}

export function detoursOf({ reports }: NodeStatusParts): readonly DetourFacts[] {
  return reports.nodes.flatMap((relayNode) => reports.of(relayNode)?.relayed.map((report) => ({ ...report, relayNode })) ?? []);
}
