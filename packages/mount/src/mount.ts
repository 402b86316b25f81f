/**
 * `cfs mount` and `cfs umount`: checks, the kernel mount, and the worker process that serves it.
 *
 * This process opens /dev/fuse, mounts, and starts the supervisor with the descriptor. That passes
 * it and the channel of this process on to the first worker. It returns when the first stat works.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { closeSync, openSync, readFileSync, statSync } from "node:fs";
import { stat } from "node:fs/promises";
import { resolve as resolvePath } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { openChangesFile } from "@cfs/client";
import type { CacheOptions, GatewayCard } from "@cfs/client";
import { CfsError, formatServers, isInside, listMounts, mountAt, placeOf, shellWord, SteadyClock, systemClock } from "@cfs/core";
import type { Address, LogLevel, MountEntry } from "@cfs/core";
import { fuseMountForSyncs, fuseUnmount, supervisorPath } from "@cfs/native";
import type { FuseMountOptions, SyncedMount } from "@cfs/native";
import type { ServerAddress, TransportOptions } from "@cfs/rpc";
import type { TraceOptions } from "@cfs/traces";
import { holdMount, queryMount, serveControl, startingStatus } from "./control-socket.ts";
import { supervisorSocket } from "./socket-paths.ts";
import type { HeldMount, LastStatus } from "./control-socket.ts";
import { localDrivesOf } from "./server-drives.ts";
import type { MountFlag } from "./mount-flags.ts";
import { whoUses } from "./mount-users.ts";
import { workerCommand } from "./worker-command.ts";
import type { WorkerConfig, WorkerMessage } from "./worker.ts";

export const cacheModes = ["writethrough", "writeback", "none"] as const;
/**
 * writethrough: every write goes to cfs at once. writeback: the kernel gathers writes, and no other
 * mount can use the file system meanwhile. none: reads and writes bypass the page cache.
 */
export type CacheMode = (typeof cacheModes)[number];

export interface MountOptions extends TransportOptions, TraceOptions {
  /** Any server of the cluster; the mount finds the coordinator. */
  readonly server: ServerAddress;
  /** Of the user who mounts: has the certificates of this machine. */
  readonly home: string;
  /** The name of this machine in the session. Default: its host name. */
  readonly host?: string | undefined;
  /** Of the gateway that stands on this mount. */
  readonly gateway?: GatewayCard | undefined;
  readonly mountpoint: string;
  /** The directory that the mount shows, as a normal path from the root. Default: the root. */
  readonly subdir?: string | undefined;
  readonly readOnly: boolean;
  readonly allowOther: boolean;
  readonly allowDevices: boolean;
  readonly allowSetId: boolean;
  /** Further flags of mount(8), each at most once. */
  readonly flags: readonly MountFlag[];
  readonly cacheMode: CacheMode;
  /** The cache on a local disk. */
  readonly cache?: CacheOptions | undefined;
  /** The mount packs and encodes large writes to a cluster itself. */
  readonly hasDirectWrites: boolean;
  /** Changes and closes do not wait for the servers, even if the kernel reports no sync. */
  readonly hasWriteBehind?: boolean | undefined;
  /** So many data threads may start. Default: by the cores. */
  readonly dataThreads?: number | undefined;
  /** The mount outlives its worker. */
  readonly hasSupervisor: boolean;
  /** Show and store all files as this user's; null shows owners as they are. */
  readonly uid: number | null;
  readonly gid: number | null;
  /** Where the worker logs; null for nowhere, or for this terminal in the foreground. */
  readonly logFile: string | null;
  readonly logLevel: LogLevel;
  /** Where the worker serves its metrics. */
  readonly http: Address | null;
}

export interface Mounted {
  readonly mountpoint: string;
  readonly pid: number;
  /** Resolves with the worker's exit code. */
  readonly ended: Promise<number>;
}

/** Only ends a hang: an emulated or overloaded machine can need minutes to load the program. */
const startTimeoutMs = 300_000;
/**
 * Throws what is wrong with a mount point, before anything is done. Links are followed: the kernel
 * and `cfs status` know it by its own path.
 */
export async function checkMountpoint(path: string): Promise<string> {
  const { path: mountpoint, mount } = placeOf(resolvePath(path));
  // A dead mount answers stat with ENOTCONN, so the mount table is asked first.
  if (mount?.mountpoint === mountpoint) throw await mountedAlready(mount);
  let info: ReturnType<typeof statSync>;
  try {
    info = statSync(mountpoint);
  } catch (reason) {
    throw mountpointError(mountpoint, reason);
  }
  if (!info.isDirectory()) throw new CfsError("NOT_DIRECTORY", `${mountpoint} is not a directory`);
  return mountpoint;
}

async function mountedAlready(mount: MountEntry): Promise<CfsError> {
  const { mountpoint, source } = mount;
  if ((await queryMount(mount)).kind === "dead") {
    return new CfsError("BUSY", `${mountpoint} has a mount of ${source} whose process has ended`, {
      details: { next: `unmount it, then mount again: cfs umount --lazy ${shellWord(mountpoint)}` },
    });
  }
  return new CfsError("BUSY", `${mountpoint} is already mounted from ${source}`, {
    details: { next: `unmount it first: cfs umount ${shellWord(mountpoint)}` },
  });
}

function mountpointError(mountpoint: string, reason: unknown): CfsError {
  const code = (reason as NodeJS.ErrnoException).code ?? "EIO";
  const options = { cause: reason };
  switch (code) {
    case "ENOENT":
      return new CfsError("NOT_FOUND", `${mountpoint} does not exist`, {
        ...options,
        details: { next: `make it first: mkdir -p ${shellWord(mountpoint)}` },
      });
    case "ENOTDIR":
      return new CfsError("NOT_DIRECTORY", `a part of ${mountpoint} is not a directory`, options);
    case "EACCES":
      return new CfsError("ACCESS_DENIED", `${mountpoint} cannot be reached by this user`, options);
    case "ENOTCONN":
      return new CfsError("BUSY", `${mountpoint} has a FUSE mount whose process has ended`, {
        ...options,
        details: { next: `unmount it, then mount again: umount -l ${shellWord(mountpoint)}` },
      });
    default:
      return new CfsError("IO", `${mountpoint} cannot be examined (${code})`, {
        ...options,
        details: { next: "check the file system that it is on" },
      });
  }
}

function checkDevice(): void {
  try {
    closeSync(openSync("/dev/fuse", "r+"));
  } catch (reason) {
    const code = (reason as NodeJS.ErrnoException).code ?? "EIO";
    if (code === "ENOENT" || code === "ENODEV" || code === "ENXIO") {
      throw new CfsError(
        "NO_DEVICE",
        "/dev/fuse is missing; load the fuse kernel module: modprobe fuse (in a container: add the option --device /dev/fuse)",
        { cause: reason },
      );
    }
    throw new CfsError("ACCESS_DENIED", `/dev/fuse cannot be opened (${code}); run as root or make it accessible to this user`, {
      cause: reason,
    });
  }
}

/** A mount that hides the program which serves it would wait for itself. */
function checkProgram(mountpoint: string): void {
  const program = [fileURLToPath(import.meta.url), process.execPath].find((path) => isInside(placeOf(path).path, mountpoint));
  if (program === undefined) return;
  throw new CfsError(
    "INVALID",
    `${mountpoint} contains the cfs program itself (${program}), which a mount there would hide; choose another directory`,
  );
}

/** A mount would wait for itself if its cache led into it. */
export function checkCachePlace(directory: string, mountpoint: string): void {
  const { path } = placeOf(directory);
  const details = { next: "give the cache a directory of its own on a local disk" };
  if (isInside(path, mountpoint))
    throw new CfsError("INVALID", `the cache ${directory} is inside the mount point ${mountpoint}`, { details });
  if (isInside(mountpoint, path))
    throw new CfsError("INVALID", `the mount point ${mountpoint} is inside the cache ${directory}`, { details });
}

/**
 * Says within a few seconds whether the server is there, before the kernel knows of a mount; a
 * mount that hides its server's drives is refused.
 */
async function checkServer({ server, home }: MountOptions, mountpoint: string): Promise<void> {
  const hidden = (await localDrivesOf(server, home)).find((path) => isInside(path, mountpoint));
  if (hidden === undefined) return;
  throw new CfsError(
    "INVALID",
    `${mountpoint} contains the drive ${hidden} of this server, which a mount there would hide; choose another directory`,
  );
}

/** Returns the mount point without links. */
export async function checkMount(options: MountOptions): Promise<string> {
  const mountpoint = await checkMountpoint(options.mountpoint);
  checkDevice();
  checkProgram(mountpoint);
  if (options.cache) checkCachePlace(options.cache.directory, mountpoint);
  await checkServer(options, mountpoint);
  return mountpoint;
}

export async function mountCfs(options: MountOptions, isForeground: boolean, signal: AbortSignal): Promise<Mounted> {
  const mountpoint = await checkMount(options);
  const log = options.logFile === null ? null : openLog(options.logFile, mountpoint);
  try {
    return await mountAndServe({ ...options, mountpoint }, log, isForeground, signal);
  } finally {
    if (log !== null) closeSync(log);
  }
}

/** Opened before the kernel knows of the mount: a file behind it could not be. */
function openLog(path: string, mountpoint: string): number {
  if (isInside(placeOf(path).path, mountpoint))
    throw new CfsError("INVALID", `the log file ${path} is inside the mount; choose another place`);
  try {
    return openSync(path, "a", 0o600);
  } catch (cause) {
    const { errno = -5, code = "EIO" } = cause as NodeJS.ErrnoException;
    throw CfsError.fromErrno(-errno, `the log file ${path} cannot be opened (${code})`, {
      cause,
      details: { next: "name a file that this user may write: --log FILE" },
    });
  }
}

async function mountAndServe(options: MountOptions, log: number | null, isForeground: boolean, signal: AbortSignal): Promise<Mounted> {
  const { mountpoint, cacheMode, readOnly, flags } = options;
  const starting = { mountpoint, server: formatServers(options.server), cacheMode, readOnly, flags };
  const control = await serveControl(mountpoint, "starting", () => startingStatus(starting));
  try {
    return await mountThenServe(options, log, isForeground, signal);
  } finally {
    control.close();
  }
}

/** The source is also the path of a device node, whose first name has 255 bytes at most. */
function shownServers(server: ServerAddress): string {
  const all = formatServers(server);
  const end = all.length < 255 ? -1 : all.lastIndexOf(",", 254);
  return end < 0 ? all : all.slice(0, end);
}

export function kernelOptions(options: MountOptions): FuseMountOptions {
  return {
    source: shownServers(options.server) + ((options.subdir ?? "/") === "/" ? "" : `:${options.subdir}`),
    mountpoint: options.mountpoint,
    readOnly: options.readOnly,
    allowOther: options.allowOther,
    noDev: !options.allowDevices,
    noSuid: !options.allowSetId,
    flags: options.flags,
  };
}

async function mountThenServe(options: MountOptions, log: number | null, isForeground: boolean, signal: AbortSignal): Promise<Mounted> {
  const { mountpoint } = options;
  const mounted = await fuseMountForSyncs(kernelOptions(options));
  try {
    return await startWorker(options, mounted, log ?? (isForeground ? "inherit" : "ignore"), isForeground, signal);
  } catch (reason) {
    await fuseUnmount(mountpoint, { lazy: true }).catch(() => undefined);
    throw reason;
  } finally {
    closeSync(mounted.fd);
  }
}

async function startWorker(
  options: MountOptions,
  { fd, whyNoSyncs, namespaceFd }: SyncedMount,
  log: number | "inherit" | "ignore",
  isForeground: boolean,
  signal: AbortSignal,
): Promise<Mounted> {
  // The hand-over is a sparse file, which is larger than any limit.
  const hasSupervisor = options.hasSupervisor && /^Max file size +unlimited/m.test(readFileSync("/proc/self/limits", "utf8"));
  using changes = hasSupervisor && !options.readOnly ? openChangesFile() : null;
  const [program = "", ...words] = [...(hasSupervisor ? [supervisorPath, supervisorSocket(options.mountpoint)] : []), ...workerCommand()];
  const worker = spawn(program, words, {
    // The supervisor has a use for the descriptors 6 and 7.
    stdio: ["ignore", log, log, fd, "ipc", changes?.fd ?? "ignore", "ignore", "ignore", namespaceFd ?? "ignore"],
    detached: !isForeground,
    cwd: "/",
  });
  const ended = new Promise<number>((resolve) => worker.once("exit", (code, signal) => resolve(signal ? 128 : (code ?? 1))));
  try {
    await whenServing(worker, options, { changesPath: changes?.path ?? null, whyNoSyncs }, signal);
  } catch (reason) {
    worker.kill("SIGKILL");
    throw reason;
  }
  worker.disconnect();
  if (!isForeground) worker.unref();
  return { mountpoint: options.mountpoint, pid: worker.pid ?? 0, ended };
}

export async function whenServing(
  worker: ChildProcess,
  options: MountOptions,
  found: Pick<WorkerConfig, "changesPath" | "whyNoSyncs">,
  signal: AbortSignal,
): Promise<void> {
  const { allowOther: _other, allowDevices: _devices, allowSetId: _setId, hasSupervisor: _supervisor, logFile: _log, ...own } = options;
  const config: WorkerConfig = { ...own, ...found, serverUids: [] };
  using clock = new SteadyClock(systemClock());
  const failed = Promise.withResolvers<never>();
  const ready = Promise.withResolvers<void>();
  const next = "check the load and the free memory of this machine, then try again; --log FILE shows how far it comes";
  const cancelTimer = clock.after(startTimeoutMs, () =>
    failed.reject(new CfsError("TIMED_OUT", `the mount process did not start within ${startTimeoutMs / 1000} s`, { details: { next } })),
  );
  const onAbort = (): void => failed.reject(new CfsError("INTERRUPTED", "the mount was cancelled before it answered"));
  signal.addEventListener("abort", onAbort, { once: true });
  if (signal.aborted) onAbort();
  worker.on("message", (message: WorkerMessage) => {
    cancelTimer();
    if (message.type === "ready") ready.resolve();
    else failed.reject(new CfsError(message.code, message.message, { details: message.details }));
  });
  worker.once("error", (reason) => failed.reject(new CfsError("IO", "the mount process could not be started", { cause: reason })));
  worker.once("exit", (code, signal) =>
    failed.reject(new CfsError("IO", `the mount process ended at once (${signal ?? `exit code ${code}`}); see its log`)),
  );
  worker.send(config);
  // This process has the FUSE device open as well. So if the worker ends now, stat(2) waits until
  // the caller closes the device.
  const answered = ready.promise.then(() => stat(options.mountpoint));
  try {
    await Promise.race([answered, failed.promise]);
  } finally {
    cancelTimer();
    signal.removeEventListener("abort", onAbort);
  }
}

export interface UnmountOptions {
  /** Take it out of the tree now, even when it is in use. */
  readonly lazy: boolean;
  /** How long to wait for a server that is away, and how long for the worker to end. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /** Says what is waited for. */
  readonly onWaiting: (remark: string) => void;
}

const waitingPollMs = 200;
const silentWaitMs = 5_000;

export interface Unmounted {
  /** Null if the mount has not ended yet, or has said nothing. */
  readonly last: LastStatus | null;
  /** A change has failed during the unmount, so no program can have heard of that. */
  readonly hasFailed: boolean;
}

/** Unmounts and waits until the worker has brought everything to the server and ended. */
export async function unmountCfs(path: string, options: UnmountOptions): Promise<Unmounted> {
  const mount = mountNamed(resolvePath(path), "unmount that: cfs umount");
  const held = await holdMount(mount);
  try {
    if (!options.lazy) await untilServerIsBack(mount, options);
    using clock = new SteadyClock(systemClock());
    // A mount needs some seconds to notice that its network is gone. umount(2) may wait too.
    if (!options.lazy && held.answer.kind === "answers" && held.answer.status.undurableCommands > 0) {
      const remark = `${mount.mountpoint} is unmounted, and ${held.answer.status.server} lacks its last changes; waiting for it`;
      clock.after(silentWaitMs, () => options.onWaiting(remark));
    }
    await unmountKernel(mount.mountpoint, options.lazy);
    const last = options.lazy ? null : await untilWorkerEnded(held, options);
    const countBefore = held.answer.kind === "answers" ? held.answer.status.conflictCount : 0;
    return { last, hasFailed: last !== null && last.failure !== "" && last.conflictCount !== countBefore };
  } finally {
    held.release();
  }
}

async function unmountKernel(mountpoint: string, lazy: boolean): Promise<void> {
  try {
    await fuseUnmount(mountpoint, { lazy });
  } catch (reason) {
    if (CfsError.from(reason).code !== "BUSY") throw reason;
    throw new CfsError("BUSY", `${mountpoint} cannot be unmounted: ${whoUses(mountpoint, listMounts())}`, {
      cause: reason,
      details: {
        next: `end these programs, then try again; or unmount it although it is in use: cfs umount --lazy ${shellWord(mountpoint)}`,
      },
    });
  }
}

/**
 * The kernel brings what was written to the mount before it lets go, and cannot be told to stop: so
 * a server that is away is waited for here.
 */
async function untilServerIsBack(mount: MountEntry, { timeoutMs, signal, onWaiting }: UnmountOptions): Promise<void> {
  using clock = new SteadyClock(systemClock());
  for (let isTold = false; ; isTold = true) {
    const answer = await queryMount(mount);
    if (answer.kind !== "answers" || answer.status.state !== "waiting") return;
    const { server, waitingSeconds, undurableCommands } = answer.status;
    const where = `the server ${server} of ${mount.mountpoint} has been away for ${Math.round(waitingSeconds)} s`;
    if (clock.monotonicMs() > timeoutMs) {
      throw new CfsError("TIMED_OUT", `${where}, and ${undurableCommands} changes wait for it`, {
        details: {
          next: `start the server or repair the network, then try again; or unmount now, and leave them to the process of the mount: cfs umount --lazy ${shellWord(mount.mountpoint)}`,
        },
      });
    }
    if (!isTold) onWaiting(`${where}; waiting for it (Ctrl-C stops waiting, and the mount stays)`);
    await delay(waitingPollMs, undefined, { signal });
  }
}

/** `advice`: for a path inside a mount. The mount point is appended. */
export function mountNamed(wanted: string, advice: string): MountEntry {
  const { path, mount } = placeOf(wanted);
  if (mount?.mountpoint === path) return mount;
  if (mount !== null) {
    const next = `${advice} ${shellWord(mount.mountpoint)}`;
    throw new CfsError("INVALID", `${path} is inside the mount at ${mount.mountpoint}`, { details: { next } });
  }
  const other = mountAt(path);
  if (other !== null) throw new CfsError("INVALID", `${path} is a mount of ${other.type}, not of cfs`);
  throw new CfsError("INVALID", `${path} is not a mount point`, { details: { next: "see: cfs status" } });
}

async function untilWorkerEnded({ answer, ended }: HeldMount, { timeoutMs }: UnmountOptions): Promise<LastStatus | null> {
  if (answer.kind !== "answers") return null;
  using clock = new SteadyClock(systemClock());
  const { pid, mountpoint, undurableCommands, server } = answer.status;
  const isLate = new Promise<boolean>((resolve) => void clock.after(timeoutMs, () => resolve(true)));
  if (!(await Promise.race([ended.then(() => false), isLate]))) return await ended;
  const next = `check that ${server} answers, and that no bind mount or container has a copy of this mount`;
  throw new CfsError(
    "TIMED_OUT",
    `${mountpoint} is unmounted, but its process ${pid} still runs, and had ${undurableCommands} changes to send; do not end it`,
    { details: { next } },
  );
}
