/** What people, the verdict and the metrics hear of each shared directory. */
import type { Reason, SiteConflictInfo, SiteInfo } from "@cfs/api";
import { formatBytes, formatCount, formatDuration, shownText } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { MetricSet } from "@cfs/metrics";
import { isChangingKeys, shownId } from "@cfs/sites/protocol";
import type { Pair, Report, SiteConflict } from "@cfs/sites/protocol";
import { lineOf, reason } from "../admin/reasons.ts";

/** The alerts CfsSiteLag and CfsSiteClockSkew have the same figures. */
const [lagSecondsMax, skewMsMax] = [900, 2_000];
const noFigures = { lagSeconds: 0, lagBytes: 0, skewMs: 0, roundTripMs: 0, conflictCount: 0, round: 0 };
const noTraffic = { bytesPerSec: 0, sentBytes: 0, receivedBytes: 0, currentBytesPerSec: 0 };
export const firstReport: Report = { state: "starting", problem: "", snapshot: "", ...noFigures, ...noTraffic };

type Facts = Omit<SiteInfo, "warnings" | "keySinceMs" | "isChangingKeys">;

const isBroken = ({ state }: Facts): boolean => state === "disconnected" || state === "stuck" || state === "left";
/** The two ways of a greeting need not take the same time. */
const certainSkewMs = ({ skewMs, roundTripMs }: Facts): number => Math.max(0, Math.abs(skewMs) - roundTripMs / 2);

const linkAdvice = "check that the other site runs, and the network to it; replication then goes on by itself";

function lagAdvice({ bytesPerSec }: Facts): string {
  if (bytesPerSec === 0) return "check the speed of the link, and the load of both sites";
  const limit = `the link is limited to ${formatBytes(bytesPerSec)}/s`;
  return `${limit}; if the traffic reaches that, raise it on each site that has a limit: cfs admin site set PATH --bandwidth RATE`;
}

export function siteReasons(site: Facts): Reason[] {
  const { path: subject, conflictCount, skewMs, lagSeconds } = site;
  const [problem, ...cure] = site.problem.split("; ");
  const found: Reason[] = [];
  if (isBroken(site)) {
    const advice = cure.join("; ") || (site.state === "disconnected" ? linkAdvice : "");
    const stopped = reason("site-stopped", `${subject} is not replicated: ${problem}`, { subject, advice });
    // A site that is away stops each directory that it shares.
    const isAway = site.state === "disconnected" && site.peerClusterId !== "";
    found.push({ ...stopped, cause: isAway ? `site-stopped ${site.peerClusterId}` : "" });
  } else if (site.state === "paused") found.push(reason("site-paused", `the replication of ${subject} is paused`, { subject }));
  else if (lagSeconds > lagSecondsMax)
    found.push(reason("site-lag", `the sites of ${subject} are ${formatDuration(lagSeconds)} apart`, { subject, advice: lagAdvice(site) }));
  if (conflictCount > 0) {
    const text = `${subject} has ${conflictCount === 1 ? "1 conflict" : `${formatCount(conflictCount)} conflicts`} with the other site`;
    const advice = "compare the two versions of each, and keep one: cfs admin site conflicts resolve ID --keep mine, or --keep theirs";
    found.push(reason("site-conflicts", text, { subject, advice }));
  }
  if (certainSkewMs(site) > skewMsMax) {
    const text = `clock skew: the other site of ${subject} is ${formatDuration(Math.abs(skewMs) / 1000)} ${skewMs > 0 ? "ahead" : "behind"}`;
    const advice = "an older write can win a conflict, so run NTP on both sites; cfs doctor checks only the site where it runs";
    found.push(reason("site-skew", text, { subject, advice }));
  }
  return found;
}

export function siteInfo(pair: Pair, { work: _, ...report }: Report): SiteInfo {
  const { path, role, peerClusterId, users, groups } = pair;
  const address = pair.conduit || pair.listen || pair.addresses.join();
  const texts = { peerPath: shownText(pair.peerPath), problem: shownText(report.problem) };
  const facts = { id: shownId(pair), path, role, peerClusterId, address, users, groups, ...report, ...texts };
  return {
    ...facts,
    keySinceMs: pair.keySinceMs ?? 0,
    isChangingKeys: isChangingKeys(pair),
    warnings: siteReasons(facts)
      .filter(({ level }) => level !== "note")
      .map(lineOf),
  };
}

export function conflictInfo(pair: Pair, { id, kind, path, winner, timeMs, keptPath, sizeBytes }: SiteConflict): SiteConflictInfo {
  return {
    id,
    kind,
    path: pair.path + shownName(path),
    winner,
    timeMs: Math.floor(timeMs),
    keptPath: shownName(keptPath ?? ""),
    sizeBytes,
  };
}

export function addSiteMetrics(set: MetricSet, sites: () => readonly SiteInfo[]): void {
  const add = (kind: "gauge" | "counter", name: string, help: string, read: (site: SiteInfo) => number): void =>
    set[kind](name, help, () => sites().map((site) => [{ path: site.path }, read(site)]));
  add("gauge", "cfs_site_stopped", "1 while a failure holds up the replication", (site) => Number(isBroken(site)));
  add("gauge", "cfs_site_lag_seconds", "For how long changes have waited, or the other site has been silent", (site) => site.lagSeconds);
  add("gauge", "cfs_site_lag_bytes", "File data that is known to wait", (site) => site.lagBytes);
  add("gauge", "cfs_site_conflicts", "Conflicts that nobody has resolved", (site) => site.conflictCount);
  add("gauge", "cfs_site_clock_skew_seconds", "The clocks of the sites differ by at least this", (site) => certainSkewMs(site) / 1000);
  add("counter", "cfs_site_sent_bytes_total", "Sent to the other site, after compression", (site) => site.sentBytes);
  add("counter", "cfs_site_received_bytes_total", "Received from the other site, before expansion", (site) => site.receivedBytes);
}
