/** Mounts and unmounts a pool, as seen from a command. */
import { statfsSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type Address, hasEnded, listMounts, mountAt, type MountEntry, shellWord } from "@cfs/core";
import { fuseUnmount } from "@cfs/native";
import { checkApart, type Config } from "../config.ts";
import { realPath } from "../paths.ts";
import { refusal } from "../refusal.ts";
import { askRunning, type Listener, type MountAccess, type Started, startWorker } from "./client.ts";

/** The wait has a limit, because the number may belong to another PID namespace. */
const exitMs = 10_000;
const pollMs = 10;

export interface PoolMountOptions {
  /** Null for that of the configuration. */
  readonly mountpoint: string | null;
  readonly access: MountAccess;
  readonly isForced: boolean;
  readonly logPath: string | null;
  /** Where the pool serves its metrics. */
  readonly http?: Address | undefined;
  /** Default: that of the configuration. */
  readonly scrubPeriodMs?: number | undefined;
}

/** The source of each is its configuration file. */
export function listPoolMounts(): MountEntry[] {
  return listMounts().filter(({ type }) => type === "fuse.cfs-pool");
}

function isDead({ mountpoint }: MountEntry): boolean {
  try {
    statfsSync(mountpoint);
    return false;
  } catch (reason) {
    return ["ENOTCONN", "ECONNABORTED"].includes((reason as NodeJS.ErrnoException).code ?? "");
  }
}

/** A process that was killed leaves its mount behind. Returns whether there was one. */
async function removeDeadMounts(config: Config): Promise<boolean> {
  const dead = listPoolMounts().filter((mount) => mount.source === config.path && isDead(mount));
  for (const { mountpoint } of dead) await fuseUnmount(mountpoint, { lazy: true });
  return dead.length > 0;
}

export async function mountPool(config: Config, options: PoolMountOptions, listener: Listener): Promise<Started> {
  const given = options.mountpoint ?? config.mountpoint;
  if (given === null) throw refusal("INVALID", "no mount point is given", "name one: cfs pool mount DIR");
  await removeDeadMounts(config);
  const running = await askRunning(config, { command: "status" }, listener);
  if (running?.type === "status" && running.status.mountpoint !== null)
    throw refusal(
      "BUSY",
      `the pool is mounted at ${running.status.mountpoint} already (process ${running.status.pid})`,
      "see: cfs pool status",
    );
  const mountpoint = realPath(resolve(given));
  const { access, isForced, logPath, scrubPeriodMs } = options;
  const needed = [fileURLToPath(import.meta.url), process.execPath, ...(logPath === null ? [] : [realPath(logPath)])];
  checkApart({ ...config, content: [...config.content, ...needed] }, mountpoint);
  if (mountAt(mountpoint) !== null)
    throw refusal("BUSY", `something is mounted at ${mountpoint}`, "unmount it, or choose another directory");
  if (statSync(mountpoint, { throwIfNoEntry: false })?.isDirectory() !== true)
    throw refusal("NOT_FOUND", `there is no directory ${mountpoint}`, `make it first: mkdir -p ${shellWord(mountpoint)}`);
  return startWorker(
    config,
    { request: { command: "mount", mountpoint, access, http: options.http }, isForced, logPath, scrubPeriodMs },
    listener,
  );
}

/** Returns when the drives have everything and are free. */
export async function unmountPool(config: Config, listener: Listener): Promise<void> {
  if (await removeDeadMounts(config)) return;
  const answer = await askRunning(config, { command: "umount" }, listener);
  if (answer === null) throw refusal("INVALID", `the pool of ${config.path} is not mounted`, "see: cfs pool status");
  if (answer.type !== "done" || answer.endingPid === undefined) return;
  // The connection that has carried the answer keeps the drive of the control socket busy.
  for (let waitedMs = 0; waitedMs < exitMs && !hasEnded(answer.endingPid); waitedMs += pollMs) await delay(pollMs);
}
