/**
 * The life of an agent: it accepts programs, connects with the settings of the first one, and ends
 * soon after the last one has gone.
 *
 * Invariant: it serves only processes that have its own user and groups, and that send the same
 * settings. So nobody gets a right through it that an agent of their own would not have.
 */
import { hash, timingSafeEqual } from "node:crypto";
import { addAbortListener, once } from "node:events";
import { rmSync, statSync } from "node:fs";
import { createServer } from "node:net";
import type { Socket } from "node:net";
import { CfsError } from "@cfs/core";
import type { FileSystem } from "@cfs/library";
import { areOwnServers } from "@cfs/library/own-servers";
import { descriptorCalls } from "@cfs/native";
import { BatchReads } from "./batch-reads.ts";
import { failureOf } from "./call.ts";
import type { Call, Handlers } from "./call.ts";
import { Channel } from "./channel.ts";
import { fileCalls } from "./file-calls.ts";
import { protocolVersion } from "./frame-format.ts";
import type { Frame } from "./frame-format.ts";
import { linkCalls } from "./link-calls.ts";
import { nameCalls } from "./name-calls.ts";
import { OpenFiles } from "./open-files.ts";
import { parseRequest } from "./requests.ts";
import type { Requests, Settings } from "./requests.ts";
import { Slabs } from "./slabs.ts";
import { statCalls } from "./stat-calls.ts";
import { treeCalls } from "./tree-calls.ts";

export interface AgentOptions {
  /** A Unix socket that listens already, and its path. */
  readonly listenerFd: number;
  readonly socketPath: string;
  readonly connect: (settings: Settings) => Promise<FileSystem>;
  readonly signal: AbortSignal;
}

const connectionsMax = 4096;
/** A loader ends all its workers between two epochs. */
const lingerMs = 2_000;

function isOwnUser(socket: Socket): boolean {
  const [uid, gid, ...groups] = descriptorCalls().fdPeerIds((Reflect.get(socket, "_handle") as { fd: number }).fd);
  const [theirs, own] = [new Set([gid, ...groups]), new Set(process.getgroups?.())];
  return uid === process.geteuid?.() && gid === process.getegid?.() && theirs.size === own.size && [...own].every((id) => theirs.has(id));
}

export class Agent {
  readonly #options: AgentOptions;
  readonly #files = new OpenFiles();
  readonly #handlers: Handlers<keyof Requests>;
  readonly #sockets = new Set<Socket>();
  readonly #connectionsByOwner = new Map<string, number>();
  readonly #ended = Promise.withResolvers<void>();
  readonly #socketIno: number | undefined;
  #settingsHash: Buffer | null = null;
  #fs: Promise<FileSystem> | null = null;

  constructor(options: AgentOptions) {
    const slabs = new Slabs();
    const reads = new BatchReads(slabs);
    this.#options = options;
    this.#socketIno = statSync(options.socketPath, { throwIfNoEntry: false })?.ino;
    this.#handlers = {
      hello: () => Promise.reject(new CfsError("INVALID", "a connection has one hello")),
      ping: () => Promise.resolve(process.pid),
      areOwnServers: ({ servers }, { fs }) => areOwnServers(fs, servers),
      cat: ({ ranges }, call) => reads.cat(ranges, call),
      ...statCalls,
      ...nameCalls,
      ...linkCalls,
      ...treeCalls,
      ...fileCalls(this.#files, slabs),
    };
  }

  /** Returns when no program is left. After the signal it ends at once when that is so. */
  async run(): Promise<void> {
    const { listenerFd, signal } = this.#options;
    const endIfIdle = (): void => (this.#sockets.size === 0 ? this.#ended.resolve() : undefined);
    using timer = setTimeout(endIfIdle, lingerMs);
    // A scheduler signals all processes of a job, and the program then saves its checkpoint.
    using _listener = addAbortListener(signal, endIfIdle);
    const server = createServer((socket) => {
      this.#sockets.add(socket);
      socket.on("close", () => {
        this.#sockets.delete(socket);
        if (signal.aborted) endIfIdle();
        else timer.refresh();
      });
      this.#serve(new Channel(socket), isOwnUser(socket)).catch(this.#ended.reject);
    });
    server.maxConnections = connectionsMax;
    await once(server.listen({ fd: listenerFd, backlog: connectionsMax }), "listening");
    await this.#ended.promise;
    this.#removeSocket();
    server.close();
  }

  /** Waits for the servers. */
  async close(): Promise<void> {
    await (await this.#fs)?.close();
  }

  /** While this agent listens, nobody else replaces its socket. A cleaner of /tmp can. */
  #removeSocket(): void {
    const { socketPath } = this.#options;
    if (this.#socketIno !== undefined && statSync(socketPath, { throwIfNoEntry: false })?.ino === this.#socketIno) rmSync(socketPath);
  }

  async #serve(channel: Channel, isOwn: boolean): Promise<void> {
    try {
      const first = await channel.receive();
      if (first === null) return;
      const { owner, settings, window } = this.#admit(first, isOwn);
      const fs = await (this.#fs ??= this.#options.connect(settings).catch((reason: unknown) => {
        this.#fs = null;
        throw reason;
      }));
      channel.send({ done: { pid: process.pid, hasWindow: window !== undefined && channel.mapWindow(window) } });
      await this.#serveCalls(channel, fs, owner);
    } catch (reason) {
      channel.send({ error: failureOf(reason) });
    } finally {
      channel.close();
    }
  }

  #admit({ head }: Frame, isOwn: boolean): Requests["hello"] {
    if (!isOwn) throw new CfsError("ACCESS_DENIED", "this agent runs with another user or other groups");
    if (head["version"] !== protocolVersion)
      throw new CfsError("NOT_SUPPORTED", `cfs agent speaks version ${protocolVersion}; install the wheel of its release`);
    const { call, fields } = parseRequest(head);
    if (call !== "hello") throw new CfsError("INVALID", "a connection begins with a hello");
    const settingsHash = hash("sha256", JSON.stringify(fields.settings), "buffer");
    if (timingSafeEqual((this.#settingsHash ??= settingsHash), settingsHash)) return fields;
    throw new CfsError("ACCESS_DENIED", "this agent runs with another server, token or cache");
  }

  async #serveCalls(channel: Channel, fs: FileSystem, owner: string): Promise<void> {
    const counts = this.#connectionsByOwner;
    counts.set(owner, (counts.get(owner) ?? 0) + 1);
    for (let frame = await channel.receive(); frame !== null; frame = await channel.receive()) {
      try {
        const request = parseRequest(frame.head);
        const call: Call = { fs, channel, owner, payload: channel.payloadOf(frame), replyBytes: 0 };
        const done = (await this.#handlers[request.call](request.fields as never, call)) ?? null;
        channel.send({ done }, call.replyBytes);
      } catch (reason) {
        channel.send({ error: { ...failureOf(reason), path: (reason as NodeJS.ErrnoException).path } });
      }
    }
    counts.set(owner, (counts.get(owner) ?? 0) - 1);
    if (counts.get(owner) !== 0) return;
    counts.delete(owner);
    await this.#files.releaseAll(owner);
  }
}
