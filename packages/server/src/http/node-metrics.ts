/** The metrics that every node has, whether it serves or not. */
import type { IndexState } from "@cfs/api";
import { ownVersion, stretchOf } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { DriveSet, OwnDisks, OwnEncryption } from "@cfs/drives";
import { addWorkMetrics, MetricSet } from "@cfs/metrics";
import { addNoticeMetrics } from "@cfs/notices";
import type { Notifier } from "@cfs/notices";
import type { Relay } from "@cfs/rpc";
import type { NodeSecrets } from "@cfs/trust";
import { validityOf } from "@cfs/trust";
import type { MemoryParts } from "../admin/memory-details.ts";
import { addDiskMetrics } from "./disk-metrics.ts";

export interface NodeMetricsParts extends MemoryParts {
  readonly identity: { readonly node: number; readonly clusterId: string };
  readonly clock: Pick<Clock, "patience" | "watches">;
  /** As /healthz judges it. */
  readonly isAvailable: () => boolean;
  readonly isCoordinating: () => boolean;
  /** Null without certificates. */
  readonly secrets: () => Pick<NodeSecrets, "certificate" | "authorities"> | null;
  readonly isServing: () => boolean;
  /** Connections and calls from other machines, by reason; empty without certificates. */
  readonly kerberosRefusals: () => Readonly<Record<string, number>>;
  readonly logins: () => Readonly<Record<string, number>>;
  readonly rejections: () => Readonly<Record<string, number>>;
  readonly relay: Pick<Relay, "reports" | "relayedBytes">;
  readonly upkeep: {
    readonly driveSet: Pick<DriveSet, "silentMs">;
    readonly disks: Pick<OwnDisks, "registry">;
    readonly rebuilder: { readonly rebuiltBytes: number; readonly summedBytes: number };
    readonly encryption: Pick<OwnEncryption, "drives">;
  };
  readonly catchUp: () => { readonly backlogBytes: number; readonly copyBytes: number; readonly keptBytes: number };
  readonly notifier: () => Notifier;
  readonly index: () => IndexState;
  /** The metrics of the engine; empty while this node does not serve. */
  readonly clusterText: () => Promise<string>;
}

export class NodeMetrics {
  readonly #set: MetricSet = new MetricSet();
  readonly #parts: NodeMetricsParts;

  constructor(parts: NodeMetricsParts) {
    const [set, { relay }] = [this.#set, parts];
    this.#parts = parts;
    set.addProcess();
    this.#addState();
    this.#addMemory();
    addWorkMetrics(set, () => parts.clock.watches?.waits ?? []);
    addNoticeMetrics(set, parts.notifier);
    addDiskMetrics(set, () => parts.upkeep.disks.registry.of(parts.identity.node));
    set.gauge("cfs_serving", "1 if this server serves shards", () => Number(parts.isServing()));
    set.counter(
      "cfs_rebuilt_here_bytes_total",
      "Bytes of fragments that this server has rebuilt or fetched for its own drives",
      () => parts.upkeep.rebuilder.rebuiltBytes,
    );
    set.counter(
      "cfs_rebuild_sums_bytes_total",
      "Bytes of partial sums that this server has computed for the rebuilds of others",
      () => parts.upkeep.rebuilder.summedBytes,
    );
    set.counter("cfs_catch_up_sent_bytes_total", "Bytes sent to servers that were behind, from a backlog or as a whole copy", () => [
      [{ kind: "backlog" }, parts.catchUp().backlogBytes],
      [{ kind: "copy" }, parts.catchUp().copyBytes],
    ]);
    set.gauge("cfs_backlog_bytes", "Log entries on the drives of this server that another server lacks", () => parts.catchUp().keptBytes);
    set.counter("cfs_kerberos_refusals_total", "Tickets that were refused, by reason", () =>
      Object.entries(parts.kerberosRefusals()).map(([reason, count]) => [{ reason }, count]),
    );
    set.counter("cfs_logins_total", "Sign-ins by the login provider, by result", () =>
      Object.entries(parts.logins()).map(([result, count]) => [{ result }, count]),
    );
    set.counter("cfs_rejections_total", "Connections and calls from other machines that were rejected, by reason", () =>
      Object.entries(parts.rejections()).map(([reason, count]) => [{ reason }, count]),
    );
    set.gauge(
      "cfs_relayed_connections",
      "Connections of mounts that pass this server, because they do not reach another one directly",
      () => relay.reports.reduce((sum, report) => sum + report.tunnels, 0),
    );
    set.counter("cfs_relayed_bytes_total", "Bytes that this server has passed between mounts and other servers", () => relay.relayedBytes);
    set.gauge("cfs_index_age_seconds", "How old the index of all files is; 0 unless it is ready here", () => parts.index().ageMs / 1000);
    set.gauge("cfs_index_problem", "1 while the index has failed or does not follow", () => Number(parts.index().problem !== ""));
    set.gauge("cfs_index_memory_bytes", "Memory of the indexer", () => parts.index().memoryBytes);
    set.gauge("cfs_index_disk_bytes", "Size of the files of the index", () => parts.index().diskBytes);
    set.counter("cfs_index_failures_total", "Times that the indexer has ended by itself", () => parts.index().failures);
  }

  #addMemory(): void {
    const [set, { budget, stateMemory }] = [this.#set, this.#parts];
    set.gauge("cfs_memory_budget_bytes", "The memory that this server sizes itself for", () => budget.totalBytes);
    set.gauge("cfs_state_cache_bytes", "Blocks, indexes and filters of the state in memory", () => stateMemory.cacheUsedBytes);
    set.gauge("cfs_state_cache_limit_bytes", "The share of the budget for that cache", () => budget.stateCacheBytes);
    set.counter("cfs_state_drive_waits_total", "Reads of the state that waited for a drive, on the event loop or on a thread", () =>
      Object.entries(stateMemory.waitCounts).map(([where, count]) => [{ where }, count]),
    );
  }

  #addState(): void {
    const [set, parts] = [this.#set, this.#parts];
    const { driveSet, encryption } = parts.upkeep;
    const labels = { node: parts.identity.node, cluster_id: parts.identity.clusterId, version: ownVersion() };
    set.gauge("cfs_server_info", "Always 1; the labels say which server this is", () => [[labels, 1]]);
    set.gauge("cfs_server_available", "1 if programs can work through this server", () => Number(parts.isAvailable()));
    set.gauge("cfs_time_limit_ratio", "By how much load stretches the time limits of this server", () => stretchOf(parts.clock));
    set.gauge("cfs_coordinating", "1 if this server is the coordinator", () => Number(parts.isCoordinating()));
    set.gauge("cfs_drives_silent_seconds", "For how long no drive of this server has answered", () => (driveSet.silentMs ?? 0) / 1000);
    set.gauge(
      "cfs_encrypted_drives",
      "Drives of this server that are in service and hold no plain data",
      () => encryption.drives.filter(({ state }) => state === "encrypted").length,
    );
    set.gauge("cfs_unconverted_bytes", "Plain file data from before the key of this server", () =>
      encryption.drives.reduce((sum, { plainBytes }) => sum + plainBytes, 0),
    );
    set.gauge(
      "cfs_master_keys",
      "Master keys that open drives of this server; over 1 in an incomplete rotation",
      () => new Set(encryption.drives.flatMap(({ keyIds }) => keyIds)).size,
    );
    set.gauge("cfs_certificate_expiry_timestamp_seconds", "When the certificates of this server and of its authority end", () => {
      const secrets = parts.secrets();
      const certificates = secrets === null ? [] : Object.entries({ server: secrets.certificate, authority: secrets.authorities[0] });
      return certificates.flatMap(([kind, text]) => (text === undefined ? [] : [[{ kind }, validityOf(text).untilSec] as const]));
    });
  }

  get contentType(): string {
    return this.#set.contentType;
  }

  async text(): Promise<string> {
    return `${await this.#set.text()}${await this.#parts.clusterText()}`;
  }
}
