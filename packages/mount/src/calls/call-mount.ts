/**
 * How a command reaches the process of the mount that contains a path (mount-call.ts).
 *
 * Invariant: it tells its request only to a process of the user who has mounted.
 */
import { once } from "node:events";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { CfsError } from "@cfs/core";
import type { MountEntry } from "@cfs/core";
import { isNobodyThere } from "@cfs/rpc";
import { callSocketsOf, ownerOf } from "../control-socket.ts";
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

export async function callMount<Result, Progress = never, Item = never>(
  mount: Pick<MountEntry, "mountpoint" | "options">,
  request: CallRequest,
  listener: CallListener<Progress, Item>,
): Promise<Result> {
  for (const path of callSocketsOf(mount)) {
    const socket = await connectTo(path, mount);
    if (socket !== null) return callOver(socket, request, listener);
  }
  throw new CfsError("NOT_SUPPORTED", `the process of the mount at ${mount.mountpoint} takes no commands`, {
    details: { next: "use the path at which cfs was mounted, or mount it again with this release of cfs" },
  });
}

async function connectTo(path: string, mount: Pick<MountEntry, "mountpoint" | "options">): Promise<Socket | null> {
  const socket = connect(path);
  try {
    await once(socket, "connect");
  } catch (cause) {
    if (isNobodyThere(cause)) return null;
    if ((cause as NodeJS.ErrnoException).code !== "EACCES") throw CfsError.from(cause);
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
    throw new CfsError("IO", "the mount has ended before the command was done", {
      details: { next: "mount it again, and repeat the command" },
    });
  } finally {
    socket.destroy();
  }
}
