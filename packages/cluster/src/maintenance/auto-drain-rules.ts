/**
 * When the drive on a failing disk may be drained without a person. Pure.
 *
 * A drain cannot be undone, so these rules come on top of those for `cfs admin drive remove`.
 */
import type { Disk } from "@cfs/api";
import { isFailing, staleHealthMs } from "@cfs/api/disk-texts";
import { takesData } from "@cfs/drives";
import type { Member } from "@cfs/drives";

export interface DriveOnDisks extends Member {
  readonly disks: readonly Disk[];
}

export interface DrainFacts {
  readonly drives: readonly DriveOnDisks[];
  /** With those that were drained, and are still in their machines. */
  readonly failingDiskCount: number;
  readonly isAnyMoving: boolean;
  /** None is down, in maintenance or being drained. */
  readonly areServersWell: boolean;
  readonly isDataWhole: boolean;
  readonly nowMs: number;
}

/** The verdict warns of low space at 85 %. */
const fullPercentMax = 80;

/** More than that looks like a fault of a firmware, or like a whole batch at its end. */
const failingDisksMax = (driveCount: number): number => Math.max(2, Math.floor(driveCount / 50));

/** Null if nothing speaks against it. The obstacles that last come first. */
export function whyNoAutoDrain(drive: DriveOnDisks, facts: DrainFacts): string | null {
  const { drives, failingDiskCount, nowMs } = facts;
  if (drive.disks.length > 1) return "the drive lies on several disks";
  if (failingDiskCount > failingDisksMax(drives.length)) return `${failingDiskCount} disks announce their failure, which is too many`;
  if (!facts.areServersWell) return "a server is down, in maintenance or being drained";
  if (facts.isAnyMoving) return "another drive is being emptied";
  if (!drives.every(takesData)) return "a drive is out of service";
  const alike = drives.filter(({ driveClass }) => driveClass === drive.driveClass);
  const { sound = [], failing = [] } = Object.groupBy(alike, ({ disks }) => (disks.some(isFailing) ? "failing" : "sound"));
  if (!sound.some(({ node, state }) => node === drive.node && state === "DRIVE_ONLINE"))
    return "its server has no other healthy drive of its class";
  const sum = (some: readonly Member[], name: `${"used" | "fragment" | "capacity" | "reserved"}Bytes`): number =>
    some.reduce((bytes, one) => bytes + one[name], 0);
  const hasSpace = (isMeant: (one: Member) => boolean): boolean => {
    const [staying, going] = [sound.filter(isMeant), failing.filter(isMeant)];
    const usableBytes = sum(staying, "capacityBytes") - sum(staying, "reservedBytes");
    return 100 * (sum(staying, "usedBytes") + sum(going, "fragmentBytes")) <= fullPercentMax * usableBytes;
  };
  // A fragment may have to stay on its server, because each other one has its share of the segment.
  if (!hasSpace(() => true) || !hasSpace(({ node }) => node === drive.node))
    return `the other drives would be more than ${fullPercentMax} % full`;
  if (Math.abs(nowMs - (drive.disks[0]?.health?.measuredMs ?? 0)) > staleHealthMs) return "the disk was not read within the last hour";
  return facts.isDataWhole ? null : "some data may lack redundancy";
}
