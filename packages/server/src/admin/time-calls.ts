/** The time of the cluster as people see it: admin calls, notes of the verdict, and metrics. */
import type { Reason, TimeReply } from "@cfs/api";
import { stepMsMax } from "@cfs/cluster";
import type { ClusterTime, ServingCalls } from "@cfs/cluster";
import { CfsError, formatDuration, shownMoment } from "@cfs/core";
import { lockJumpMsMax } from "@cfs/engine";
import type { MetricSet } from "@cfs/metrics";
import { reason } from "./reasons.ts";

/** `cfs admin time show` has all of them. */
const wrongClocksShown = 5;

const span = (ms: number): string => formatDuration(Math.round(Math.abs(ms) / 1000));

export function timeCalls(time: Pick<ClusterTime, "report" | "confirm">): Pick<ServingCalls, "timeShow" | "timeConfirm"> {
  return {
    timeShow: async () => time.report,
    async timeConfirm({ nowMs }) {
      // The clocks may have jumped again since the administrator has looked.
      if (!(Math.abs(nowMs - time.report.nowMs) <= stepMsMax)) {
        throw new CfsError("INVALID", `the cluster has ${shownMoment(time.report.nowMs)}, which is not the time that you confirm`, {
          details: { next: "look again: cfs admin time show" },
        });
      }
      time.confirm();
      return time.report;
    },
  };
}

/** Notes, because nothing is at risk, and each start after days without power looks like this. */
export function timeReasons({ jumpMs, wrongClocks }: TimeReply): Reason[] {
  const found = wrongClocks.slice(0, wrongClocksShown).map(({ node, aheadMs }) => {
    const text = `the clock of server ${node} is ${span(aheadMs)} ${aheadMs > 0 ? "ahead" : "behind"}, so the cluster ignores it`;
    return reason("clock-wrong", text, { subject: node, advice: "set it by NTP" });
  });
  if (jumpMs === 0) return found;
  // The short status leaves out the advice of a note that takes over two lines.
  const what = jumpMs > 0 ? `${span(jumpMs)} ahead, or cfs was off` : `${span(jumpMs)} back`;
  const waits = jumpMs > lockJumpMsMax ? "deleting by age and locking wait" : "deleting by age waits";
  const advice = "set them, or if they are right: cfs admin time confirm";
  return [reason("time-jumped", `${waits}: the clocks jumped ${what}`, { advice }), ...found];
}

export function addTimeMetrics(set: MetricSet, time: Pick<ClusterTime, "report">): void {
  set.gauge("cfs_time_jump_seconds", "The jump of the clocks for which deleting by age waits", () => Math.abs(time.report.jumpMs) / 1000);
  set.gauge("cfs_time_wrong_clocks", "Servers whose clocks the cluster ignores", () => time.report.wrongClocks.length);
}
