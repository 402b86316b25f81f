/**
 * Drives that would fail together. "May fail now" counts drives, so a note must say where one disk
 * has several. Pure.
 */
import type { Reason } from "@cfs/api";
import { diskSuffix, replaceCommand } from "@cfs/api/disk-texts";
import { shownText } from "@cfs/core";
import type { ClusterFacts } from "./cluster-health.ts";
import { reason } from "./reasons.ts";
import type { NamedDrive } from "./reasons.ts";

export interface PlacedDrive extends NamedDrive {
  readonly state: string;
  /** The device number of the file system of its directory. It means nothing on other servers. */
  readonly fileSystem?: number | undefined;
  readonly host?: string | undefined;
}

const groupsMax = 20;
const namedMax = 4;

/** Machines can have the same name, so across servers only the id of a disk is proof. */
function placesOf({ node, host = "", fileSystem, disks = [] }: PlacedDrive): string[] {
  const present = disks.filter(({ goneMs }) => goneMs === 0);
  return [
    ...present.map(({ device, serial, kernelId }) => `${host && kernelId ? `${host} ${kernelId}` : `${node} ${serial}`} ${device}`),
    ...(fileSystem === undefined ? [] : [`${node} ${fileSystem}`]),
  ];
}

/** The largest first. A group that lies within another one is left out. */
function groupsOf(drives: readonly PlacedDrive[]): PlacedDrive[][] {
  // The directory of a lost drive lies on the disk of the system.
  const working = drives.filter(({ state }) => state === "DRIVE_ONLINE" || state === "DRIVE_SUSPECT");
  const uses = working.flatMap((drive) => placesOf(drive).map((place) => ({ drive, place })));
  const groups = [...Map.groupBy(uses, ({ place }) => place).values()].map((group) => [...new Set(group.map(({ drive }) => drive))]);
  const named = new Set<PlacedDrive>();
  return groups
    .filter(({ length }) => length > 1)
    .toSorted((one, other) => other.length - one.length)
    .filter((group) => {
      const isNew = group.some((drive) => !named.has(drive));
      for (const drive of group) named.add(drive);
      return isNew;
    });
}

export function sharedDiskReasons(drives: readonly PlacedDrive[], { protection, servers }: ClusterFacts): Reason[] {
  return groupsOf(drives)
    .slice(0, groupsMax)
    .map((group) => {
      const [first, last] = [group[0], group.at(-1)] as [PlacedDrive, PlacedDrive];
      const isOfOneServer = group.every(({ node }) => node === first.node);
      const isSurvived = group.length <= protection.drives || (isOfOneServer && servers.length > 1 && protection.nodes > 0);
      const whose = servers.length < 2 ? "" : isOfOneServer ? ` of server ${first.node}` : ` of host ${first.host}`;
      const paths = group.slice(0, namedMax).map(({ path }) => shownText(path));
      const more = group.length > namedMax ? ` and ${group.length - namedMax} more` : "";
      const cost = isSurvived ? "so they would fail together" : "so its failure can lose files";
      const isByDirectory =
        isOfOneServer && group.some(({ device }) => device) && group.every(({ fileSystem }) => fileSystem === first.fileSystem);
      const [what, disk] = isByDirectory ? ["have their directories on one disk", ""] : ["share a disk", diskSuffix(first.disks)];
      const text = `${group.length} drives${whose} ${what}, ${cost}: ${paths.join(", ")}${more}${disk}`;
      const command = replaceCommand(last);
      return reason("disk-shared", text, { subject: first.driveId, command, advice: `move each to a disk of its own: ${command}` });
    });
}
