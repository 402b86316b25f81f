/** The background workers of this node, by name. */
import type { WorkerReport } from "@cfs/api";
import { Counter, Gauge } from "prom-client";
import type { Registry } from "prom-client";

export function registerWorkers(registry: Registry, reports: () => readonly WorkerReport[]): void {
  const add = (Metric: typeof Counter | typeof Gauge, name: string, help: string, read: (report: WorkerReport) => number): void => {
    const metric: Counter | Gauge = new Metric({
      name,
      help,
      labelNames: ["worker"],
      registers: [registry],
      collect() {
        metric.reset();
        for (const report of reports()) metric.labels(report.name).inc(read(report));
      },
    });
  };
  add(Gauge, "cfs_worker_stopped", "1 while a defect keeps the worker stopped", ({ state }) => Number(state === "WORKER_STOPPED"));
  add(Counter, "cfs_worker_failures_total", "Pieces of background work that failed", ({ failures }) => failures);
}
