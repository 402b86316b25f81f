/** The metrics of notices, which servers and pools have alike. */
import type { MetricSet } from "@cfs/metrics";
import type { Notifier, TargetState } from "./notifier.ts";

export function addNoticeMetrics(set: MetricSet, notifier: () => Pick<Notifier, "list" | "counts">): void {
  const byTarget = (name: string, help: string, read: (target: TargetState) => number): void =>
    set.gauge(name, help, () =>
      notifier()
        .list()
        .map((one) => [{ target: one.name }, read(one)]),
    );
  byTarget("cfs_notice_target_failing", "1 if the last delivery to this target has failed", ({ error }) => Number(error !== ""));
  byTarget("cfs_notice_waiting", "Begins and ends of troubles that this target has not got", ({ waitingCount }) => waitingCount);
  set.counter("cfs_notice_deliveries_total", "Messages, tests and heartbeats of this process, by result", () =>
    Object.entries(notifier().counts).map(([result, count]) => [{ result }, count]),
  );
}
