/**
 * What the path of a raw device means now, and the name by which udev knows the same device after a
 * reboot. The kernel can give /dev/nvme1n1 to another disk, so no file of `cfs setup` relies on it.
 */
import { existsSync, globSync, realpathSync, statSync } from "node:fs";
import { basename } from "node:path";
import { CfsError } from "@cfs/core";

export interface DeviceNode {
  /** Without links. */
  readonly path: string;
  /** MAJOR:MINOR. */
  readonly number: string;
  readonly uid: number;
  /** Such as /dev/disk/by-id/wwn-0x5000c500; null if it has none. */
  readonly lastingName: string | null;
}

/** No character means anything in a rule of udev or in a unit. */
export const lastingNamePattern: RegExp = /^\/dev\/disk\/by-(?:partuuid|id)\/[\w#+.:=@-]{1,150}$/;

/**
 * The best first. A number of a partition can come to mean another one, the paths of a multipath
 * device share its WWN, and the namespaces of one SSD share its serial number.
 */
const kinds = [/by-partuuid\//, /\/(?:dm|md)-uuid-/, /\/nvme-(?:eui|uuid|nvme)\./, /\/wwn-/, /by-id\//];
/** LVM writes the first on the device, so it ends with a wipe. The others can be given anew. */
const passing = /\/(?:lvm-pv-uuid|dm-name|md-name)-/;

export function bestName(links: readonly string[]): string | null {
  const fit = links.filter((link) => lastingNamePattern.test(link) && !passing.test(link)).toSorted();
  return kinds.flatMap((kind) => fit.filter((link) => kind.test(link)))[0] ?? null;
}

/** Null if the path leads to no block device. */
export function nodeAt(typed: string): DeviceNode | null {
  const info = existsSync(typed) ? statSync(typed, { bigint: true }) : null;
  if (info?.isBlockDevice() !== true) return null;
  const { rdev } = info;
  // Source: makedev(3).
  const number = `${(rdev >> 8n) & 0xfffn}:${(rdev & 0xffn) | ((rdev >> 12n) & 0xffffff00n)}`;
  const path = realpathSync(typed);
  const links = globSync("/dev/disk/by-{partuuid,id}/*").filter((link) => existsSync(link) && realpathSync(link) === path);
  return { path, number, uid: Number(info.uid), lastingName: bestName(links) };
}

export function lastingPathOf(typed: string): string {
  return nodeAt(typed)?.lastingName ?? typed;
}

/** True also for a disk and one of its partitions. */
export function overlap(one: DeviceNode, other: DeviceNode): boolean {
  const [first = "", second = ""] = [one, other].map(({ number }) => `${realpathSync(`/sys/dev/block/${number}`)}/`);
  return first.startsWith(second) || second.startsWith(first);
}

/** For NVMe passthrough. It opens the whole namespace, so a partition gets none. */
export function genericNodeOf({ path }: Pick<DeviceNode, "path">): string | null {
  return /^nvme\d+n\d+$/.test(basename(path)) ? `/dev/ng${basename(path).slice("nvme".length)}` : null;
}

/** Containers have none. */
export function hasUdev(): boolean {
  return existsSync("/run/udev/control");
}

/** Without udev, whoever makes the nodes in /dev also decides on their owners. */
export function mustHaveLastingName({ path, lastingName }: DeviceNode): void {
  if (lastingName !== null || !hasUdev()) return;
  throw new CfsError("INVALID", `${path} has no name in /dev/disk/by-id, so cfs could get another disk after a reboot`, {
    details: { next: "make a GPT partition on it, and name that; or give the virtual disk a serial number" },
  });
}
