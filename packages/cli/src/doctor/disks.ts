/** Whether the servers of this machine learn the health of their disks. It runs no smartctl. */
import { existsSync } from "node:fs";
import type { Disk } from "@cfs/api";
import { collectorCommand, diskName, figureTexts, isFailing, staleHealthMs } from "@cfs/api/disk-texts";
import { formatDuration } from "@cfs/core";
import { disksOf, disksRoot, findSmartctl, hasSmart, mountOf, readReadings, withReading } from "@cfs/disks";
import { type Finding, fine, warning } from "./finding.ts";

export interface DiskFacts {
  readonly drives: readonly { readonly path: string; readonly fileSystem: string; readonly disks: readonly Disk[] }[];
  readonly hasSmartctl: boolean;
  /** Of the last run of the collector; null without one. */
  readonly ageMs: number | null;
  /** By `cfs disks ignore`. */
  readonly isOff?: boolean;
  /** The collector starts with the server. */
  readonly isServerRunning: boolean;
}

const blind = "all works, but cfs shows no temperature, wear or errors, and cannot warn before a disk fails";

function judgeCollector({ drives, hasSmartctl, ageMs, isOff, isServerRunning }: DiskFacts): Finding {
  const [check, disks] = ["disk.smart", drives.flatMap((drive) => drive.disks).filter(hasSmart)];
  if (disks.length === 0)
    return fine(check, `smartctl is ${hasSmartctl ? "" : "not installed, and "}not needed: no drive is on a known disk with SMART`);
  if (isOff === true) return fine(check, "the health check of the disks is switched off");
  const isFresh = ageMs !== null && ageMs <= staleHealthMs;
  // A container has only the file of its host.
  if (isFresh && (hasSmartctl || disks.some(({ whyUnread }) => whyUnread === "")))
    return fine(check, "smartctl reads the health of the disks");
  if (!hasSmartctl) return warning(check, "smartctl is not installed", blind, "install the package smartmontools");
  if (!isServerRunning) return fine(check, "smartctl is installed");
  const found = `the health of the disks was not read ${ageMs === null ? "since the boot" : `for ${formatDuration(ageMs / 1000)}`}`;
  return warning(check, found, blind, `see: ${collectorCommand}; or let cron run as root: cfs disks collect`);
}

export function judgeDisks(facts: DiskFacts): Finding[] {
  const collector = judgeCollector(facts);
  const uses = facts.drives.flatMap(({ disks, ...drive }) => disks.map((disk) => ({ ...drive, disk })));
  const ofDisks = uses.flatMap((use): Finding[] => {
    const { path, fileSystem, disk } = use;
    const first = uses.find((one) => one.disk.device === disk.device) ?? use;
    if (first.fileSystem !== fileSystem)
      return [
        warning(
          "disk.shared",
          `${path} and ${first.path} are both on ${disk.device}`,
          "one failure takes both drives",
          "give each drive a disk of its own",
        ),
      ];
    if (first !== use || !hasSmart(disk)) return [];
    const on = `${path} is on ${disk.device} (${diskName(disk)})`;
    if (isFailing(disk))
      return [warning("disk", `${on}, which announces its failure: ${disk.health?.failure}`, "it may die soon", "replace the disk")];
    if (disk.health?.isHot)
      return [warning("disk", `${on}, which warns of its temperature`, "it ages faster", "check the fans and the air flow")];
    if (disk.whyUnread !== "" && collector.level === "ok" && facts.isServerRunning && facts.isOff !== true)
      return [warning("disk", `${on}, whose health is not known: ${disk.whyUnread}`, blind, "try again as root: cfs disks collect")];
    return [fine("disk", [on, ...figureTexts(disk)].join(", "))];
  });
  return [collector, ...ofDisks];
}

export async function diskFindings(paths: readonly string[], isServerRunning: boolean): Promise<Finding[]> {
  const root = disksRoot();
  const file = await readReadings(root);
  const drives: DiskFacts["drives"][number][] = [];
  for (const path of paths.filter((one) => existsSync(one))) {
    const mount = await mountOf(path, root);
    drives.push({ path, fileSystem: mount?.device ?? "", disks: (await disksOf(mount, root)).map((one) => withReading(one, file)) });
  }
  if (drives.length === 0) return [];
  const ageMs = file && Date.now() - file.collectedMs;
  return judgeDisks({ drives, hasSmartctl: findSmartctl(root) !== null, ageMs, isOff: file?.isOff === true, isServerRunning });
}
