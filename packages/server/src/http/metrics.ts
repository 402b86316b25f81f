/**
 * The metrics of a node that serves. The coordinator adds those of the cluster. Everything is read
 * from the parts when somebody scrapes; nothing is kept twice.
 *
 * Invariant: names end in their unit, counters in `_total`; each is listed in
 * docs/operating/metrics.md.
 */
import type { Drive, Rate, TierStatus, WebhookInfo } from "@cfs/api";
import type { ClusterDrives, ClusterTime, Upgrade } from "@cfs/cluster";
import type { Ports } from "@cfs/engine";
import { MetricSet } from "@cfs/metrics";
import type { Usage } from "@cfs/namespace";
import type { OriginHost } from "@cfs/origin";
import type { JournalStatistics } from "@cfs/storage";
import type { NodeStatus } from "../admin/node-status.ts";
import { numberShares } from "../admin/number-health.ts";
import { addOriginMetrics } from "../admin/origin-health.ts";
import { ratesOf } from "../admin/rate-calls.ts";
import { tenantFigures } from "../admin/tenant-health.ts";
import type { TenantFigures } from "../admin/tenant-health.ts";
import { addTimeMetrics } from "../admin/time-calls.ts";
import { addUpgradeMetrics } from "../admin/upgrade-calls.ts";
import type { Webhooks } from "../feed/webhooks.ts";
import type { SiteHost } from "../sites/site-host.ts";
import { addSiteMetrics } from "../sites/site-info.ts";
import { addKeepMetrics } from "./keep-metrics.ts";
import { addReduceMetrics } from "./reduce-metrics.ts";
import { addStorageMetrics } from "./storage-metrics.ts";
import type { StoragePorts } from "../admin/storage-report.ts";

type MetricsPorts = StoragePorts &
  Ports<"log" | "sessions" | "figures" | "workers" | "feed" | "keep" | "quotas" | "rates" | "recompressor" | "savings">;

export interface ClusterParts {
  readonly drives: ClusterDrives;
  readonly status: NodeStatus;
  readonly webhooks: Webhooks;
  readonly time: Pick<ClusterTime, "report">;
  readonly upgrade: Pick<Upgrade, "report">;
  readonly sites: Pick<SiteHost, "list">;
  readonly origins: Pick<OriginHost, "origins">;
}

type Read = () => number;

const labelsOf = ({ node, driveId, path }: Drive): Record<string, string | number> => ({ node, drive: driveId, path });

export class Metrics {
  readonly #set: MetricSet = new MetricSet();
  readonly #engine: MetricsPorts;

  constructor(engine: MetricsPorts, cluster: ClusterParts | null) {
    this.#engine = engine;
    this.#addTraffic();
    this.#addJournal();
    this.#addSegments();
    this.#addRepair();
    this.#addScrub();
    this.#addOldNames();
    this.#addWorkers();
    addReduceMetrics(this.#set, engine);
    if (cluster === null) return;
    this.#addSpace();
    addStorageMetrics(this.#set, engine);
    this.#addDrives(cluster);
    this.#addTrash(cluster);
    addKeepMetrics(this.#set, engine, cluster.status);
    this.#addQuotas();
    this.#addFeed(cluster);
    addTimeMetrics(this.#set, cluster.time);
    addUpgradeMetrics(this.#set, cluster.upgrade);
    addSiteMetrics(this.#set, () => cluster.sites.list);
    this.#addHealth(cluster);
    this.#addCluster(cluster);
    this.#addTier(cluster);
    addOriginMetrics(this.#set, () => cluster.origins.origins);
    this.#addRates();
    this.#addTenants();
    this.#addSnapshots(cluster);
  }

  text(): Promise<string> {
    return this.#set.text();
  }

  #addWorkers(): void {
    const { workers } = this.#engine;
    this.#set.gauge("cfs_worker_stopped", "1 while a defect keeps the worker stopped", () =>
      workers.reports.map(({ name, state }) => [{ worker: name }, Number(state === "WORKER_STOPPED")]),
    );
    this.#set.counter("cfs_worker_failures_total", "Pieces of background work that failed", () =>
      workers.reports.map(({ name, failures }) => [{ worker: name }, failures]),
    );
    this.#set.counter("cfs_worker_read_records_total", "Records that the worker has read from the state store", () =>
      workers.reports.map(({ name, readCount }) => [{ worker: name }, readCount]),
    );
    this.#set.counter("cfs_state_read_records_total", "Records that this server has read from the state store", () => workers.reads.total);
  }

  /** Dashboards of earlier releases ask for these. */
  #addOldNames(): void {
    const { log } = this.#engine;
    const { compactor, healer } = this.#engine.work;
    const depth = (): number => log.statistics.journal.lastIndex - log.statistics.journal.durableIndex;
    this.#set.gauge("cfs_journal_depth_entries", "Deprecated: entries of the journal that are not durable yet", depth);
    this.#set.counter("cfs_recoded_segments_total", "Deprecated: cfs_reencoded_segments_total", () => compactor.narrow.reencoded);
    this.#set.gauge("cfs_recode_waiting_segments", "Deprecated: cfs_reencode_waiting_segments", () => compactor.narrow.waiting);
    this.#set.gauge("cfs_homeless_fragments", "Deprecated: cfs_unplaced_fragments", () => healer.census.unplacedFragments);
  }

  #addTrash({ status }: ClusterParts): void {
    this.#set.gauge("cfs_trash_entries", "Deleted names in the trash", () => status.trash.entryCount);
    this.#set.gauge("cfs_trash_held_bytes", "File data that a purge of the trash frees at most", () => status.trash.heldBytes);
    this.#set.counter("cfs_trash_purged_early_bytes_total", "Purged before their time, for lack of space", () => status.trash.earlyBytes);
  }

  #addQuotas(): void {
    this.#set.gauge("cfs_quotas", "Quotas by state: ok, soft (above a soft limit) or full", () =>
      Object.entries(this.#engine.quotas.counts).map(([state, count]) => [{ state }, count]),
    );
  }

  #addFeed({ webhooks }: ClusterParts): void {
    const add = (type: "gauge" | "counter", metric: string, help: string, read: (hook: WebhookInfo) => number): void =>
      this.#set[type](metric, help, () => webhooks.list.map((hook) => [{ webhook: hook.name }, read(hook)]));
    this.#set.gauge("cfs_feed_events", "Events that the feed of changes keeps", () => this.#engine.feed.keeper.eventCount);
    add("gauge", "cfs_webhook_waiting_seconds", "Age of the oldest event that is on its way", (hook) => hook.waitingMs / 1000);
    add("counter", "cfs_webhook_events_total", "Events that the receiver has accepted", (hook) => hook.deliveredCount);
    add("counter", "cfs_webhook_failures_total", "Requests that have failed", (hook) => hook.failureCount);
  }

  #addRates(): void {
    const add = (type: "gauge" | "counter", metric: string, help: string, read: (rate: Rate) => number): void =>
      this.#set[type](metric, help, () =>
        ratesOf(this.#engine).map((rate) => [{ kind: rate.kind, id: rate.id, name: rate.name }, read(rate)]),
      );
    add("counter", "cfs_rate_bytes_total", "Bytes that were charged to this rule", (rate) => rate.totalBytes);
    add("counter", "cfs_rate_operations_total", "Operations that were charged to this rule", (rate) => rate.totalOps);
    add("counter", "cfs_rate_held_seconds_total", "Time that connections have waited for a limit", (rate) => rate.totalHeldMs / 1000);
    add("gauge", "cfs_rate_limit_bytes", "The limit for each second; 0 without one", (rate) => rate.limitBytesPerSec);
    add("gauge", "cfs_rate_limit_operations", "The limit for each second; 0 without one", (rate) => rate.limitOpsPerSec);
    add("gauge", "cfs_rate_latency_missed", "1 while the latency target is missed", (rate) => Number(rate.missesTarget));
  }

  #addTenants(): void {
    const add = (metric: string, help: string, read: (tenant: TenantFigures) => number): void =>
      this.#set.gauge(metric, help, () => tenantFigures(this.#engine).map((tenant) => [{ name: tenant.name }, read(tenant)]));
    add("cfs_tenant_mounts", "Connected mounts and gateways of the tenant", (tenant) => tenant.mountCount);
    add("cfs_tenant_quota_used_ratio", "Used share of its quota, in bytes or inodes; 0 without one", (tenant) => tenant.usedShare);
  }

  #addTraffic(): void {
    const { figures, sessions } = this.#engine;
    this.#set.counter("cfs_operations_total", "Commands and requests of mounts, by kind", () =>
      [...figures.operations].map(([kind, count]) => [{ kind }, count]),
    );
    this.#set.counter("cfs_read_bytes_total", "File data sent to mounts", () => figures.bytesRead);
    this.#set.counter("cfs_written_bytes_total", "File data received from mounts", () => figures.bytesWritten);
    this.#set.latency("cfs_read_seconds", "Time from a read request to its reply", () => figures.read);
    this.#set.latency("cfs_commit_seconds", "Time until a command is durable, a sample of all commands", () => figures.commit);
    this.#set.gauge("cfs_sessions_count", "Connected mounts", () => sessions.sessions.filter(({ isConnected }) => isConnected).length);
    const suspendedCount = (): number => sessions.sessions.filter(({ isSuspended }) => isSuspended).length;
    this.#set.gauge("cfs_sessions_suspended_count", "Silent mounts whose sessions are kept", suspendedCount);
  }

  #addJournal(): void {
    const { log, shards, figures } = this.#engine;
    const { packQueue, packer } = this.#engine.work;
    this.#set.latency("cfs_journal_sync_seconds", "Time to write a batch of journal entries to all copies", () => figures.logWrite);
    const journal = (): JournalStatistics => log.statistics.journal;
    this.#set.gauge("cfs_journal_pending_bytes", "Bytes of the journal that are not durable yet", () => journal().pendingBytes);
    this.#set.gauge("cfs_journal_size_bytes", "Size of the journal files in one copy", () => journal().totalBytes);
    this.#set.gauge("cfs_journal_standby_bytes", "Always 0: the journal writes all its copies", () => 0);
    this.#set.counter("cfs_journal_entries_total", "Entries appended to the journal", () => journal().appendCount);
    this.#set.counter(
      "cfs_journal_native_entries_total",
      "Entries that a follower has appended in native code",
      () => journal().nativeCount,
    );
    this.#set.counter("cfs_journal_written_bytes_total", "Bytes written to the journal in one copy", () => journal().frameBytes);
    this.#set.counter(
      "cfs_journal_repaired_records_total",
      "Damaged journal records that were repaired from another copy",
      () => journal().repairedCount,
    );
    this.#set.gauge("cfs_unpacked_bytes", "Durable file data that is in the journal only", () => shards.usage().journalLiveBytes);
    this.#set.gauge("cfs_pack_queue_bytes", "Data that waits for the packer", () => packQueue.bytes);
    this.#set.counter("cfs_packed_segments_total", "Segments that the packer has written", () => packer.segmentsPacked);
  }

  #addSegments(): void {
    const { segments } = this.#engine;
    const { reclaimer, compactor, admission } = this.#engine.work;
    this.#set.counter("cfs_dropped_segments_total", "Deleted segments", () => reclaimer.segmentsDropped);
    this.#set.counter("cfs_garbage_wait_seconds_total", "Time in which writers waited for compaction", () => admission.delayedMs / 1000);
    this.#set.counter("cfs_compacted_segments_total", "Compacted segments", () => compactor.segmentsCompacted);
    this.#set.counter("cfs_reencoded_segments_total", "Segments re-encoded to full redundancy", () => compactor.narrow.reencoded);
    this.#set.gauge("cfs_reencode_waiting_segments", "Segments that wait to be re-encoded", () => compactor.narrow.waiting);
    this.#set.counter("cfs_segment_read_bytes_total", "Bytes read from fragments", () => segments.counts.bytesRead);
    this.#set.counter("cfs_segment_written_bytes_total", "Bytes written to fragments", () => segments.counts.bytesWritten);
  }

  #addSpace(): void {
    const { overview, capacity, cost } = this.#engine;
    const usage = (): Usage => overview.usage;
    this.#set.gauge("cfs_inodes_count", "Inodes: files, directories and others", () => usage().inodes);
    this.#set.gauge("cfs_inode_numbers_used_ratio", "The share of all inode numbers that is used", () => numberShares(this.#engine).inode);
    this.#set.gauge(
      "cfs_snapshot_numbers_used_ratio",
      "The share of all snapshot numbers that is used",
      () => numberShares(this.#engine).snapshot,
    );
    this.#set.gauge("cfs_segments_count", "Segments", () => usage().segments);
    this.#set.gauge("cfs_segment_live_bytes", "Stored data that files use", () => usage().segmentLiveBytes);
    this.#set.gauge("cfs_segment_stored_bytes", "All stored data, also what no file uses any more", () => usage().segmentStoredBytes);
    this.#set.gauge("cfs_fragment_bytes", "All fragments, with parity and headers", () => usage().fragmentBytes);
    this.#set.gauge(
      "cfs_capacity_bytes",
      "User data that the drives can hold",
      () => cost.freeBytes + usage().segmentLiveBytes + usage().journalLiveBytes,
    );
    this.#set.gauge("cfs_available_bytes", "User data that still fits", () => cost.availableBytes);
    this.#set.gauge("cfs_raw_size_bytes", "Size of the file systems below the drives", () => capacity.report.rawTotalBytes);
    this.#set.gauge("cfs_raw_free_bytes", "Free space of the file systems below the drives", () => capacity.report.rawFreeBytes);
    this.#set.gauge("cfs_reserve_bytes", "Free space for deletes, compaction and repair only", () => capacity.report.reserveBytes);
  }

  #addScrub(): void {
    const { scrubber, comparer } = this.#engine.work;
    this.#set.gauge("cfs_scrub_differing_replicas", "Replicas that are unlike the others of their shard", () => comparer.differing.length);
    this.#set.gauge("cfs_scrub_age_seconds", "Age of the oldest data that was not checked", () => scrubber.figures.ageMs / 1000);
    this.#set.gauge(
      "cfs_scrub_period_seconds",
      "The period of the automatic scrub; 0 if it is off",
      () => scrubber.figures.periodMs / 1000,
    );
    this.#set.counter("cfs_scrub_read_bytes_total", "Bytes that the automatic scrub has verified", () => scrubber.checkedBytes);
    this.#set.counter(
      "cfs_scrub_damaged_fragments_total",
      "Wrong fragments that the automatic scrub has found",
      () => scrubber.damagedCount,
    );
  }

  #addRepair(): void {
    const { segments } = this.#engine;
    const { repairer, healer } = this.#engine.work;
    this.#set.counter("cfs_repaired_fragments_total", "Fragments that were rebuilt or moved", () => repairer.repaired);
    this.#set.counter("cfs_repaired_bytes_total", "Bytes of fragments that were rebuilt or moved", () => repairer.repairedBytes);
    this.#set.gauge("cfs_repair_queue_fragments", "Fragments that wait for repair", () => repairer.progress.queued);
    this.#set.gauge("cfs_repair_problems_fragments", "Fragments that could not be repaired", () => repairer.progress.problemCount);
    this.#set.gauge("cfs_unplaced_fragments", "Lost fragments that no drive has space for", () => healer.census.unplacedFragments);
    this.#set.gauge("cfs_state_contradictions", "Records that were found to contradict others", () =>
      this.#engine.shards.list.reduce((sum, { state }) => sum + state.damage.size, 0),
    );
    this.#set.counter("cfs_hedged_reads_total", "Reads that went around a slow drive", () => segments.hedgedReads);
    this.#set.counter("cfs_degraded_reads_total", "Reads that had to rebuild data", () => segments.counts.degradedReads);
    this.#set.counter("cfs_checksum_errors_total", "Wrong checksums found by reads", () => segments.counts.checksumErrors);
  }

  #addDrives({ drives }: ClusterParts): void {
    const labelled = (name: string, help: string, read: (drive: ClusterDrives["members"][number]) => number): void => {
      this.#set.gauge(name, help, () => drives.members.map((drive) => [labelsOf(drive), read(drive)]));
    };
    this.#set.gauge("cfs_drive_state", "Always 1; the label has the state of the drive", () =>
      drives.members.map((drive) => [{ ...labelsOf(drive), state: drive.state.replace("DRIVE_", "").toLowerCase() }, 1]),
    );
    // A server that is away reports no errors, and its counts would seem to begin again.
    this.#set.counter("cfs_drive_errors_total", "Errors since the drive's server started", () =>
      drives.members
        .filter(({ state }) => state !== "DRIVE_AWAY")
        .flatMap((drive) =>
          (["read", "write", "checksum"] as const).map((kind) => [{ ...labelsOf(drive), kind }, drive[`${kind}Errors`]] as const),
        ),
    );
    this.#set.gauge("cfs_drive_device_info", "Always 1; the labels have the raw device of a drive, and how it is reached", () =>
      drives.members.flatMap(({ device, ...drive }) => {
        if (!device) return [];
        const ways = { passthrough: String(device.passthroughProblem === ""), streams: String(device.streamsProblem === "") };
        return [[{ ...labelsOf(drive), device: device.path, ...ways }, 1] as const];
      }),
    );
    labelled("cfs_drive_up", "1 if the drive is in service", ({ state }) => Number(state === "DRIVE_ONLINE" || state === "DRIVE_SUSPECT"));
    labelled("cfs_drive_suspect", "1 if the drive has many errors or is slow", ({ state }) => Number(state === "DRIVE_SUSPECT"));
    labelled("cfs_drive_fragment_bytes", "Fragments on the drive", ({ fragmentBytes }) => fragmentBytes);
    labelled("cfs_drive_size_bytes", "The drive's part of its file system", ({ capacityBytes }) => capacityBytes);
    labelled("cfs_drive_used_bytes", "Used space in the drive's part of its file system", ({ usedBytes }) => usedBytes);
    labelled(
      "cfs_drive_errors_count",
      "Errors since the server started",
      ({ readErrors, writeErrors, checksumErrors }) => readErrors + writeErrors + checksumErrors,
    );
  }

  #addCluster({ status }: ClusterParts): void {
    this.#set.gauge("cfs_node_up", "1 if the server answers", () =>
      status.nodes.map(({ number, address, state }) => [{ node: number, address }, Number(state === "NODE_UP")]),
    );
    const { overview } = this.#engine;
    this.#set.gauge("cfs_node_drained", "1 if the server was drained, and may be off", () => {
      const { drained } = status;
      return status.nodes.map(({ number, address }) => [{ node: number, address }, Number(drained.includes(number))]);
    });
    this.#set.gauge("cfs_node_maintenance", "1 if the server is in maintenance, and may be off", () =>
      status.nodes.map(({ number, address, maintenanceUntilSec }) => [{ node: number, address }, Number(maintenanceUntilSec > 0)]),
    );
    this.#set.gauge("cfs_dark_shards", "Shards that lack a majority", () => this.#engine.shards.team.dark.length);
    this.#set.gauge("cfs_in_epochs", "1 while a mount before 0.3.0 is there, which each fail-over pauses", () =>
      Number(status.epochs !== null),
    );
    this.#set.gauge("cfs_certificate_issuers", "Servers that answer and can issue certificates", () => status.issuerCount);
    this.#set.gauge("cfs_spare_nodes_count", "Servers that can be lost now while everything goes on", () => status.protection.nodes);
    this.#set.gauge(
      "cfs_spare_drives_count",
      "Drives that can be lost now while all segments stay readable",
      () => status.protection.drives,
    );
    this.#set.gauge("cfs_degraded_bytes", "File data that lacks a fragment", () => overview.census.degradedBytes);
    this.#set.gauge("cfs_unreadable_bytes", "File data with too few fragments", () => overview.census.unreadableBytes);
    this.#set.gauge("cfs_doubtful_bytes", "File data that may have too few fragments", () => overview.census.doubtfulBytes);
    this.#set.gauge("cfs_rebuild_remaining_bytes", "Data that has to be rebuilt or moved", () => overview.progress?.remainingBytes ?? 0);
  }

  #addTier({ status }: ClusterParts): void {
    const of =
      (name: keyof TierStatus, scale = 1): Read =>
      () =>
        Number(status.tier?.[name] ?? 0) / scale;
    this.#set.gauge("cfs_tier_state", "Always 1, and absent without a tier; the label has its state", () => {
      const { tier } = status;
      return tier && [[{ state: tier.state }, 1]];
    });
    this.#set.gauge("cfs_tier_up", "1 if there is an S3 tier and its store works", of("isStoreUp"));
    this.#set.gauge("cfs_tier_lag_seconds", "How far the bucket is behind: the loss window", of("lagMs", 1000));
    this.#set.gauge("cfs_tier_at_risk_bytes", "File data that the bucket does not have yet", of("atRiskBytes"));
    this.#set.gauge("cfs_tier_evicted_bytes", "File data that only the bucket has", of("bucketOnlyBytes"));
    this.#set.gauge("cfs_tier_evicted_snapshot_bytes", "Evicted data that only snapshots use", of("snapshotBucketOnlyBytes"));
    this.#set.gauge("cfs_tier_bucket_bytes", "All objects, at the last count", of("bucketBytes"));
    this.#set.gauge("cfs_tier_lost_bytes", "Evicted data that the bucket has lost", of("lostBytes"));
    this.#set.gauge("cfs_tier_drill_problems_count", "Problems that the last drill has found", of("drillProblems"));
    this.#set.counter("cfs_tier_uploaded_bytes_total", "Bytes that the store has confirmed", of("uploadedBytes"));
    this.#set.counter("cfs_tier_downloaded_bytes_total", "Bytes that the store has sent", of("downloadedBytes"));
    this.#set.counter("cfs_tier_failed_requests_total", "Requests that failed or returned wrong bytes", of("failedRequests"));
  }

  #addSnapshots({ status }: ClusterParts): void {
    this.#set.gauge("cfs_snapshots", "Snapshots of directories", () => status.snapshots.count);
    this.#set.gauge("cfs_snapshot_held_bytes", "File data that only snapshots hold", () => status.snapshots.heldBytes);
    this.#set.gauge("cfs_snapshot_schedules", "Schedules of snapshots", () => status.snapshots.scheduleCount);
    this.#set.gauge(
      "cfs_snapshot_schedules_failing",
      "Schedules whose last attempt has failed",
      () => status.snapshots.failingScheduleCount,
    );
  }

  #addHealth({ status }: ClusterParts): void {
    const valueByLevel = { ok: 0, warning: 1, critical: 2 } as const;
    this.#set.gauge("cfs_health_level", "0 ok, 1 warning, 2 critical", () => valueByLevel[status.health().level]);
    this.#set.gauge("cfs_health_reasons", "Reasons of the verdict, by their kind", () =>
      [...Map.groupBy(status.health().reasons, ({ code }) => code)].map(([code, all]) => [
        { code, level: all[0]?.level ?? "" },
        all.length,
      ]),
    );
    this.#set.gauge("cfs_uptime_seconds", "Time since the server started", () => status.uptimeMs / 1000);
    this.#set.gauge("cfs_state_dirty_records_count", "Records of the state that are not stored yet", () =>
      this.#engine.shards.list.reduce((sum, { state }) => sum + state.dirtyCount, 0),
    );
  }
}
