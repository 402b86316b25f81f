/** The waits of background work, as a server and a pool report them. */
import type { WorkWait } from "@cfs/core";
import type { MetricSet } from "./metric-set.ts";

export function addWorkMetrics(set: MetricSet, waits: () => readonly WorkWait[]): void {
  set.gauge("cfs_worker_stuck", "1 while the work of a worker or queue fails again and again, or makes no progress", () =>
    waits().map(({ name, isStuck }) => [{ worker: name }, Number(isStuck)]),
  );
  set.gauge("cfs_worker_wait_seconds", "The age of its oldest work that has failed, or has shown no progress since", () =>
    waits().map(({ name, waitedMs }) => [{ worker: name }, waitedMs / 1000]),
  );
}
