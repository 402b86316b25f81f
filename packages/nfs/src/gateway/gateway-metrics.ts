/** The report of a gateway as metrics. docs/operating/metrics.md lists them. */
import type { MetricSet } from "@cfs/metrics";
import type { GatewayReport } from "./gateway-control.ts";

export function addGatewayMetrics(set: MetricSet, newReport: () => GatewayReport): void {
  // A report goes through all connections. A scrape reads all metrics in one turn, and needs one.
  let kept: GatewayReport | null = null;
  const report = (): GatewayReport => {
    if (kept === null) queueMicrotask(() => (kept = null));
    return (kept ??= newReport());
  };
  const byCall = (name: string, help: string, value: "count" | "seconds"): void =>
    set.counter(name, help, () =>
      report().calls.map(({ program, procedure, status, ...row }) => [{ program, procedure, status }, row[value]]),
    );
  const total = (value: "connections" | "locks"): number => report().clients.reduce((sum, client) => sum + client[value], 0);
  byCall("cfs_nfs_calls_total", "Calls that were answered", "count");
  byCall("cfs_nfs_call_seconds_total", "The time of these calls", "seconds");
  set.counter("cfs_nfs_evicted_connections_total", "Connections that were closed at a limit", () => report().evictedConnections);
  set.counter("cfs_nfs_kerberos_refusals_total", "Tickets and calls that were refused, by reason", () =>
    Object.entries(report().kerberosRefusals ?? {}).map(([reason, count]) => [{ reason }, count]),
  );
  set.gauge("cfs_nfs_connections", "Open connections", () => total("connections"));
  set.gauge("cfs_nfs_locks", "Locks that clients hold", () => total("locks"));
  set.gauge("cfs_nfs_grace_seconds", "How long new locks still wait", () => report().graceSeconds);
  set.gauge("cfs_nfs_buffer_bytes", "Memory of calls and replies", () => report().bufferBytes);
  set.gauge("cfs_nfs_undurable_bytes", "Writes to stores that are not durable yet", () => report().undurableBytes);
  set.counter("cfs_nfs_conflicts_total", "Late changes that conflicted with another mount", () => report().conflictCount);
  set.gauge("cfs_nfs_detours", "Servers that are reached only through another one", () => report().detours.length);
  if (!report().pnfs) return;
  set.gauge(
    "cfs_nfs_pnfs_gateways",
    "Gateways that layouts can name, with this one",
    () => report().pnfs?.gateways.filter(({ shares }) => shares.length > 0).length ?? 0,
  );
  set.counter("cfs_nfs_layouts_total", "Layouts that were chosen for clients", () => report().pnfs?.layouts ?? 0);
  set.counter("cfs_nfs_layout_errors_total", "Failed reads from gateways, as clients report them", () => report().pnfs?.errors ?? 0);
}
