/**
 * How other processes of this machine ask a mount how it is: a Unix socket that answers with one
 * JSON line per connection.
 *
 * The connection stays open until the asker closes it, or until the process of the mount has ended:
 * so the end can be waited for also where that process has another number or cannot be seen, as in
 * a container. A mount that ends says one more line, so that its last conflicts reach somebody.
 * It is served from memory and never waits for the server or the kernel, so that `cfs status`
 * answers while everything else waits. Sockets lie in the run directory of the user who mounts,
 * which nobody else may enter, named by a hash of the mount point. Those of mounts that are gone
 * are removed by the next mount. Another user can make a run directory below /tmp first, so both
 * ends also ask the kernel for the user of the other one.
 */
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { connect, createServer } from "node:net";
import type { Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { troublesOf } from "@cfs/client";
import type { CacheStatus, DataThreadsStatus, SessionTroubles } from "@cfs/client";
import { CfsError, listCfsMounts, ownVersion, SteadyClock, systemClock } from "@cfs/core";
import type { Clock, MountEntry } from "@cfs/core";
import { Admission, peerUserOf } from "@cfs/native";
import { isNobodyThere, listenOn } from "@cfs/rpc";
import { takeOrder } from "./control-orders.ts";
import type { Order } from "./control-orders.ts";
import type { MountFlag } from "./mount-flags.ts";
import { closerOf, ownerOf, runDirectoriesOf, runDirectory, socketName } from "./socket-paths.ts";
import type { Phase } from "./socket-paths.ts";
import { noHistory } from "./supervision.ts";
import type { WorkerHistory } from "./supervision.ts";

/** A mount of an older release reports no troubles, and nothing of its worker. */
export interface MountStatus extends Partial<SessionTroubles>, Partial<WorkerHistory> {
  readonly mountpoint: string;
  readonly server: string;
  /** The process of the mount. It lives as long as the mount, and SIGTERM unmounts. */
  readonly pid: number;
  /** The process that answers the kernel now. Without a supervisor it is the same. */
  readonly workerPid?: number;
  /** The release of the worker. */
  readonly version?: string;
  readonly state: "starting" | "connected" | "waiting" | "closing";
  /** Why and since when it waits; empty and 0 when connected. */
  readonly reason: string;
  readonly waitingSeconds: number;
  /** Commands given to the server that are not yet durable there. */
  readonly undurableCommands: number;
  readonly undurableBytes: number;
  /** File data that the mount has read from the nodes that store it. */
  readonly directReadBytes: number;
  /** The part of them that native code has answered. A mount of an earlier release lacks it. */
  readonly nativeReadBytes?: number;
  /** File data that the mount has packed and sent to the nodes itself. */
  readonly directWriteBytes: number;
  /** A mount that is starting, or of an earlier release, lacks it. */
  readonly dataThreads?: DataThreadsStatus;
  readonly cacheMode: string;
  /** The cache on a local disk, or null. A mount of an earlier release lacks the field. */
  readonly cache?: CacheStatus | null;
  readonly readOnly: boolean;
  /** Why `close` and changes of names wait for the servers. Empty or missing if they do not. */
  readonly whyChangesWait?: string;
  /** Flags of mount(8) that the mount began with. */
  readonly flags: readonly MountFlag[];
  readonly residentBytes: number;
  readonly clientId: string;
}

export interface LastStatus extends MountStatus {
  /** The first error of a change that the mount had confirmed to a program; empty for none. */
  readonly failure: string;
}

export type MountAnswer =
  | { readonly kind: "answers"; readonly status: MountStatus }
  /** Nobody listens: the process of the mount has ended. */
  | { readonly kind: "dead" }
  /** Somebody listens and says nothing. */
  | { readonly kind: "silent" }
  /** Another user's mount: whether it works, this user may not see. */
  | { readonly kind: "hidden"; readonly ownerUid: number };

/** Read once, because an upgrade replaces its file. */
let version: string | undefined;

/**
 * Sockets of mounts that are gone; one that answers is left alone, because its mount may be in
 * another namespace.
 */
export async function removeDeadSockets(directory: string, mounts: readonly MountEntry[]): Promise<void> {
  using clock = new SteadyClock(systemClock());
  const living = new Set(mounts.flatMap(({ mountpoint }) => [socketName(mountpoint, "serving"), socketName(mountpoint, "supervised")]));
  for (const name of readdirSync(directory)) {
    if (!name.endsWith(".sock") || living.has(name)) continue;
    const path = `${directory}/${name}`;
    if ((await ask(path, process.getuid?.() ?? 0, clock)).kind === "dead") rmSync(path, { force: true });
  }
}

/** What a mount says of itself before it is connected. */
export function startingStatus(mount: Pick<MountStatus, "mountpoint" | "server" | "cacheMode" | "readOnly" | "flags">): MountStatus {
  const { mountpoint, server, cacheMode, readOnly, flags } = mount;
  return {
    mountpoint,
    server,
    pid: process.pid,
    workerPid: process.pid,
    version: (version ??= ownVersion()),
    ...noHistory,
    state: "starting",
    reason: "",
    waitingSeconds: 0,
    undurableCommands: 0,
    undurableBytes: 0,
    directReadBytes: 0,
    directWriteBytes: 0,
    cacheMode,
    cache: null,
    readOnly,
    flags,
    residentBytes: process.memoryUsage.rss(),
    clientId: "",
    ...troublesOf([]),
  };
}

export interface Control {
  /** Removes the socket. Those who are still connected get `last`. */
  close(last?: LastStatus): void;
}

export async function serveControl(
  mountpoint: string,
  phase: Phase,
  status: () => MountStatus,
  obey?: (order: Order) => Promise<void>,
): Promise<Control> {
  const directory = runDirectory();
  const path = `${directory}/${socketName(mountpoint, phase)}`;
  const askers = new Set<Socket>();
  const admission = new Admission();
  const server = createServer((socket) => {
    if (admission.refusal(peerUserOf(socket), "this mount") !== null) return void socket.destroy();
    askers.add(socket.on("close", () => askers.delete(socket)));
    socket.on("error", () => socket.destroy());
    socket.write(`${JSON.stringify(status())}\n`);
    // Read to its end, so that it is closed when the asker closes it. It does not keep this process
    // alive.
    socket.resume().unref();
    if (obey !== undefined) takeOrder(socket, obey, (failure) => socket.end(`${JSON.stringify({ ...status(), failure })}\n`));
  });
  server.maxConnections = askersMax;
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    await removeDeadSockets(directory, listCfsMounts());
    // Left over from a process that was killed: this one holds the mount now.
    rmSync(path, { force: true });
    await listenOn(server, { path });
    // An asker that cannot be accepted must not end the mount. It asks again.
    server.on("error", () => undefined);
  } catch (cause) {
    const { errno = -5, code = "EIO" } = cause as NodeJS.ErrnoException;
    throw CfsError.fromErrno(-errno, `the directory ${directory} cannot be used (${code}); a mount needs it to answer cfs status`, {
      cause,
    });
  }
  const stop = closerOf(server, path);
  return {
    close(last) {
      if (last !== undefined) for (const asker of askers) asker.write(`${JSON.stringify(last)}\n`);
      stop();
    },
  };
}

const askTimeoutMs = 1_000;
/** For so long an asker waits for the next worker. */
const restartMs = 3_000;
/** People and scripts that ask at once; others are turned away and ask again. */
const askersMax = 256;

/** Asks the process of a mount. */
export async function queryMount(mount: Pick<MountEntry, "mountpoint" | "options">): Promise<MountAnswer> {
  const held = await holdMount(mount);
  held.release();
  return held.answer;
}

/** What a mount answered, and the connection over which its end will be noticed. */
export interface HeldMount {
  readonly answer: MountAnswer;
  /**
   * Resolves when the process that answered has ended; at once when none did. Null if it has said
   * nothing more.
   */
  readonly ended: Promise<LastStatus | null>;
  /** If the mount refuses, `ended` resolves with the failure. */
  readonly order: (order: Order) => void;
  release(): void;
}

/** Asks the process of a mount and stays connected until `release`. */
export async function holdMount(mount: Pick<MountEntry, "mountpoint" | "options">): Promise<HeldMount> {
  const ownerUid = ownerOf(mount);
  using clock = new SteadyClock(systemClock());
  for (; ; await delay(50)) {
    const held = await holdWorker(mount, clock);
    if (held.answer.kind === "answers" || held.answer.kind === "hidden") return held;
    const paths = runDirectoriesOf(ownerUid).map((directory) => `${directory}/${socketName(mount.mountpoint, "supervised")}`);
    const answers = await Promise.all(paths.map((path) => ask(path, ownerUid, clock)));
    if (answers.every(({ kind }) => kind === "dead")) return held;
    if (clock.monotonicMs() > (held.answer.kind === "dead" ? restartMs : askTimeoutMs)) return nobody({ kind: "silent" });
  }
}

async function holdWorker(mount: Pick<MountEntry, "mountpoint" | "options">, clock: Clock): Promise<HeldMount> {
  const ownerUid = ownerOf(mount);
  let worst = nobody({ kind: "dead" });
  for (const directory of runDirectoriesOf(ownerUid)) {
    // The worker is asked last as well: it may have taken over in between.
    for (const phase of ["serving", "starting", "serving"] as const) {
      const held = await hold(`${directory}/${socketName(mount.mountpoint, phase)}`, ownerUid, clock);
      if (held.answer.kind === "answers") return held;
      if (held.answer.kind !== "dead") worst = held.answer.kind === "hidden" ? nobody({ kind: "hidden", ownerUid }) : held;
    }
  }
  return worst;
}

function nobody(answer: MountAnswer): HeldMount {
  return { answer, ended: Promise.resolve(null), order: () => undefined, release: () => undefined };
}

async function ask(path: string, ownerUid: number, clock: Clock): Promise<MountAnswer> {
  const held = await hold(path, ownerUid, clock);
  held.release();
  return held.answer;
}

function hold(path: string, ownerUid: number, clock: Clock): Promise<HeldMount> {
  return new Promise((resolve) => {
    const socket = connect(path).setEncoding("utf8");
    let text = "";
    const give = (answer: MountAnswer): void => {
      cancelTimer();
      socket.destroy();
      resolve(nobody(answer));
    };
    const cancelTimer = clock.after(askTimeoutMs, () => give({ kind: "silent" }));
    socket.on("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EACCES" || error.code === "EPERM") give({ kind: "hidden", ownerUid: 0 });
      else give({ kind: isNobodyThere(error) ? "dead" : "silent" });
    });
    socket.on("connect", () => {
      const user = peerUserOf(socket);
      if (typeof user === "number" && user !== ownerUid && user !== 0) give({ kind: "dead" });
    });
    socket.on("end", () => give({ kind: "silent" }));
    socket.on("data", (chunk: string) => {
      const hasAnswered = text.includes("\n");
      text += chunk;
      if (hasAnswered || !chunk.includes("\n")) return;
      const line = (index: number): MountStatus | null => statusIn(text.split("\n")[index] ?? "");
      const status = line(0);
      if (status === null) return give({ kind: "silent" });
      cancelTimer();
      const ended = new Promise<LastStatus | null>((end) => void socket.once("close", () => end(line(1) as LastStatus | null)));
      const order = (what: Order): void => void socket.write(`${JSON.stringify(what)}\n`);
      resolve({ answer: { kind: "answers", status }, ended, order, release: () => void socket.destroy() });
    });
  });
}

function statusIn(line: string): MountStatus | null {
  try {
    return JSON.parse(line) as MountStatus;
  } catch (reason) {
    if (reason instanceof SyntaxError) return null;
    throw CfsError.from(reason);
  }
}
