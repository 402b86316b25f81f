/**
 * The socket on which a mount takes the calls of users (mount-call.ts).
 *
 * Invariant: no user can keep others out, or fill the memory of the mount. Each has a few
 * connections, a request has a maximum size, and replies wait for their reader.
 */
import { once } from "node:events";
import { chmodSync, mkdirSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import type { Socket } from "node:net";
import { dirname } from "node:path";
import { CfsError, shownText } from "@cfs/core";
import { listenOn } from "@cfs/rpc";
import { callerOf, peerOf } from "./call-access.ts";
import type { CallAccess, Peer } from "./call-access.ts";
import { parseCall, requestBytesMax } from "./mount-call.ts";
import type { CallMethods, CallReply } from "./mount-call.ts";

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
  return {
    async close() {
      server.close();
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

/** What follows the line is read and dropped, so that the end of the connection is seen. */
function firstLine(socket: Socket): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = "";
    const take = (chunk: string): void => {
      text += chunk;
      if (!chunk.includes("\n") && text.length <= requestBytesMax) return;
      socket.off("data", take);
      const [line = ""] = text.split("\n", 1);
      if (line.length <= requestBytesMax) resolve(line);
      else reject(new CfsError("INVALID", `a request to a mount has at most ${requestBytesMax} bytes`));
    };
    socket.setEncoding("utf8").on("data", take);
    socket.once("close", () => reject(new CfsError("INTERRUPTED", "the command has gone")));
  });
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
    const { method, args } = parseCall(await firstLine(socket));
    const caller = await callerOf(peer, access);
    const run = Object.hasOwn(methods, method) ? methods[method] : undefined;
    if (run === undefined) {
      throw new CfsError("NOT_SUPPORTED", `the mount does not know the command ${shownText(method)}`, {
        details: { next: "mount it again with this release of cfs" },
      });
    }
    write(socket, { type: "result", value: await run({ args, caller, signal, progress, send }) });
  } catch (reason) {
    write(socket, errorReply(reason));
  }
  socket.destroySoon();
}
