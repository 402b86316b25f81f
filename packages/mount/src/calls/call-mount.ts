/**
 * How a command reaches the process of the mount that contains a path (mount-call.ts).
 *
 * Invariant: it tells its request only to a process of the user who has mounted.
 * While the supervisor of the mount starts another worker, a call waits, as programs do.
 * What only a failure needs is loaded late, because it takes longer than most calls.
 */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { MountEntry } from "@cfs/core";
import { callSocketsOf, ownerOf } from "../socket-paths.ts";
import { peerOf } from "./call-access.ts";
import type { CallReply } from "./mount-call.ts";

interface CallRequest {
  readonly method: string;
  readonly args: object;
  readonly body?: Uint8Array;
}

export interface CallListener<Progress, Item> {
  readonly signal: AbortSignal;
  readonly onProgress?: (progress: Progress) => void;
  readonly onItem?: (item: Item) => void;
}

type Mount = Pick<MountEntry, "mountpoint" | "options">;

/** A second run of these does no harm. A second `trashRestore` would bring back older versions. */
const repeatableMethods: ReadonlySet<string> = new Set([
  "cachePins",
  "cacheWarm",
  "caller",
  "clone",
  "directoryMark",
  "directoryPrepare",
  "directorySpace",
  "imageSpace",
  "isSubdirMoved",
  "isTenantMoved",
  "prefix",
  "quota",
  "servers",
  "trashEmpty",
  "trashList",
  "usage",
  "watch",
]);
/** The call itself may be what ends the workers. */
const attemptsMax = 3;
const lookMs = 100;
/** For a user who cannot see whether the supervisor lives. */
const blindLooksMax = 300;

/** The connection has ended without an answer. */
class WorkerEnded extends CfsError {
  constructor() {
    super("IO", "the mount has ended before the command was done", { details: { next: "repeat the command when it is mounted" } });
  }
}

export async function callMount<Result, Progress = never, Item = never>(
  mount: Mount,
  request: CallRequest,
  listener: CallListener<Progress, Item>,
): Promise<Result> {
  const run = { mayRepeat: repeatableMethods.has(request.method) };
  const onItem = (item: Item): void => {
    // The listener would get the first items twice.
    run.mayRepeat = false;
    listener.onItem?.(item);
  };
  for (let attempt = 1; ; attempt++) {
    const socket = await reachWorker(mount, listener.signal);
    if (socket === null) throw attempt > 1 ? new WorkerEnded() : takesNoCommands(mount);
    try {
      return await callOver(socket, request, { ...listener, onItem });
    } catch (reason) {
      if (!(reason instanceof WorkerEnded) || !run.mayRepeat || attempt === attemptsMax) throw reason;
    }
  }
}

function takesNoCommands({ mountpoint }: Mount): CfsError {
  return new CfsError("NOT_SUPPORTED", `the process of the mount at ${mountpoint} takes no commands`, {
    details: { next: "use the path at which cfs was mounted, or mount it again with this release of cfs" },
  });
}

/** Null if no worker takes calls, and none is about to. */
async function reachWorker(mount: Mount, signal: AbortSignal): Promise<Socket | null> {
  // The last look follows the answer that none is coming, because one may have come in between.
  for (let lookCount = 0, isComing = true; ; lookCount++) {
    for (const path of callSocketsOf(mount)) {
      const socket = await connectTo(path, mount);
      if (socket !== null) return socket;
    }
    if (!isComing) return null;
    isComing = await isWorkerComing(mount, lookCount);
    if (isComing) await delay(lookMs);
    signal.throwIfAborted();
  }
}

async function isWorkerComing(mount: Mount, lookCount: number): Promise<boolean> {
  const { queryMount } = await import("../control-socket.ts");
  const answer = await queryMount(mount);
  // A killed worker leaves its socket, and one that ends with its mount removes it.
  if (answer.kind === "hidden") return lookCount < blindLooksMax && callSocketsOf(mount).some((path) => existsSync(path));
  if (answer.kind !== "answers") return answer.kind === "silent";
  // A mount of release 0.1.0 has no worker, and takes no calls.
  return answer.status.workerPid !== undefined && ["starting", "waiting"].includes(answer.status.state);
}

async function connectTo(path: string, mount: Mount): Promise<Socket | null> {
  const socket = connect(path);
  try {
    await once(socket, "connect");
  } catch (cause) {
    const { isNobodyThere } = await import("@cfs/rpc");
    const { code } = cause as NodeJS.ErrnoException;
    // A worker that dies resets the connections that it has not accepted yet.
    if (isNobodyThere(cause) || code === "ECONNRESET") return null;
    if (code !== "EACCES") throw CfsError.from(cause);
    throw new CfsError("ACCESS_DENIED", `the mount at ${mount.mountpoint} takes commands only from user ${ownerOf(mount)}`, {
      cause,
      details: { next: "run the command as that user, or let root mount with --allow-other" },
    });
  }
  if (peerOf(socket)?.uid === ownerOf(mount)) return socket;
  socket.destroy();
  return null;
}

export async function callOver<Result, Progress, Item>(
  socket: Socket,
  { body, ...request }: CallRequest,
  { signal, onProgress, onItem }: CallListener<Progress, Item>,
): Promise<Result> {
  const lines = createInterface({ input: socket, signal });
  try {
    // The mount may refuse before it has read. Its reason is worth more than the failed write.
    lines.on("error", () => lines.close());
    socket.on("error", () => lines.close()).write(`${JSON.stringify({ ...request, bodyBytes: body?.length })}\n`);
    if (body !== undefined) socket.write(body);
    for await (const line of lines) {
      const reply = JSON.parse(line) as CallReply;
      if (reply.type === "error") throw new CfsError(reply.code, reply.text, { details: reply.next === null ? {} : { next: reply.next } });
      if (reply.type === "result") return reply.value as Result;
      if (reply.type === "item") onItem?.(reply.value as Item);
      else onProgress?.(reply.value as Progress);
    }
    signal.throwIfAborted();
    throw new WorkerEnded();
  } finally {
    socket.destroy();
  }
}
