/** The metrics of a front end about its sessions with clusters. A gateway can have several. */
import type { MetricSet } from "@cfs/metrics";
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

/** Without a session, the metrics have no values. */
export function addSessionMetrics(set: MetricSet, sessions: () => readonly ConnectedVfs[]): void {
  for (const [name, help, read, join = (one: number, other: number): number => one + other] of rows) {
    set[name.endsWith("_total") ? "counter" : "gauge"](`cfs_client_${name}`, help, () => {
      const values = sessions().map((session) => read(session));
      return values.length === 0 ? null : values.reduce((one, other) => join(one, other));
    });
  }
}
