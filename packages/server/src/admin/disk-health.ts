/** The reasons of the verdict that come from what disks say about themselves. Pure. */
import type { Disk, Drive, NodeDisks, Reason } from "@cfs/api";
import {
  collectorAdvice,
  diskSuffix,
  isFailing,
  replaceCommand,
  retiredDisks,
  unwatchedText,
  warningText,
  wearText,
} from "@cfs/api/disk-texts";
import type { AutoDrain, ClusterDrives, NodeReports } from "@cfs/cluster";
import { driveName } from "@cfs/drives";
import type { Member } from "@cfs/drives";
import { reason } from "./reasons.ts";
import type { NamedDrive } from "./reasons.ts";

export interface DiskFacts extends NamedDrive, Pick<Drive, "state"> {
  readonly whyNotDrained?: string;
}

export interface DiskParts {
  readonly drives: Pick<ClusterDrives, "members">;
  readonly reports: Pick<NodeReports, "disks">;
  readonly autoDrain: Pick<AutoDrain, "whyNotDrained">;
}

/** Of each kind of note. Disks of one age wear out together. */
const namedMax = 20;
const namedServersMax = 5;

export function drivesWithDisks({ drives, reports, autoDrain }: DiskParts): { drives: (Member & DiskFacts)[]; leftDrives: NamedDrive[] } {
  const { members } = drives;
  const ids = new Set(members.map(({ driveId }) => driveId));
  return {
    drives: members.map((one) => ({ ...one, disks: reports.disks.disksOf(one), whyNotDrained: autoDrain.whyNotDrained(one.driveId) })),
    leftDrives: reports.disks.all.flatMap(({ node, drives: known }) =>
      known.flatMap((one) => (ids.has(one.driveId) ? [] : { ...one, node })),
    ),
  };
}

const locate = ({ driveId }: NamedDrive): string => `cfs admin drive locate ${driveId.slice(0, 8)}`;

function cureOf(drive: DiskFacts): { readonly advice: string; readonly command: string } {
  const { state, disks = [], whyNotDrained = "" } = drive;
  if (state === "DRIVE_DRAINING") return { advice: `pull the disk when the drive is empty: ${locate(drive)}`, command: locate(drive) };
  if (disks.length > 1) return { advice: `replace that disk in its array or volume group: ${locate(drive)}`, command: locate(drive) };
  const command = replaceCommand(drive);
  return { advice: `${whyNotDrained && `the automatic drain waits, because ${whyNotDrained}; `}replace it: ${command}`, command };
}

/** A failing disk stays a reason while its drive is lost or away, because nothing has cured it. */
export function diskReasons(drives: readonly DiskFacts[], leftDrives: readonly NamedDrive[] = []): Reason[] {
  const [failing, hot, worn, retired]: [Reason[], Reason[], Reason[], Reason[]] = [[], [], [], []];
  const said = (drive: NamedDrive, what: string, disks: readonly Disk[]): string =>
    `${drive.disks?.length === 1 ? "the" : "a"} disk of ${driveName(drive, drives)} ${what}${diskSuffix(disks)}`;
  for (const drive of drives) {
    const { driveId: subject, disks = [], state } = drive;
    const present = state === "DRIVE_FAILED" || state === "DRIVE_MISSING" ? [] : disks.filter(({ goneMs }) => goneMs === 0);
    const [bad, heated, old] = [disks.filter(isFailing), present.filter(({ health }) => health?.isHot), present.find(wearText)];
    const weak = present.find(warningText);
    if (bad.length > 0)
      failing.push(
        reason("drive-failing", said(drive, `announces its failure: ${bad[0]?.health?.failure}`, bad), { subject, ...cureOf(drive) }),
      );
    else if (weak !== undefined)
      failing.push(reason("drive-degrading", said(drive, warningText(weak), [weak]), { subject, ...cureOf(drive) }));
    else if (old !== undefined)
      worn.push(reason("drive-worn", said(drive, wearText(old), [old]), { subject, advice: "plan its replacement" }));
    if (heated.length > 0)
      hot.push(
        reason("drive-hot", said(drive, "warns of its temperature", heated), { subject, advice: "check the fans and the air flow" }),
      );
  }
  for (const drive of leftDrives) {
    const bad = retiredDisks(drive.disks ?? [], drives);
    if (bad.length === 0) continue;
    const text = `${driveName(drive, drives)} has left the cluster, and its failing disk is still in the machine${diskSuffix(bad)}`;
    retired.push(reason("drive-retired", text, { subject: drive.driveId, advice: `find it: ${locate(drive)}`, command: locate(drive) }));
  }
  return [...failing, ...hot, ...[retired, worn].flatMap((some) => some.slice(0, namedMax))];
}

/** One for the cluster, because an update or a change of the configuration stops all collectors. */
export function collectorReasons(records: readonly NodeDisks[], drives: readonly Pick<NamedDrive, "node">[]): Reason[] {
  const names = records
    .filter(({ node, collector }) => collector === "stopped" && drives.some((one) => one.node === node))
    .toSorted((one, other) => one.node - other.node)
    .map(({ node, host }) => `${node} (${host})`);
  if (names.length === 0) return [];
  const more = names.length > namedServersMax ? ` and ${names.length - namedServersMax} more` : "";
  const [who, where] = names.length === 1 ? ["server", "that host"] : ["servers", "those hosts"];
  const text = unwatchedText(`${who} ${names.slice(0, namedServersMax).join(", ")}${more}`);
  return [reason("disks-unwatched", text, { advice: `on ${where}, ${collectorAdvice}` })];
}
