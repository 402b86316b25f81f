/** The report of a gateway as Prometheus text. docs/operating/nfs.md lists the metrics. */
import { Counter, Gauge, Registry } from "prom-client";
import type { GatewayReport } from "./gateway-control.ts";

export function metricsOf({ calls, clients, ...report }: GatewayReport): Promise<string> {
  const registry = new Registry();
  const add = (name: string, help: string, labelNames: string[] = []): Counter | Gauge =>
    new (name.endsWith("_total") ? Counter : Gauge)({ name: `cfs_nfs_${name}`, help, labelNames, registers: [registry] });
  const byCall = (name: string, help: string, value: "count" | "seconds"): void => {
    const metric = add(name, help, ["program", "procedure", "status"]);
    for (const row of calls) metric.labels(row.program, row.procedure, row.status).inc(row[value]);
  };
  const total = (value: "connections" | "locks"): number => clients.reduce((sum, client) => sum + client[value], 0);
  const single = (name: string, help: string, value: number): void => add(name, help).inc(value);
  byCall("calls_total", "Calls that were answered", "count");
  byCall("call_seconds_total", "The time of these calls", "seconds");
  single("evicted_connections_total", "Connections that were closed at a limit", report.evictedConnections);
  single("connections", "Open connections", total("connections"));
  single("locks", "Locks that clients hold", total("locks"));
  single("grace_seconds", "How long new locks still wait", report.graceSeconds);
  single("buffer_bytes", "Memory of calls and replies", report.bufferBytes);
  single("undurable_bytes", "Writes to stores that are not durable yet", report.undurableBytes);
  single("conflicts_total", "Late changes that conflicted with another mount", report.conflictCount);
  single("detours", "Servers that are reached only through another one", report.detours.length);
  return registry.metrics();
}
