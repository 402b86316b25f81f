/** The metrics of retention and of cache directories, on the coordinator. */
import { shownName } from "@cfs/engine";
import type { CacheReport, Ports } from "@cfs/engine";
import type { MetricSet } from "@cfs/metrics";
import type { NodeStatus } from "../admin/node-status.ts";

export function addKeepMetrics(set: MetricSet, { keep }: Ports<"keep">, status: NodeStatus): void {
  set.gauge("cfs_retention_locked_files", "Files with a date or a legal hold", () => status.retention.lockedCount);
  set.gauge("cfs_retention_held_files", "Files with a legal hold", () => status.retention.heldCount);
  set.gauge("cfs_retention_waiting_files", "New files that wait for their lock", () => status.retention.waitingCount);
  set.gauge("cfs_retention_overdue_seconds", "Longest time that an open file has been due for its lock", () => status.retention.overdueSec);
  const each = (name: keyof CacheReport & `${string}${"ytes" | "Count"}`) => (): [{ path: string }, number][] =>
    keep.caches.reports.map((report) => [{ path: shownName(report.path) }, report[name]]);
  set.gauge("cfs_cache_directory_used_bytes", "File data in the cache directory", each("bytes"));
  set.gauge("cfs_cache_directory_size_bytes", "Its limit, or 0", each("sizeBytes"));
  set.gauge("cfs_cache_directory_files", "Files in the cache directory", each("fileCount"));
  set.counter("cfs_cache_directory_expired_files_total", "Files that were removed for their age", each("expiredCount"));
  set.counter("cfs_cache_directory_evicted_files_total", "Files that were removed for the size of the cache", each("evictedCount"));
}
