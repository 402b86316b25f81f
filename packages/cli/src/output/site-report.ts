/** Shared directories and their conflicts, for people. */
import type { SiteConflictListReply, SiteInfo, SiteVerifyReply } from "@cfs/api";
import { formatBytes, formatCount, formatDuration, shownMoment } from "@cfs/core";
import type { Ui } from "./output.ts";

const roleTexts = { both: "in both directions", source: "one way, from here", copy: "one way, to here" } as const;

function factsOf(site: SiteInfo): [name: string, text: string][] {
  const { lagSeconds, lagBytes, currentBytesPerSec: rate, bytesPerSec: limit } = site;
  const address = site.address.replace(/^:/, "port ");
  if (site.state === "invited") return [["link", address]];
  const isMoving = site.state === "syncing" && lagBytes > 0 && rate > 4096;
  const pace = isMoving ? `; ${formatBytes(rate)}/s, about ${formatDuration(lagBytes / rate)} left` : "";
  return [
    ["other site", `${site.peerPath} of the cluster ${site.peerClusterId.slice(0, 8)}, ${roleTexts[site.role]}`],
    ["lag", `${formatDuration(lagSeconds)}, ${formatBytes(lagBytes)}${pace}`],
    ["conflicts", formatCount(site.conflictCount)],
    ["snapshot", site.snapshot || "none yet"],
    ["link", `${address}, round trip ${site.roundTripMs} ms${limit > 0 ? `, at most ${formatBytes(limit)}/s` : ""}`],
    [
      "key",
      `${site.keySinceMs === 0 ? "since the pairing" : `since ${shownMoment(site.keySinceMs)}`}${site.isChangingKeys ? "; a new one waits for the other site" : ""}`,
    ],
    ["traffic", `${formatBytes(site.sentBytes)} sent, ${formatBytes(site.receivedBytes)} received`],
  ];
}

export function printSites(sites: readonly SiteInfo[], ui: Ui): void {
  if (sites.length === 0) ui.print("no directory is shared with another site; to share one: cfs admin site token DIR");
  for (const site of sites) {
    const why = site.state === "paused" || site.state === "invited" ? ` (${site.problem})` : "";
    ui.print(`${ui.paint("bold", site.path)}: ${site.state}${why}`);
    for (const [name, text] of factsOf(site)) ui.print(`  ${name.padEnd(10)}  ${text}`);
    for (const warning of site.warnings) ui.print(`  ${ui.paint("yellow", "!")} ${warning}`);
  }
}

export function printConflicts({ conflicts, count }: SiteConflictListReply, ui: Ui): void {
  if (conflicts.length === 0) return ui.print("there are no conflicts");
  const columns = ["id", "time", "kind", "winner", "path", "the other version"];
  const rows = conflicts.map(({ id, timeMs, kind, winner, path, keptPath }) => [
    id,
    shownMoment(timeMs),
    kind,
    winner,
    path,
    keptPath || "-",
  ]);
  ui.table(columns, rows);
  if (count > conflicts.length) ui.print(`and ${formatCount(count - conflicts.length)} newer ones`);
  ui.note("to decide: cfs admin site conflicts resolve ID --keep mine|theirs");
}

export function printVerification({ entryCount, bytes, differences, differenceCount, wasInSync }: SiteVerifyReply, ui: Ui): void {
  for (const { what, path } of differences) ui.print(`${what.padEnd(10)}  ${path}`);
  const verdict = differenceCount === 0 ? "the sites are equal" : `the sites differ in ${formatCount(differenceCount)} of them`;
  ui.print(`compared ${formatCount(entryCount)} entries with ${formatBytes(bytes)}: ${verdict}`);
  if (differenceCount > 0 && !wasInSync) ui.note("changes were on their way; try again when `cfs admin site status` says synced");
}
