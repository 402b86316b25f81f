/** Where the sockets of a mount lie: those for its status (control-socket.ts), and for calls. */
import { createHash } from "node:crypto";
import { existsSync, readdirSync, statSync } from "node:fs";
import { rm } from "node:fs/promises";
import type { Server } from "node:net";
import type { MountEntry } from "@cfs/core";

const ownUid = process.getuid?.() ?? 0;

export function runDirectory(): string {
  const base = ownUid === 0 ? "/run" : (process.env["XDG_RUNTIME_DIR"] ?? `/tmp/cfs-${ownUid}`);
  return `${base}/cfs`;
}

/** Where the mounts of a user may have their sockets. */
export function runDirectoriesOf(uid: number): string[] {
  if (uid === 0) return ["/run/cfs"];
  const usual = [`/run/user/${uid}/cfs`, `/tmp/cfs-${uid}/cfs`];
  return uid === ownUid ? [...new Set([runDirectory(), ...usual])] : usual;
}

/**
 * Who listens: the process that mounts until its worker serves, then the worker. So a mount is
 * never without one that answers for it. A supervisor only accepts, which shows that it lives.
 */
export type Phase = "starting" | "serving" | "supervised";

export function socketName(mountpoint: string, phase: Phase): string {
  const name = createHash("sha256").update(mountpoint).digest("hex").slice(0, 24);
  return name + { starting: ".start.sock", serving: ".sock", supervised: ".held.sock" }[phase];
}

export function supervisorSocket(mountpoint: string): string {
  return `${runDirectory()}/${socketName(mountpoint, "supervised")}`;
}

/**
 * Returns how to stop a server that has just begun to listen. A close removes whatever has its
 * path, and after a lazy unmount that can be the socket of the next mount.
 */
export function closerOf(server: Server, path: string): () => void {
  const inode = (): number | undefined => statSync(path, { throwIfNoEntry: false })?.ino;
  const own = inode();
  return () => void ((inode() ?? own) === own ? server.close() : server.unref());
}

/** All users may enter it, so it is not root's run directory. */
const rootCallDirectory = "/run/cfs-calls";

function callSocketName(mountpoint: string): string {
  return socketName(mountpoint, "serving").replace(/sock$/, "calls");
}

/** Where a mount may take the calls of users (calls/mount-call.ts). */
export function callSocketsOf(mount: Pick<MountEntry, "mountpoint" | "options">): string[] {
  const uid = ownerOf(mount);
  return (uid === 0 ? [rootCallDirectory] : runDirectoriesOf(uid)).map((directory) => `${directory}/${callSocketName(mount.mountpoint)}`);
}

/** Where this process takes them. It removes the sockets of mounts that were killed. */
export async function ownCallSocket(mountpoint: string): Promise<string> {
  const directory = ownUid === 0 ? rootCallDirectory : runDirectory();
  for (const name of existsSync(directory) ? readdirSync(directory) : []) {
    // A mount has its status socket first. That of a dead one is gone by now.
    const isDead = name.endsWith(".calls") && !existsSync(`${runDirectory()}/${name.replace(/calls$/, "sock")}`);
    if (isDead) await rm(`${directory}/${name}`, { force: true });
  }
  return `${directory}/${callSocketName(mountpoint)}`;
}

/** The user who mounted, as the kernel has it in the options of a FUSE mount. */
export function ownerOf({ options }: Pick<MountEntry, "options">): number {
  return Number(/(?:^|,)user_id=(\d+)/.exec(options)?.[1] ?? 0);
}
