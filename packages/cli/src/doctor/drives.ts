/** Whether directories can be drives, and whether their file systems are good ones for that. */
import { readFileSync, realpathSync, statfsSync, statSync } from "node:fs";
import { CfsError, formatBytes, listMounts, type MountEntry } from "@cfs/core";
import { serviceHome } from "@cfs/trust";
import { type Finding, fine, refusal, warning } from "./finding.ts";

export interface DriveFacts {
  readonly path: string;
  readonly isEmpty: boolean;
  /** The file system that it is on. */
  readonly mount: Pick<MountEntry, "mountpoint" | "type">;
  readonly device: number;
  readonly freeBytes: number;
  readonly sizeBytes: number;
  /** The size of its raw device, if it has one; 0 for one that it is to get. */
  readonly deviceBytes?: number | undefined;
}

const testedTypes: ReadonlySet<string> = new Set(["ext4", "xfs"]);
const memoryTypes: ReadonlySet<string> = new Set(["tmpfs", "ramfs"]);
const fullShare = 0.95;
/**
 * Beside a raw device: 2 GiB of writes can wait in the journal, and the state grows with the data.
 */
const [folderBytesMin, folderShareMin] = [8 * 2 ** 30, 0.01];

/** `earlier`: the drives that were named before this one. */
export function judgeDrive(drive: DriveFacts, earlier: readonly DriveFacts[]): Finding[] {
  const { path, mount, freeBytes, sizeBytes } = drive;
  const found: Finding[] = [];
  const [onType, ownDisk] = [`${path} is on ${mount.type}`, "give each drive a disk of its own, with ext4 or XFS"];
  if (memoryTypes.has(mount.type)) found.push(warning("drive.type", onType, "a restart of this machine erases the drive", ownDisk));
  else if (!testedTypes.has(mount.type))
    found.push(warning("drive.type", onType, "cfs is not tested there, and relies on its fsync and its free space", ownDisk));
  const twin = earlier.find(({ device }) => device === drive.device);
  if (twin !== undefined)
    found.push(warning("drive.shared", `${path} is on the file system of ${twin.path}`, "one failure takes both drives", ownDisk));
  if (mount.mountpoint === "/") {
    const cost = "cfs and the system can fill it for each other";
    found.push(warning("drive.root", `${path} is on the root file system`, cost, "if a disk belongs there, mount it first"));
  }
  if (freeBytes < sizeBytes * (1 - fullShare))
    found.push(warning("drive.space", `${path} has only ${formatBytes(freeBytes)} free`, "it takes no more data", "free some space there"));
  const wantedBytes = drive.deviceBytes === undefined ? 0 : Math.max(folderBytesMin, drive.deviceBytes * folderShareMin);
  if (sizeBytes < wantedBytes) {
    const [cost, next] = ["the drive can count as full while its device has space", `give it ${formatBytes(wantedBytes)}`];
    found.push(warning("drive.folder", `${path} has only ${formatBytes(sizeBytes)} for journal and state`, cost, next));
  }
  if (found.length > 0) return found;
  return [fine("drive", `${path} is ${drive.isEmpty ? "empty" : "a drive"}, on ${mount.type}, with ${formatBytes(freeBytes)} free`)];
}

async function factsOf(path: string, getsDevice: boolean): Promise<DriveFacts> {
  const identity = await (await import("@cfs/server")).checkDrive(path);
  const isEmpty = identity === null;
  const real = `${realpathSync(path)}/`;
  const above = listMounts().filter(({ mountpoint }) => mountpoint === "/" || real.startsWith(`${mountpoint}/`));
  const mount = above.toSorted((one, other) => one.mountpoint.length - other.mountpoint.length).at(-1);
  const { bsize, bavail, blocks } = statfsSync(path);
  const sizes = {
    freeBytes: bsize * bavail,
    sizeBytes: bsize * blocks,
    deviceBytes: isEmpty && getsDevice ? 0 : identity?.device?.sizeBytes,
  };
  return { path, isEmpty, mount: mount ?? { mountpoint: "/", type: "an unknown file system" }, device: statSync(path).dev, ...sizes };
}

/** `withDevices`: those that are to get a raw device. */
export async function driveFindings(paths: readonly string[], withDevices: readonly string[] = []): Promise<Finding[]> {
  const [found, earlier]: [Finding[], DriveFacts[]] = [[], []];
  for (const path of paths) {
    try {
      const facts = await factsOf(path, withDevices.includes(path));
      found.push(...judgeDrive(facts, earlier));
      earlier.push(facts);
    } catch (reason) {
      const isHidden = reason instanceof CfsError && reason.code === "ACCESS_DENIED" && process.geteuid?.() !== 0;
      if (isHidden) found.push(warning("drive", reason.text, "the drive is not checked", "check as root, or as the user of the server"));
      else found.push(refusal("drive", reason, "a server does not start with it", "repair it, or name another directory"));
    }
  }
  return found;
}

/**
 * True if no process has the lock of one of these drives, so their server does not run. To take the
 * lock for a moment could stop a server that starts just then.
 */
export function areUnused(paths: readonly string[]): boolean {
  try {
    const locks = readFileSync("/proc/locks", "latin1");
    // Only the inode is compared, because btrfs reports another device there.
    return paths.every((path) => !locks.includes(`:${statSync(`${path}/lock`, { bigint: true }).ino} `));
  } catch {
    // A drive is missing, or hidden from this user.
    return false;
  }
}

/** For directories without a file system of cfs: disks that are not mounted look like new ones. */
export async function vanishedFindings(paths: readonly string[]): Promise<Finding[]> {
  try {
    (await import("@cfs/server")).mustNotBeOfCluster(serviceHome, paths);
    return [];
  } catch (reason) {
    return [refusal("drive", reason, "the server of this machine does not start", "mount the drives")];
  }
}
