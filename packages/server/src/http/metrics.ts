/**
 * The metrics of a node that serves. The coordinator adds those of the cluster. Everything is read
 * from the parts when somebody scrapes; nothing is kept twice.
 *
 * Invariant: names end in their unit, counters in `_total`; each is described in
 * docs/operating/metrics.md.
 */
import type { TierStatus } from "@cfs/api";
import type { ClusterDrives } from "@cfs/cluster";
import { shownText } from "@cfs/core";
import type { Engine } from "@cfs/engine";
import type { Usage } from "@cfs/namespace";
import type { JournalStatistics } from "@cfs/storage";
import { Counter, Gauge, Registry } from "prom-client";
import type { NodeStatus } from "../admin/node-status.ts";
import { registerLatency } from "./latency-metric.ts";
import { registerWorkers } from "./worker-metrics.ts";

export interface ClusterParts {
  readonly drives: ClusterDrives;
  readonly status: NodeStatus;
}

type Read = () => number;

export class Metrics {
  readonly #registry: Registry = new Registry();
  readonly #engine: Engine;

  constructor(engine: Engine, cluster: ClusterParts | null) {
    this.#engine = engine;
    this.#addTraffic();
    this.#addJournal();
    this.#addSegments();
    this.#addRepair();
    this.#addOldNames();
    registerWorkers(this.#registry, () => engine.workers.reports);
    if (cluster === null) return;
    this.#addSpace();
    this.#addDrives(cluster);
    this.#addTrash(cluster);
    this.#addHealth(cluster);
    this.#addCluster(cluster);
    this.#addTier(cluster);
    this.#addSnapshots(cluster);
  }

  text(): Promise<string> {
    return this.#registry.metrics();
  }

  #gauge(name: string, help: string, read: Read): void {
    const gauge = new Gauge({
      name,
      help,
      registers: [this.#registry],
      collect() {
        gauge.set(read());
      },
    });
  }

  /** `read` gives a sum that only grows. */
  #counter(name: string, help: string, read: Read): void {
    const counter = new Counter({
      name,
      help,
      registers: [this.#registry],
      collect() {
        counter.reset();
        counter.inc(read());
      },
    });
  }

  /** Dashboards of earlier releases ask for these. */
  #addOldNames(): void {
    const { compactor, healer, log } = this.#engine;
    const depth = (): number => log.statistics.journal.lastIndex - log.statistics.journal.durableIndex;
    this.#gauge("cfs_journal_depth_entries", "Deprecated: entries of the journal that are not durable yet", depth);
    this.#counter("cfs_recoded_segments_total", "Deprecated: cfs_reencoded_segments_total", () => compactor.narrow.reencoded);
    this.#gauge("cfs_recode_waiting_segments", "Deprecated: cfs_reencode_waiting_segments", () => compactor.narrow.waiting);
    this.#gauge("cfs_homeless_fragments", "Deprecated: cfs_unplaced_fragments", () => healer.census.unplacedFragments);
  }

  #addTrash({ status }: ClusterParts): void {
    this.#gauge("cfs_trash_entries", "Deleted names in the trash", () => status.trash.entryCount);
    this.#gauge("cfs_trash_held_bytes", "File data that only the trash holds", () => status.trash.heldBytes);
    this.#counter("cfs_trash_purged_early_bytes_total", "Purged before their time, for lack of space", () => status.trash.earlyBytes);
  }

  #addTraffic(): void {
    const { figures, sessions } = this.#engine;
    const operations = new Counter({
      name: "cfs_operations_total",
      help: "Commands and requests of mounts, by kind",
      labelNames: ["kind"],
      registers: [this.#registry],
      collect() {
        operations.reset();
        for (const [kind, count] of figures.operations) operations.inc({ kind }, count);
      },
    });
    this.#counter("cfs_read_bytes_total", "File data sent to mounts", () => figures.bytesRead);
    this.#counter("cfs_written_bytes_total", "File data received from mounts", () => figures.bytesWritten);
    registerLatency(this.#registry, { name: "cfs_read_seconds", help: "Time from a read request to its reply" }, figures.read);
    registerLatency(
      this.#registry,
      { name: "cfs_commit_seconds", help: "Time until a command is durable, a sample of all commands" },
      figures.commit,
    );
    this.#gauge("cfs_sessions_count", "Connected mounts", () => sessions.sessions.filter(({ isConnected }) => isConnected).length);
    const suspendedCount = (): number => sessions.sessions.filter(({ isSuspended }) => isSuspended).length;
    this.#gauge("cfs_sessions_suspended_count", "Silent mounts whose sessions are kept", suspendedCount);
  }

  #addJournal(): void {
    const { log, packQueue, shards, packer, figures } = this.#engine;
    registerLatency(
      this.#registry,
      { name: "cfs_journal_sync_seconds", help: "Time to write a batch of journal entries to all copies" },
      figures.logWrite,
    );
    const journal = (): JournalStatistics => log.statistics.journal;
    this.#gauge("cfs_journal_pending_bytes", "Bytes of the journal that are not durable yet", () => journal().pendingBytes);
    this.#gauge("cfs_journal_size_bytes", "Size of the journal files in one copy", () => journal().totalBytes);
    this.#counter("cfs_journal_entries_total", "Entries appended to the journal", () => journal().appendCount);
    this.#counter("cfs_journal_written_bytes_total", "Bytes written to the journal in one copy", () => journal().frameBytes);
    this.#counter(
      "cfs_journal_repaired_records_total",
      "Damaged journal records that were repaired from another copy",
      () => journal().repairedCount,
    );
    this.#gauge("cfs_unpacked_bytes", "Durable file data that is in the journal only", () => shards.usage().journalLiveBytes);
    this.#gauge("cfs_pack_queue_bytes", "Data that waits for the packer", () => packQueue.bytes);
    this.#counter("cfs_packed_segments_total", "Segments that the packer has written", () => packer.segmentsPacked);
  }

  #addSegments(): void {
    const { segments, reclaimer, compactor } = this.#engine;
    this.#counter("cfs_dropped_segments_total", "Deleted segments", () => reclaimer.segmentsDropped);
    this.#counter("cfs_compacted_segments_total", "Compacted segments", () => compactor.segmentsCompacted);
    this.#counter("cfs_reencoded_segments_total", "Segments re-encoded to full redundancy", () => compactor.narrow.reencoded);
    this.#gauge("cfs_reencode_waiting_segments", "Segments that wait to be re-encoded", () => compactor.narrow.waiting);
    this.#counter("cfs_segment_read_bytes_total", "Bytes read from fragments", () => segments.counts.bytesRead);
    this.#counter("cfs_segment_written_bytes_total", "Bytes written to fragments", () => segments.counts.bytesWritten);
  }

  #addSpace(): void {
    const { overview, capacity } = this.#engine;
    const usage = (): Usage => overview.usage;
    this.#gauge("cfs_inodes_count", "Inodes: files, directories and others", () => usage().inodes);
    this.#gauge("cfs_segments_count", "Segments", () => usage().segments);
    this.#gauge("cfs_segment_live_bytes", "Stored data that files use", () => usage().segmentLiveBytes);
    this.#gauge("cfs_segment_stored_bytes", "All stored data, also what no file uses any more", () => usage().segmentStoredBytes);
    this.#gauge("cfs_fragment_bytes", "All fragments, with parity and headers", () => usage().fragmentBytes);
    this.#gauge(
      "cfs_capacity_bytes",
      "User data that the drives can hold",
      () => capacity.report.freeBytes + usage().segmentLiveBytes + usage().journalLiveBytes,
    );
    this.#gauge("cfs_available_bytes", "User data that still fits", () => capacity.availableBytes);
    this.#gauge("cfs_raw_size_bytes", "Size of the file systems below the drives", () => capacity.report.rawTotalBytes);
    this.#gauge("cfs_raw_free_bytes", "Free space of the file systems below the drives", () => capacity.report.rawFreeBytes);
    this.#gauge("cfs_reserve_bytes", "Free space for deletes, compaction and repair only", () => capacity.report.reserveBytes);
  }

  #addRepair(): void {
    const { repairer, segments, healer } = this.#engine;
    this.#counter("cfs_repaired_fragments_total", "Fragments that were rebuilt or moved", () => repairer.repaired);
    this.#counter("cfs_repaired_bytes_total", "Bytes of fragments that were rebuilt or moved", () => repairer.repairedBytes);
    this.#gauge("cfs_repair_queue_fragments", "Fragments that wait for repair", () => repairer.progress.queued);
    this.#gauge("cfs_repair_problems_fragments", "Fragments that could not be repaired", () => repairer.progress.problems.length);
    this.#gauge("cfs_unplaced_fragments", "Lost fragments that no drive has space for", () => healer.census.unplacedFragments);
    this.#counter("cfs_hedged_reads_total", "Reads that went around a slow drive", () => segments.hedgedReads);
    this.#counter("cfs_degraded_reads_total", "Reads that had to rebuild data", () => segments.counts.degradedReads);
    this.#counter("cfs_checksum_errors_total", "Wrong checksums found by reads", () => segments.counts.checksumErrors);
  }

  #addDrives({ drives }: ClusterParts): void {
    const labelled = (name: string, help: string, read: (drive: ClusterDrives["members"][number]) => number): void => {
      const gauge = new Gauge({
        name,
        help,
        labelNames: ["node", "drive", "path"],
        registers: [this.#registry],
        collect() {
          gauge.reset();
          for (const drive of drives.members)
            gauge.set({ node: drive.node, drive: drive.driveId, path: shownText(drive.path) }, read(drive));
        },
      });
    };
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
    const up = new Gauge({
      name: "cfs_node_up",
      help: "1 if the server answers",
      labelNames: ["node", "address"],
      registers: [this.#registry],
      collect() {
        up.reset();
        for (const { number, address, state } of status.nodes) up.set({ node: number, address }, Number(state === "NODE_UP"));
      },
    });
    const { overview } = this.#engine;
    this.#gauge("cfs_spare_nodes_count", "Servers that can be lost now while everything goes on", () => status.protection.nodes);
    this.#gauge("cfs_spare_drives_count", "Drives that can be lost now while all segments stay readable", () => status.protection.drives);
    this.#gauge("cfs_degraded_bytes", "File data that lacks a fragment", () => overview.census.degradedBytes);
    this.#gauge("cfs_unreadable_bytes", "File data with too few fragments", () => overview.census.unreadableBytes);
    this.#gauge("cfs_rebuild_remaining_bytes", "Data that has to be rebuilt or moved", () => overview.progress?.remainingBytes ?? 0);
  }

  #addTier({ status }: ClusterParts): void {
    const of =
      (name: keyof TierStatus, scale = 1): Read =>
      () =>
        Number(status.tier?.[name] ?? 0) / scale;
    this.#gauge("cfs_tier_up", "1 if there is an S3 tier and its store works", of("isStoreUp"));
    this.#gauge("cfs_tier_lag_seconds", "How far the bucket is behind: the loss window", of("lagMs", 1000));
    this.#gauge("cfs_tier_at_risk_bytes", "File data that the bucket does not have yet", of("atRiskBytes"));
    this.#gauge("cfs_tier_evicted_bytes", "File data that only the bucket has", of("bucketOnlyBytes"));
    this.#gauge("cfs_tier_evicted_snapshot_bytes", "Evicted data that only snapshots use", of("snapshotBucketOnlyBytes"));
    this.#gauge("cfs_tier_bucket_bytes", "All objects, at the last count", of("bucketBytes"));
    this.#gauge("cfs_tier_lost_bytes", "Evicted data that the bucket has lost", of("lostBytes"));
    this.#gauge("cfs_tier_drill_problems_count", "Problems that the last drill has found", of("drillProblems"));
    this.#counter("cfs_tier_uploaded_bytes_total", "Bytes that the store has confirmed", of("uploadedBytes"));
    this.#counter("cfs_tier_downloaded_bytes_total", "Bytes that the store has sent", of("downloadedBytes"));
    this.#counter("cfs_tier_failed_requests_total", "Requests that failed or returned wrong bytes", of("failedRequests"));
  }

  #addSnapshots({ status }: ClusterParts): void {
    this.#gauge("cfs_snapshots_count", "Snapshots of directories", () => status.snapshots.count);
    this.#gauge("cfs_snapshot_held_bytes", "File data that only snapshots hold", () => status.snapshots.heldBytes);
    this.#gauge("cfs_snapshot_schedules_count", "Schedules of snapshots", () => status.snapshots.scheduleCount);
    this.#gauge(
      "cfs_snapshot_schedules_failing_count",
      "Schedules whose last attempt has failed",
      () => status.snapshots.failingScheduleCount,
    );
  }

  #addHealth({ status }: ClusterParts): void {
    const valueByLevel = { ok: 0, warning: 1, critical: 2 } as const;
    this.#gauge("cfs_health_level", "0 ok, 1 warning, 2 critical", () => valueByLevel[status.health().level]);
    this.#gauge("cfs_uptime_seconds", "Time since the server started", () => status.uptimeMs / 1000);
    this.#gauge("cfs_state_dirty_records_count", "Records of the state that are not stored yet", () =>
      this.#engine.shards.list.reduce((sum, { state }) => sum + state.dirtyCount, 0),
    );
  }
}
