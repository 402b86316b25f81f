/**
 * The status of the cluster, gathered from every part when somebody asks. It waits a moment for new
 * figures of drives and nodes, and otherwise answers with the last ones.
 */
import { mayFailOf } from "@cfs/api";
import type { Client, FileData, SpaceSample, StatusReply, StorageReport, TierStatus, Verdict } from "@cfs/api";
import { CfsError, hostCountOf, waitAtMost } from "@cfs/core";
import { explainSpace } from "@cfs/drives";
import type { MeasuredSpace, SpaceReport } from "@cfs/drives";
import type { ScrubFigures } from "@cfs/engine";
import type { KeepSums } from "@cfs/namespace";
import type { JsonObject } from "@cfs/rpc";
import { frontEndsOf } from "../fleet/front-ends.ts";
import { DarkStatus } from "./dark-status.ts";
import type { EpochDetails, NodeDetails, ProtectionDetails, SnapshotDetails } from "./details.ts";
import { drivesWithDisks } from "./disk-health.ts";
import { epochDetails } from "./epoch-status.ts";
import { drivesSurvived, lonePayload } from "./file-info.ts";
import { detoursOf, healthFacts, serversOf } from "./health-facts.ts";
import { judgeHealth } from "./health.ts";
import type { Health } from "./health.ts";
import { journalDetails } from "./journal-details.ts";
import { memoryDetails } from "./memory-details.ts";
import { withOldFields } from "./old-fields.ts";
import { OverdueFile } from "./overdue-file.ts";
import { nodesOf } from "./own-calls.ts";
import type { Sight } from "./reasons.ts";
import { isSharedPoll, SharedRound } from "./shared-round.ts";
import type { NodeStatusOptions, NodeStatusParts } from "./status-parts.ts";
import { domainLabelOf, rootCodes, storageReport } from "./storage-report.ts";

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
    const scene = {
      servers: serversOf(this.#parts),
      ...drivesWithDisks(this.#parts),
      drains: nodes.drains,
      mounts: engine.sessions.sessions,
    };
    return { reasons: this.health().reasons, scene, isCurrent: engine.overview.isCurrent, space: this.fileSpace };
  }

  health(): Health {
    return judgeHealth(
      healthFacts({ parts: this.#parts, options: this.#options, figures: this, dark: this.#dark, overdue: this.#overdue }),
    );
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
    return epochDetails(this.#parts.engine.sessions.adaptedMounts, serversOf(this.#parts).length);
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
    // Nobody knows what the data of a dark shard survives. The census counts damaged fragments too.
    const isKnown = engine.shards.team.isWhole && engine.overview.damage.problemCount === 0;
    const data = isKnown ? engine.outlook.toleranceOf(census) : { drives: 0, nodes: 0, domains: 0 };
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
    const { problems } = engine.overview.damage;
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
    const detours = Map.groupBy(detoursOf(this.#parts), ({ certificate }) => certificate);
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
