/** The metrics of a front end about its sessions with clusters. A gateway can have several. */
import type { MetricSet } from "@cfs/metrics";
import type { CacheStatus } from "./cache/cache-options.ts";
import { cacheStatusOf } from "./cache/joined-status.ts";
import type { ConnectedVfs } from "./connected-vfs.ts";

type Row = readonly [name: string, help: string, read: (session: ConnectedVfs) => number, join?: (one: number, other: number) => number];

const rows: readonly Row[] = [
  ["connected", "1 while the cluster answers", ({ remote }) => Number(remote.state.kind === "connected"), Math.min],
  ["waiting_seconds", "For how long the cluster has been away", ({ waitingMs }) => waitingMs() / 1000, Math.max],
  ["detours", "Servers that are reached only through another one", ({ ways }) => ways.detours.length],
  ["undurable_changes", "Changes that the cluster has not made durable yet", ({ remote }) => remote.undurableCount],
  ["undurable_bytes", "The memory of these changes", ({ vfs }) => vfs.holdings.undurableBytes],
  ["conflicts_total", "Late changes that conflicted with another mount", ({ vfs }) => vfs.conflicts.count],
  ["cached_inodes", "Inodes in the cache", ({ vfs }) => vfs.holdings.inodes],
  ["cached_names", "Names in the cache", ({ vfs }) => vfs.holdings.names],
  ["cached_bytes", "Small files and extended attributes in the cache", ({ vfs }) => vfs.holdings.inlineBytes + vfs.holdings.xattrBytes],
  ["open_files", "Open files and directories", ({ vfs }) => vfs.holdings.openFiles],
  ["direct_read_bytes_total", "File data read from the servers that store it", ({ reader }) => reader.readBytes],
  ["direct_written_bytes_total", "File data that this process has encoded itself", ({ writer }) => writer.writtenBytes],
];

const cacheRows: readonly (readonly [name: string, help: string, read: (cache: CacheStatus) => number])[] = [
  ["disk_cache_up", "1 while the cache on the local disk works fully", (cache) => Number(cache.trouble === "")],
  ["disk_cache_size_bytes", "The most that the cache on the local disk holds", (cache) => cache.sizeBytes],
  ["disk_cache_used_bytes", "What it holds, for all processes that share it", (cache) => cache.usedBytes],
  ["disk_cache_pinned_bytes", "The part of that which is never evicted", (cache) => cache.pinnedBytes],
  ["disk_cache_hits_total", "Reads that it has answered, without passthrough", (cache) => cache.hitCount],
  ["disk_cache_hit_bytes_total", "The bytes of these hits", (cache) => cache.hitBytes],
  ["disk_cache_misses_total", "Reads that have needed the servers", (cache) => cache.missCount],
  ["disk_cache_miss_bytes_total", "The bytes of these misses", (cache) => cache.missBytes],
  ["disk_cache_fetched_bytes_total", "File data from the servers, also ahead of reads", (cache) => cache.fetchedBytes],
  ["disk_cache_stored_bytes_total", "File data written to its disk", (cache) => cache.storedBytes],
  ["disk_cache_evictions_total", "Evictions for new data", (cache) => cache.evictionCount],
  ["disk_cache_damaged_total", "Blocks that have failed their check", (cache) => cache.damagedCount],
  ["disk_cache_passthrough_opens_total", "Opens after which the kernel reads by itself", (cache) => cache.passthroughOpenCount],
];

/** Without a session, the metrics have no values. */
export function addSessionMetrics(set: MetricSet, sessions: () => readonly ConnectedVfs[]): void {
  for (const [name, help, read, join = (one: number, other: number): number => one + other] of rows) {
    set[name.endsWith("_total") ? "counter" : "gauge"](`cfs_client_${name}`, help, () => {
      const values = sessions().map((session) => read(session));
      return values.length === 0 ? null : values.reduce((one, other) => join(one, other));
    });
  }
  for (const [name, help, read] of cacheRows) {
    set[name.endsWith("_total") ? "counter" : "gauge"](`cfs_client_${name}`, help, () => {
      const cache = cacheStatusOf(sessions());
      return cache && read(cache);
    });
  }
}
