/**
 * The status of the cluster, gathered from every part when somebody asks. It waits a moment for new
 * figures of drives and nodes, and otherwise answers with the last ones.
 */
import { mayFailOf } from "@cfs/api";
import type { Client, FileData, SpaceSample, StatusReply, StorageReport, TierStatus, Verdict } from "@cfs/api";
import type { ClusterDrives, ClusterNodes, ClusterTime, Finding, NodeReports, ReplicaOverview, Upgrade } from "@cfs/cluster";
import { CfsError, hostCountOf, hostNameOf, waitAtMost } from "@cfs/core";
import { explainSpace } from "@cfs/drives";
import type { DriveSet, MeasuredSpace, OwnDrives, OwnReport, SpaceReport } from "@cfs/drives";
import type { Ports, Replicas, ScrubFigures } from "@cfs/engine";
import type { KeepSums } from "@cfs/namespace";
import type { OriginHost } from "@cfs/origin";
import type { JsonObject } from "@cfs/rpc";
import { isChildSession } from "@cfs/session/server";
import type { Drive, Io } from "@cfs/storage";
import type { TierHost } from "@cfs/tier";
import { frontEndsOf } from "../fleet/front-ends.ts";
import type { ClusterFacts, DetourFacts } from "./cluster-health.ts";
import { DarkStatus } from "./dark-status.ts";
import type { EpochDetails, NodeDetails, ProtectionDetails, SnapshotDetails } from "./details.ts";
import { collectorReasons, drivesWithDisks } from "./disk-health.ts";
import type { DiskParts } from "./disk-health.ts";
import { fileSystemsOf, reservesOf } from "./drive-reserves.ts";
import { encryptionOf } from "./encryption-calls.ts";
import { epochDetails, epochReasons } from "./epoch-status.ts";
import { drivesSurvived, lonePayload } from "./file-info.ts";
import { judgeHealth } from "./health.ts";
import type { Health, HealthFacts } from "./health.ts";
import { journalDetails } from "./journal-details.ts";
import { lockedKeyReasons } from "./key-health.ts";
import { memoryDetails } from "./memory-details.ts";
import type { MemoryParts } from "./memory-details.ts";
import { numberReasons, numberShares } from "./number-health.ts";
import { withOldFields } from "./old-fields.ts";
import { originReasons } from "./origin-health.ts";
import { OverdueFile } from "./overdue-file.ts";
import { nodesOf, type OwnCallsParts } from "./own-calls.ts";
import { latencyWarnings } from "./rate-calls.ts";
import type { Sight } from "./reasons.ts";
import { repairLine } from "./repair-health.ts";
import { isSharedPoll, SharedRound } from "./shared-round.ts";
import { domainLabelOf, rootCodes, spaceFacts, storageReasons, storageReport } from "./storage-report.ts";
import type { StoragePorts } from "./storage-report.ts";
import { tenantFigures } from "./tenant-health.ts";
import { timeReasons } from "./time-calls.ts";
import { upgradeReasons } from "./upgrade-calls.ts";

type StatusPorts = StoragePorts &
  Ports<"log" | "sessions" | "views" | "snapshots" | "schedules" | "keep" | "trash" | "discards" | "quotas" | "rates" | "savings">;

export interface NodeStatusParts extends Omit<OwnCallsParts, "onShutdown"> {
  readonly engine: StatusPorts & Ports<"paths">;
  readonly tier: Pick<TierHost, "lead">;
  readonly origins: Pick<OriginHost, "origins">;
  readonly time: Pick<ClusterTime, "report">;
  readonly upgrade: Pick<Upgrade, "report">;
  readonly notices: Pick<Sight, "reasons">;
  readonly sites: Pick<Sight, "reasons">;
  readonly drives: ClusterDrives;
  readonly autoDrain: DiskParts["autoDrain"];
  readonly nodes: ClusterNodes;
  readonly findings: () => readonly Finding[];
  readonly reports: NodeReports;
  readonly keeper: Pick<ReplicaOverview, "hasExposedPayloads" | "dark" | "shards">;
  readonly upkeep: { readonly driveSet: DriveSet; readonly ownReport: OwnReport };
  readonly open: readonly Drive[];
  readonly own: Pick<OwnDrives, "space">;
  readonly io: Io;
  readonly budget: MemoryParts["budget"];
  readonly stateMemory: MemoryParts["stateMemory"];
  readonly blockThreads: { readonly description: string };
  readonly replicas: Replicas;
  /** Why the node cannot go on; null while it can. */
  readonly fatal: () => string | null;
}

export interface NodeStatusOptions {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly version: string;
  /** When the process began, on `clock`. */
  readonly startedMs: number;
}

/** Nobody who asks waits longer for figures of drives that may hang: the last ones do. */
const measureWaitMs = 1_000;

export class NodeStatus {
  readonly #parts: NodeStatusParts;
  readonly #dark: DarkStatus;
  readonly #overdue: OverdueFile;
  readonly #refreshes: SharedRound<void>;
  readonly #options: NodeStatusOptions;

  constructor(parts: NodeStatusParts, options: NodeStatusOptions) {
    this.#parts = parts;
    this.#dark = new DarkStatus(parts);
    this.#overdue = new OverdueFile(parts);
    this.#refreshes = new SharedRound(parts.clock, () => this.refresh());
    this.#options = options;
  }

  get uptimeMs(): number {
    return Math.floor(this.#parts.clock.monotonicMs() - this.#options.startedMs);
  }

  async report(isPoll?: boolean): Promise<Omit<StatusReply, "waits" | "trend">> {
    await this.refresh(isPoll);
    const { engine, drives, clock } = this.#parts;
    const usage = engine.overview.usage;
    const connected = engine.sessions.sessions.filter(({ isConnected }) => isConnected);
    const health = this.health();
    return {
      clusterId: this.#options.clusterId,
      nodeId: this.#options.nodeId,
      version: this.#options.version,
      uptimeMs: this.uptimeMs,
      capacityBytes: usage.segmentLiveBytes + usage.journalLiveBytes + engine.cost.freeBytes,
      ...this.fileSpace,
      atRiskBytes: usage.journalLiveBytes,
      connections: connected.length,
      gatewayCount: frontEndsOf(connected, engine.sessions.watched, clock.monotonicMs()).filter(({ gateway }) => gateway !== null).length,
      drives: drives.members,
      warnings: health.warnings,
      verdict: this.#verdict(health),
      details: withOldFields(this.details(health)) as JsonObject,
    };
  }

  get fileSpace(): Omit<SpaceSample, "timeMs"> {
    const { overview, cost } = this.#parts.engine;
    const { segmentLiveBytes, journalLiveBytes, reservedBytes } = overview.usage;
    return {
      usedBytes: segmentLiveBytes + journalLiveBytes + reservedBytes,
      availableBytes: cost.availableBytes,
    };
  }

  get fileData(): FileData {
    const { segmentLiveBytes, journalLiveBytes, reservedBytes } = this.#parts.engine.overview.usage;
    const held = { snapshotBytes: this.snapshots.heldBytes, trashBytes: this.trash.heldBytes };
    return { segmentBytes: segmentLiveBytes, unpackedBytes: journalLiveBytes, promisedBytes: reservedBytes, ...held };
  }

  async currentSpace(isPoll?: boolean): Promise<SpaceReport> {
    await this.refresh(isPoll);
    const { overview, capacity } = this.#parts.engine;
    return explainSpace(overview.usage, capacity.report, this.#measured);
  }

  get storage(): StorageReport {
    return { ...storageReport(this.#parts.engine), mayFail: mayFailOf(this.protection, this.nodes.length) };
  }

  /** It measures nothing, so a dashboard may ask every second. */
  async currentVerdict(isPoll?: boolean): Promise<Verdict> {
    const { engine, clock } = this.#parts;
    await this.#parts.nodes.awaitReports();
    if (!engine.overview.isCurrent && !isSharedPoll(engine, isPoll))
      await waitAtMost(clock, measureWaitMs, Promise.allSettled([engine.overview.current()]));
    if (!engine.shards.team.isWhole) await waitAtMost(clock, measureWaitMs, this.#dark.search());
    return this.#verdict(this.health());
  }

  #verdict({ level, reasons }: Health): Verdict {
    return { level, isServing: true, reasons, mayFail: mayFailOf(this.protection, this.nodes.length) };
  }

  /** For the history. */
  sight(): Sight {
    const { engine, nodes, logger } = this.#parts;
    // The history looks all the time, which also keeps the metrics up to date.
    engine.outlook
      .refresh()
      .catch((reason: unknown) => logger.debug("the settings were not read", { reason: CfsError.from(reason).message }));
    const scene = { servers: this.#servers, ...drivesWithDisks(this.#parts), drains: nodes.drains, mounts: engine.sessions.sessions };
    return { reasons: this.health().reasons, scene, isCurrent: engine.overview.isCurrent, space: this.fileSpace };
  }

  health(): Health {
    const { engine, reports, upkeep, replicas, open } = this.#parts;
    const { drives, leftDrives } = drivesWithDisks(this.#parts);
    const { stateCopies, stateCopiesWanted } = upkeep.ownReport.now;
    const { report } = engine.capacity;
    const { counts, summaries } = engine.overview;
    const driveOf = (index: number): Drive | null => open.find(({ driveId }) => driveId === engine.table.records[index]?.id) ?? null;
    const fileSystems = fileSystemsOf(report.drives, drives);
    return judgeHealth({
      ...this.#clusterFacts(),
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
      retentionOverdueSec: this.retention.overdueSec,
      overduePath: () => this.#overdue.path(),
      cacheWarnings: engine.keep.caches.warnings,
      discardWarnings: engine.discards.worker.warnings,
      heldBytes: this.snapshots.heldBytes,
      silentMounts: engine.sessions.sessions.filter(({ clientId, isSuspended }) => isSuspended && !isChildSession(clientId)),
      latencyWarnings: latencyWarnings(engine),
      quotaCounts: engine.quotas.counts,
      tenants: tenantFigures(engine),
      self: replicas.self,
      darkServers: this.#dark.details?.servers ?? [],
      darkReasons: this.#dark.reasons,
      ...this.#reasonsOfParts(),
      storageReasons: storageReasons(engine),
      numberReasons: numberReasons(numberShares(engine)),
      tierWarnings: this.tier?.warnings ?? [],
      stoppedWorkers: summaries.flatMap(({ stoppedWorkers = [] }) => stoppedWorkers),
      workWaits: reports.workWaits,
      scrubs: summaries.flatMap(({ scrub }) => scrub ?? []),
      differingReplicas: summaries.flatMap(({ differingReplicas = [] }) => differingReplicas),
      repairQueued: counts.repairQueued,
      reencodeWaiting: counts.reencodeWaiting,
      unplacedFragments: engine.overview.census.unplacedFragments,
      repairProblems: summaries.flatMap(({ problems }) => problems).map(repairLine),
      damage: summaries.flatMap(({ contradictions }) => contradictions),
      stateCopies,
      stateCopiesWanted,
      availableBytes: engine.capacity.availableBytes,
      rooms: reservesOf(report.drives, fileSystems, this.#parts.own.space.folders, driveOf),
      ...spaceFacts(engine),
      fileSpace: this.fileSpace,
      encryption: encryptionOf(this.#parts),
      slowIo: reports.nodes.map((node) => ({ node, text: reports.of(node)?.slowIo ?? "" })),
      overloads: reports.nodes.map((node) => ({ node, blockedMs: reports.of(node)?.overloadMs ?? 0 })),
      silentMs: upkeep.driveSet.silentMs,
      fatal: this.#parts.fatal(),
    });
  }

  #reasonsOfParts(): Pick<HealthFacts, `${"epoch" | "time" | "upgrade" | "notice" | "site" | "origin" | "key"}Reasons` | "evictableBytes"> {
    const { time, upgrade, notices, sites, origins, reports } = this.#parts;
    const lockedKeys = reports.nodes.map((node) => reports.of(node)?.lockedKeys ?? []);
    return {
      epochReasons: epochReasons(this.epochs),
      timeReasons: timeReasons(time.report),
      upgradeReasons: upgradeReasons(upgrade.report),
      noticeReasons: notices.reasons,
      siteReasons: sites.reasons,
      originReasons: originReasons(origins.origins),
      evictableBytes: origins.origins.reduce((sum, { cachedBytes }) => sum + cachedBytes, 0),
      keyReasons: lockedKeyReasons(lockedKeys, this.#options.clusterId),
    };
  }

  get #servers(): ClusterFacts["servers"] {
    const { engine, isUp, releaseOf } = this.#parts;
    const present = engine.table.nodes.filter(({ state }) => state !== "removed");
    return present.map(({ number, address, labels, maintenanceUntilSec: untilSec }) => {
      const maintenanceLeftSec = untilSec === undefined ? undefined : untilSec - this.#parts.clock.wallTime().sec;
      const { graceLeftMs = null, isGivenUp = false } = engine.table.others.list.find(({ node }) => node === number) ?? {};
      const domains = ["host=", "rack=", "zone="].flatMap((start) => labels.findLast((label) => label.startsWith(start)) ?? []);
      const named = { number, address, domains, host: hostNameOf({ labels }), version: releaseOf(number) };
      return { ...named, isUp: isUp(number) && graceLeftMs === null && !isGivenUp, graceLeftMs, isGivenUp, maintenanceLeftSec };
    });
  }

  #clusterFacts(): ClusterFacts {
    const { engine, nodes, replicas } = this.#parts;
    const { overview } = engine;
    return {
      servers: this.#servers,
      coordinator: { version: this.#options.version, uptimeMs: this.uptimeMs },
      voters: replicas.voters,
      issuerCount: this.#parts.reports.issuers.length,
      lagging: nodes.lagging,
      catchingUp: nodes.catchingUp,
      findings: this.#parts.findings(),
      areVotersKnown: nodes.areVotersKnown,
      spareVoters: nodes.spareVoters,
      protection: this.protection,
      healing: overview.progress,
      drains: nodes.drains,
      isShortOfSpace: overview.summaries.some(({ hasSpace }) => !hasSpace),
      detours: this.#detours,
    };
  }

  get #detours(): readonly DetourFacts[] {
    const { reports } = this.#parts;
    return reports.nodes.flatMap((relayNode) => reports.of(relayNode)?.relayed.map((report) => ({ ...report, relayNode })) ?? []);
  }

  /** The allocated bytes of the files outside the trash, or somewhat more. */
  get fileBytes(): number {
    return Math.max(0, this.#parts.engine.overview.usage.allocatedBytes - this.trash.heldBytes);
  }

  get trash(): NonNullable<NodeDetails["trash"]> {
    const { trash, overview } = this.#parts.engine;
    const sum = (name: "entryCount" | "heldBytes" | "earlyBytes"): number =>
      overview.summaries.reduce((total, summary) => total + (summary.trash?.[name] ?? 0), 0);
    return {
      directoryCount: trash.roots.length,
      entryCount: sum("entryCount"),
      heldBytes: sum("heldBytes"),
      earlyBytes: sum("earlyBytes"),
    };
  }

  get #scrub(): ScrubFigures {
    const { overview } = this.#parts.engine;
    const { scrubber } = this.#parts.engine.work;
    const all = overview.summaries.flatMap(({ scrub }) => scrub ?? []);
    return {
      ...all.reduce((oldest, one) => (one.ageMs > oldest.ageMs ? one : oldest), scrubber.figures),
      isScrubbed: all.every(({ isScrubbed }) => isScrubbed),
      isOverdue: all.some(({ isOverdue }) => isOverdue),
      isRunning: all.some(({ isRunning }) => isRunning),
    };
  }

  get retention(): KeepSums & { readonly overdueSec: number } {
    const all = this.#parts.engine.overview.summaries.flatMap(({ retention }) => retention ?? []);
    const sum = (name: keyof KeepSums): number => all.reduce((total, one) => total + one[name], 0);
    const overdueSec = Math.max(0, ...all.map((one) => one.overdueSec));
    return { lockedCount: sum("lockedCount"), heldCount: sum("heldCount"), waitingCount: sum("waitingCount"), overdueSec };
  }

  /** Servers that answer and can issue certificates; all of them where none are needed. */
  get issuerCount(): number {
    return this.#parts.reports.issuers.length;
  }

  /** The servers that were drained, and may be off. */
  get drained(): readonly number[] {
    return this.#parts.nodes.drains.filter(({ isSafe }) => isSafe).map(({ node }) => node);
  }

  get epochs(): EpochDetails | null {
    return epochDetails(this.#parts.engine.sessions.adaptedMounts, this.#servers.length);
  }

  get tier(): TierStatus | null {
    return this.#parts.tier.lead?.status ?? null;
  }

  get snapshots(): SnapshotDetails {
    const { snapshots, schedules, overview } = this.#parts.engine;
    return {
      count: snapshots.count,
      heldBytes: overview.summaries.reduce((sum, { heldBytes = 0 }) => sum + heldBytes, 0),
      scheduleCount: schedules.count,
      failingScheduleCount: schedules.warnings.length,
    };
  }

  get nodes(): NodeDetails["nodes"] {
    return nodesOf(this.#parts);
  }

  get protection(): ProtectionDetails {
    const { engine, nodes, keeper } = this.#parts;
    const { census, isCurrent } = engine.overview;
    const { unreadableBytes, doubtfulBytes, degradedBytes, nodeRiskBytes, domainRiskBytes } = census;
    // Nobody knows what the data of a dark shard survives.
    const { isWhole } = engine.shards.team;
    const data = isWhole ? engine.outlook.toleranceOf(census) : { drives: 0, nodes: 0, domains: 0 };
    const isAlone = engine.table.nodes.filter(({ state }) => state !== "removed").length === 1;
    const exposedLogBytes = !isAlone && keeper.hasExposedPayloads ? engine.overview.usage.journalLiveBytes : 0;
    const log = exposedLogBytes > 0 || !nodes.areVotersKnown ? { nodes: 0, domains: 0 } : nodes.spareVoters;
    const drives = Math.min(drivesSurvived(this.#parts, data), exposedLogBytes > 0 ? lonePayload(this.#parts).drives : Infinity);
    const present = engine.table.nodes.filter(({ state }) => state !== "removed");
    const isOneHost = present.length > 1 && hostCountOf(present) === 1 && domainLabelOf(engine) === null;
    return {
      isCurrent,
      drives: Math.max(0, drives),
      nodes: Math.max(0, Math.min(data.nodes, log.nodes)),
      domains: isOneHost ? 0 : Math.max(0, Math.min(data.domains, log.domains)),
      domainLabel: isOneHost ? "host" : domainLabelOf(engine),
      ...(engine.segments.table.some(({ host }) => host !== undefined) && { countsHosts: true }),
      unreadableBytes,
      ...(doubtfulBytes > 0 && { doubtfulBytes }),
      degradedBytes,
      nodeRiskBytes,
      domainRiskBytes,
      exposedLogBytes,
    };
  }

  details(health: Health): NodeDetails {
    const { engine, drives, nodes, upkeep, io, blockThreads } = this.#parts;
    const { shards, segments } = engine;
    const { usage, counts, summaries } = engine.overview;
    const { repairQueued: queued, repaired, repairedBytes } = counts;
    const problems = summaries.flatMap((summary) => summary.problems);
    return {
      ...(this.tier === null ? {} : { tier: this.tier }),
      ...(this.#dark.details !== null && { dark: this.#dark.details }),
      ...(this.epochs !== null && { epochs: this.epochs }),
      snapshots: this.snapshots,
      nodes: this.nodes,
      protection: this.protection,
      healing: engine.overview.progress,
      scrub: this.#scrub,
      trash: this.trash,
      ...(engine.savings.latest !== null && { reduction: engine.savings.latest }),
      drains: nodes.drains,
      health: { level: health.level, notes: health.notes },
      space: explainSpace(usage, engine.capacity.report, this.#measured),
      layout: segments.layout,
      codes: rootCodes(engine),
      journal: journalDetails(engine),
      packing: { waitingBytes: counts.packBytes, waitingWrites: counts.packWrites, segmentsPacked: counts.packed },
      segments: {
        count: usage.segments,
        dead: counts.dead,
        dropped: counts.dropped,
        compacted: counts.compacted,
      },
      repair: {
        queued,
        unplaced: engine.overview.census.unplacedFragments,
        repaired,
        repairedBytes,
        problems: problems.slice(0, 100).map(({ segment, fragment, reason }) => `fragment ${fragment} of segment ${segment}: ${reason}`),
        moves: drives.moves,
      },
      reencode: {
        waiting: counts.reencodeWaiting,
        done: counts.reencoded,
        bytes: counts.reencodedBytes,
        hasSpace: summaries.every(({ hasSpace }) => hasSpace),
      },
      reads: { bytes: counts.bytesRead, degraded: counts.degradedReads, checksumErrors: counts.checksumErrors },
      sessions: this.clients,
      connections: this.#parts.reports.connections,
      inodes: usage.inodes,
      shards: shards.count,
      io: { kind: io.kind, description: `${io.description}; ${blockThreads.description}`, silentMs: upkeep.driveSet.silentMs },
      memory: memoryDetails(this.#parts),
    };
  }

  /** The mounts that have a session. */
  get clients(): readonly Client[] {
    const { engine, clock } = this.#parts;
    const { summaries } = engine.overview;
    const detours = Map.groupBy(this.#detours, ({ certificate }) => certificate);
    detours.delete("");
    return engine.sessions.sessions.map(({ sinceMs, ...session }) => ({
      ...session,
      detours: (detours.get(session.certificate) ?? []).map(({ toNode, relayNode }) => ({ toNode, relayNode })),
      leases: summaries.reduce((sum, { leases }) => sum + (leases[session.clientId] ?? 0), 0),
      connectedMs: Math.floor(clock.monotonicMs() - sinceMs),
      sinceUptimeMs: Math.max(0, Math.floor(sinceMs - this.#options.startedMs)),
    }));
  }

  get #measured(): MeasuredSpace {
    const { reports } = this.#parts;
    const sum = (name: keyof MeasuredSpace): number => reports.nodes.reduce((bytes, node) => bytes + (reports.of(node)?.[name] ?? 0), 0);
    return { journalBytes: sum("journalBytes"), stateBytes: sum("stateBytes"), outsideBytes: sum("outsideBytes") };
  }

  /** Asks the nodes for their drives. Every new mount waits for this, so it takes no census. */
  askNodes(): Promise<void> {
    const { reports, clock } = this.#parts;
    return waitAtMost(clock, measureWaitMs, Promise.all(reports.nodes.map((node) => reports.ask(node))));
  }

  /** Asks for new figures, and waits a moment for them. */
  async refresh(isPoll?: boolean): Promise<void> {
    const { engine, reports, clock } = this.#parts;
    if (isSharedPoll(engine, isPoll)) return void (await this.#refreshes.recent());
    await this.#parts.nodes.awaitReports();
    const asked = reports.nodes.map((node) => reports.ask(node, true));
    await waitAtMost(
      clock,
      measureWaitMs,
      Promise.allSettled([...asked, this.#dark.search(), engine.outlook.refresh(), engine.capacity.refresh(), engine.overview.current()]),
    );
  }
}
