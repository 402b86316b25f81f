/**
 * The socket on which a mount takes the calls of users (mount-call.ts).
 *
 * Invariant: no user can keep others out, or fill the memory of the mount. Each has a few
 * connections, a request has a maximum size, and replies wait for their reader.
 */
import { on, once } from "node:events";
import { chmodSync, mkdirSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import type { Socket } from "node:net";
import { dirname } from "node:path";
import { CfsError, shownText } from "@cfs/core";
import { listenOn } from "@cfs/rpc";
import { closerOf } from "../socket-paths.ts";
import { callerOf, peerOf } from "./call-access.ts";
import type { CallAccess, Peer } from "./call-access.ts";
import { parseCall, requestBytesMax } from "./mount-call.ts";
import type { CallMethods, CallReply, MountCall } from "./mount-call.ts";

export interface CallServer {
  /** Cancels all calls, and waits for their end. */
  close(): Promise<void>;
}

export const callsOfUserMax = 16;

export async function serveCalls(path: string, access: CallAccess, methods: CallMethods): Promise<CallServer> {
  const calls = new Map<Socket, { readonly uid: number; readonly ended: Promise<unknown> }>();
  const server = createServer((socket) => {
    socket.on("error", () => socket.destroy()).unref();
    const peer = peerOf(socket);
    if (peer === null) return void socket.destroy();
    if ([...calls.values()].filter(({ uid }) => uid === peer.uid).length >= callsOfUserMax) {
      write(socket, errorReply(new CfsError("BUSY", `a user may run ${callsOfUserMax} commands at once in one mount`)));
      return socket.destroySoon();
    }
    const closed = new Promise((resolve) => void socket.once("close", resolve));
    const ended = Promise.all([answer(socket, peer, access, methods), closed]).finally(() => calls.delete(socket));
    calls.set(socket, { uid: peer.uid, ended });
  });
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  if (access.ownerUid === 0) chmodSync(dirname(path), 0o711);
  rmSync(path, { force: true });
  await listenOn(server, { path });
  chmodSync(path, access.allowsOthers ? 0o666 : 0o600);
  // A caller that cannot be accepted must not end the mount.
  server.on("error", () => undefined).unref();
  const stop = closerOf(server, path);
  return {
    async close() {
      stop();
      for (const socket of calls.keys()) socket.destroy();
      await Promise.all([...calls.values()].map(({ ended }) => ended));
    },
  };
}

function write(socket: Socket, reply: CallReply): void {
  if (socket.writable) socket.write(`${JSON.stringify(reply)}\n`);
}

function errorReply(reason: unknown): CallReply {
  const { code, text, details } = CfsError.from(reason);
  return { type: "error", code, text, next: typeof details["next"] === "string" ? details["next"] : null };
}

/** What follows the request is read and dropped, so that the end of the connection is seen. */
async function requestOf(socket: Socket): Promise<Pick<MountCall, "args" | "body"> & { readonly method: string }> {
  let head = Buffer.alloc(0);
  let call: ReturnType<typeof parseCall> | undefined;
  let body = Buffer.alloc(0);
  let filledBytes = 0;
  for await (let [chunk] of on(socket, "data", { close: ["close"] }) as AsyncIterable<[Buffer]>) {
    if (call === undefined) {
      head = Buffer.concat([head, chunk]);
      const end = head.indexOf("\n");
      if ((end < 0 ? head.length : end) > requestBytesMax)
        throw new CfsError("INVALID", `a request to a mount has at most ${requestBytesMax} bytes`);
      if (end < 0) continue;
      call = parseCall(head.toString("utf8", 0, end));
      [body, chunk] = [Buffer.allocUnsafe(call.bodyBytes), head.subarray(end + 1)];
    }
    if ((filledBytes += chunk.copy(body, filledBytes)) === body.length) return { ...call, body };
  }
  throw new CfsError("INTERRUPTED", "the command has gone");
}

async function answer(socket: Socket, peer: Peer, access: CallAccess, methods: CallMethods): Promise<void> {
  const gone = new AbortController();
  const { signal } = gone;
  socket.once("close", () => gone.abort(new CfsError("INTERRUPTED", "the command has gone")));
  const progress = (value: object): void => {
    if (!socket.writableNeedDrain) write(socket, { type: "progress", value });
  };
  const send = async (value: object): Promise<void> => {
    signal.throwIfAborted();
    write(socket, { type: "item", value });
    if (socket.writableNeedDrain) await once(socket, "drain", { signal });
  };
  try {
    const { method, args, body } = await requestOf(socket);
    const caller = await callerOf(peer, access);
    const run = Object.hasOwn(methods, method) ? methods[method] : undefined;
    if (run === undefined) {
      throw new CfsError("NOT_SUPPORTED", `the mount does not know the command ${shownText(method)}`, {
        details: { next: "mount it again with this release of cfs" },
      });
    }
    const isOwner = peer.uid === 0 || peer.uid === access.ownerUid;
    write(socket, { type: "result", value: await run({ args, body, caller, isOwner, signal, progress, send }) });
  } catch (reason) {
    write(socket, errorReply(reason));
  }
  socket.destroySoon();
}
