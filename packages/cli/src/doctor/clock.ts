/** Whether the clock is set by NTP, and how far those of the servers are from it. */
import { formatDuration } from "@cfs/core";
import { lifetimes } from "@cfs/trust";
import { runProgram } from "../setup/run-program.ts";
import { type Finding, fine, problem, warning } from "./finding.ts";
import type { Answer } from "./survey.ts";

const offsetMsMax = 2_000;
const timesCost = "the times of files are wrong, which misleads make and backups";
const useNtp = "run chrony or systemd-timesyncd on every machine";

/** None where systemd cannot be asked. */
export async function ntpFindings(signal: AbortSignal): Promise<Finding[]> {
  const { out } = await runProgram(["timedatectl", "show", "--property=NTPSynchronized", "--value"], { signal, timeoutMs: 5_000 });
  if (out.trim() === "yes") return [fine("clock.ntp", "NTP sets the clock")];
  return out.trim() === "no" ? [warning("clock.ntp", "NTP does not set the clock", `when it drifts, ${timesCost}`, useNtp)] : [];
}

export function offsetFindings(answers: readonly Pick<Answer, "address" | "offsetMs">[]): Finding[] {
  const found = answers.flatMap(({ address, offsetMs }): Finding[] => {
    if (offsetMs === null || Math.abs(offsetMs) <= offsetMsMax) return [];
    const offsetSec = Math.round(Math.abs(offsetMs) / 1000);
    const text = `the clock of ${address} is ${formatDuration(offsetSec)} ${offsetMs > 0 ? "ahead of" : "behind"} this one`;
    if (offsetSec < lifetimes.clockSkew) return [warning("clock.offset", text, timesCost, useNtp)];
    return [problem("clock.offset", text, "tokens, logins and the certificates of NBD may be rejected", useNtp)];
  });
  if (found.length > 0 || answers.every(({ offsetMs }) => offsetMs === null)) return found;
  return [fine("clock.offset", "the clocks of the servers agree with this one")];
}
