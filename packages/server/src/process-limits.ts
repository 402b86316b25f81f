/**
 * What setrlimit(2) allows this process. Without descriptors, or with a limit for the size of
 * files, every drive would look as if it had failed. So a server does not start where the limits
 * are too low for its drives, and takes no more connections than leave enough descriptors for them.
 * Source: proc_pid_limits(5).
 */
import { readFileSync } from "node:fs";
import { CfsError } from "@cfs/core";
import { limits } from "@cfs/rpc";

/** Containers and journal files that are open at once, without spare descriptors. */
const filesOfDrive = 80;
/** The part of them that drive threads get. */
const threadFilesOfDrive = 15;
/** They have no more reads in flight (native/crates/drive/src/reads.rs). */
const filesOfThreadMax = 256;
/** Three copies of the state with 74 files each, rings, pipes, and connections over HTTP. */
const filesOfServer = 340;
const connectionsMin = 32;
/** Containers, journal files and the ballast are smaller. */
const fileBytesMin = 1 << 30;

/** The soft limit of this name; Infinity for none. */
function softLimit(text: string, name: string): number {
  return Number(new RegExp(`^${name}\\s+(\\d+)\\s`, "m").exec(text)?.[1] ?? Infinity);
}

/**
 * How many connections of each kind (TCP, local) a server with so many drives may take; `text` is
 * /proc/self/limits.
 */
export function connectionsWithin(text: string, driveCount: number): number {
  const fileBytes = softLimit(text, "Max file size");
  if (fileBytes < fileBytesMin) {
    throw new CfsError("INVALID", `this process may only write files of up to ${fileBytes} bytes, and a server needs larger ones`, {
      details: { next: "remove the limit: ulimit -f unlimited (in a systemd unit: LimitFSIZE=infinity)" },
    });
  }
  const openFiles = softLimit(text, "Max open files");
  const needed = filesOfServer + filesOfDrive * driveCount + 2 * connectionsMin;
  if (openFiles < needed) {
    const drives = driveCount === 1 ? "one drive" : `${driveCount} drives`;
    throw new CfsError("INVALID", `this process may open ${openFiles} files, and a server with ${drives} needs ${needed}`, {
      details: { next: "raise the limit: ulimit -n 4096 (in a systemd unit: LimitNOFILE=4096)" },
    });
  }
  return Math.min(limits.connectionsMax, connectionsMin + Math.floor((openFiles - needed) / 2));
}

export function connectionsOfThisProcess(driveCount: number): number {
  return connectionsWithin(readFileSync("/proc/self/limits", "latin1"), driveCount);
}

/**
 * Descriptors for more open containers: half of those that are left when all connections are taken.
 * The other half is for drives that are added later.
 */
export function spareFilesWithin(text: string, driveCount: number): number {
  const leftFiles = softLimit(text, "Max open files") - filesOfServer - filesOfDrive * driveCount - 2 * limits.connectionsMax;
  return Math.max(0, Math.floor(leftFiles / 2));
}

/** Each read of a drive thread has a descriptor. The threads get up to half of the spare ones. */
export function shareFiles(spareFiles: number, driveCount: number, threadCount: number): { threadFiles: number; spareFiles: number } {
  const takenFiles = Math.min(Math.floor(spareFiles / 2), filesOfThreadMax * threadCount);
  return { threadFiles: threadFilesOfDrive * driveCount + takenFiles, spareFiles: spareFiles - takenFiles };
}

export function spareFilesOfThisProcess(driveCount: number): number {
  return spareFilesWithin(readFileSync("/proc/self/limits", "latin1"), driveCount);
}
