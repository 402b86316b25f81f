/** `cfs admin plan`: what some hardware would give, before anybody buys it. It asks no server. */
import { counted, formatBytes, formatCount, formatDuration, formatThroughput } from "@cfs/core";
import type { Redundancy } from "@cfs/core";
import type { ClusterPlan, DriveGroup, Rebuild } from "@cfs/server";
import type { Command } from "commander";
import { countBetween, flag, UsageError } from "../input/parse.ts";
import { parseDriveGroups, parseNetwork, parseRedundancy } from "../input/plan-values.ts";
import { parseRebuildRate } from "../input/server-values.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface PlanFlags {
  readonly hosts: number;
  readonly racks: number;
  readonly drives: readonly DriveGroup[];
  readonly redundancy: Redundancy;
  readonly files?: number;
  readonly rebuildRate?: number;
  readonly network?: number;
}

/** As many as a cluster can have. */
const hostsMax = 512;
const filesMax = 100e9;

function rebuildText({ outcome, durationMs, limit }: Rebuild): string {
  if (durationMs === null) return outcome === "lost" ? "none; the file system does not survive it" : "waits for a replacement";
  return `${formatDuration(durationMs / 1000)}${outcome === "re-encoded" ? " to re-encode all data" : ""}, limited by the ${limit}`;
}

function printNeeds({ needs }: ClusterPlan, ui: Ui): void {
  const timeOf = (durationMs: number): string => formatDuration(durationMs / 1000);
  const copies = `${counted(needs.copyCount, "drive")}${needs.lacksFlash ? ", which these hosts lack" : ""}`;
  ui.print(`extrapolated to ${formatBytes(needs.dataBytes)} in ${counted(needs.fileCount, "file")} (--files), for each host:`);
  ui.table(
    ["", ""],
    [
      ["memory", `${formatBytes(needs.memoryBytesMin)} at least; ${formatBytes(needs.memoryBytesForAll)} cache all metadata`],
      ["flash", `${formatBytes(needs.flashBytes)} for ${formatBytes(needs.stateBytes)} of metadata, on ${copies}`],
      ["rebuild", `${timeOf(needs.driveRebuildMs)} of processor time for the largest drive`],
      ["fsck", `${timeOf(needs.fsckMs)} of processor time`],
      ["scrub", `${timeOf(needs.scrubMs)} at its default pace`],
    ],
  );
}

function printAssumptions({ assumptions, needs: { measured } }: ClusterPlan, ui: Ui): void {
  const { usedShare, rebuildBytesPerSecond: rate, networkBytesPerSecond, hddBytesPerSecond, ssdBytesPerSecond } = assumptions;
  const rateText = rate >= parseRebuildRate("none") ? "no limit" : `${formatBytes(rate)}/s`;
  ui.print("assumptions:");
  ui.print("  large files that do not compress; 20T is 20 TiB, and drives are sold as 20TB");
  ui.print(`  rebuilds at best, with ${100 * usedShare} % of the space in use, one class after the other`);
  ui.print(`  each host: ${rateText} (--rebuild-rate), ${Number((networkBytesPerSecond / 125e6).toFixed(2))} Gbit/s (--network)`);
  ui.print(`  each hdd gives a rebuild ${formatThroughput(hddBytesPerSecond)}, and any other drive ${formatThroughput(ssdBytesPerSecond)}`);
  ui.print(
    `  one server on each host, with costs as measured on up to ${formatBytes(measured.dataBytes)} in ${counted(measured.fileCount, "file")}`,
  );
  ui.print("  files of up to 4 KiB add their data to the metadata");
}

function printPlan(plan: ClusterPlan, ui: Ui): void {
  const { hosts, racks, rawBytes, usableBytes, rebuildableBytes, classes } = plan;
  ui.table(
    ["", ""],
    [
      ["hardware", `${counted(hosts, "host")}${racks > 1 ? ` in ${racks} racks` : ""}, ${formatBytes(rawBytes)} raw`],
      ["usable", `${formatBytes(usableBytes)} (${Math.round((100 * usableBytes) / rawBytes)} %)`],
      ...(rebuildableBytes === null ? [] : [["", `${formatBytes(rebuildableBytes)} leave the space to rebuild a host`]]),
      ["may fail", `${plan.mayFail.text}; this counts journal, state, votes and new data (${plan.newCode})`],
    ],
  );
  if (plan.laterCode !== null)
    ui.print(`when the small drives are full, new data is stored as narrow as ${plan.laterCode}, which is as safe`);
  if (plan.conflict !== null) ui.print(plan.conflict);
  ui.print();
  ui.table(
    ["class", ...["drives", "raw", "usable"].map(right), "at rest", "its fragments survive"],
    classes.map(({ name, driveCount, rawBytes: classBytes, data }) => [
      name || "all",
      formatCount(driveCount),
      formatBytes(classBytes),
      ...(data === null ? ["-", "-", "-"] : [formatBytes(data.usableBytes), data.code, data.survives.text]),
    ]),
  );
  for (const { name, shortage } of classes) if (shortage !== null) ui.print(`${name} holds no file data by itself: ${shortage}`);
  ui.print();
  ui.table(
    ["loss of", "class", "rebuild"],
    (["drive", "host"] as const).flatMap((loss) =>
      classes.flatMap(({ name, data }) => (data === null ? [] : [[`a ${loss}`, name || "all", rebuildText(data[`${loss}Rebuild`])]])),
    ),
  );
  ui.print();
  printNeeds(plan, ui);
  ui.print();
  printAssumptions(plan, ui);
}

export function adminPlanCommand(ui: Ui): Command {
  return newCommand({
    name: "plan",
    description: "show space, safety, memory and times of hardware; it needs no cluster",
    examples: [
      ["cfs admin plan --hosts 12 --drives 2x4TB:ssd,10x20TB:hdd", "flash in front of disks"],
      ["cfs admin plan --hosts 24 --racks 12 --drives 8x8TB:ssd", "whole racks may fail"],
      ["cfs admin plan --drives 12x20TB --redundancy 8+3 --json", "one host, with a code of your choice"],
    ],
  })
    .requiredOption(
      "--drives <list>",
      "the drives of each host, as COUNTxSIZE:CLASS,...; the default class is hdd",
      (text, earlier: DriveGroup[] | undefined) => flag((list) => parseDriveGroups(list, earlier))(text),
    )
    .option("--hosts <count>", "the number of equal hosts", flag(countBetween(1, hostsMax)), 1)
    .option("--racks <count>", "spread the hosts over so many failure domains", flag(countBetween(1, hostsMax)), 1)
    .option("--redundancy <code>", "auto, a code such as 8+2, or copies:2", flag(parseRedundancy), "auto")
    .option("--files <count>", "such as 20M or 1G (default: one for each 2.5 MB)", flag(countBetween(1, filesMax)))
    .option("--rebuild-rate <rate>", "as for cfs server start", flag(parseRebuildRate))
    .option("--network <speed>", "of each host (default: 10Gbit)", flag(parseNetwork))
    .action(async ({ hosts, racks, drives, redundancy, files, rebuildRate, network }: PlanFlags) => {
      if (racks > hosts) throw new UsageError(`${counted(hosts, "host")} cannot fill ${racks} racks; --hosts counts those of all racks`);
      const { planCluster } = await import("@cfs/server");
      const rates = { rebuildBytesPerSecond: rebuildRate, networkBytesPerSecond: network };
      const plan = planCluster({ hosts, racks, drives, redundancy, fileCount: files, ...rates });
      ui.result(plan, () => printPlan(plan, ui));
    });
}
