/**
 * The files in /dev/shm by which two endpoints of the provider shm find each other.
 *
 * The provider trusts such a file: it names the process whose memory a read copies. So a peer never
 * chooses the name, and the file must belong to this user. A file is removed as soon as the peer
 * has mapped it, so a killed process leaves nothing behind.
 */
import { lstatSync, readdirSync, readFileSync, readlinkSync, rmSync, statfsSync, statSync } from "node:fs";
import { CfsError } from "@cfs/core";

const directory = "/dev/shm";
export const shmPrefix = "cfs-fabric-";
const leftOverSeconds = 60;
/** The provider does not allocate its file. A full /dev/shm would end the process with SIGBUS. */
const freeBytesMin = 32 << 20;

/** Two processes can use shm if this text is the same for both. */
export function shmScope(): string {
  const boot = readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim();
  return [boot, readlinkSync("/proc/self/ns/pid"), statSync(directory).dev, process.geteuid?.()].join();
}

export function checkSharedSpace(): void {
  const { bavail, bsize } = statfsSync(directory);
  if (bavail * bsize < freeBytesMin) throw new CfsError("NO_SPACE", `${directory} has less than 32 MiB of free space`);
}

/** Returns when the file was changed, in seconds. Null: this user has no such file. */
function ownFileTime(name: string): number | null {
  const file = lstatSync(`${directory}/${name}`, { throwIfNoEntry: false });
  return file?.isFile() === true && file.uid === process.geteuid?.() && file.nlink === 1 ? file.ctimeMs / 1000 : null;
}

export function shmAddress(name: string): Buffer {
  if (ownFileTime(name) === null) throw new CfsError("ACCESS_DENIED", `the peer has no file of this user in ${directory}`);
  return Buffer.from(`fi_ns://${name}\0`);
}

export function removeShmFile(name: string): void {
  if (ownFileTime(name) !== null) rmSync(`${directory}/${name}`, { force: true });
}

/** A file stays if both processes are killed while they open a lane. */
export function removeLeftOvers(nowSec: number): void {
  for (const name of readdirSync(directory)) {
    if (name.startsWith(shmPrefix) && (ownFileTime(name) ?? nowSec) < nowSec - leftOverSeconds) removeShmFile(name);
  }
}
