/**
 * The worker of a mount: session with the server, vfs, FUSE session. Reads like a parts list, in
 * start order; stop is the reverse.
 */
import { hostname } from "node:os";
import { randomBytes } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, jsonLogger, SteadyClock, systemClock } from "@cfs/core";
import type { ClientId, Clock, ErrorCode, LogLevel } from "@cfs/core";
import { FuseSession, setReadAhead, minorThatForgetsNames } from "@cfs/gateways/fuse";
import type { SessionOptions } from "@cfs/gateways/fuse";
import { fileTime, FuseDevice } from "@cfs/native";
import { addressOf, NetworkTransport, serverText } from "@cfs/rpc";
import type { Connection, ServerAddress } from "@cfs/rpc";
import { ServerAddresses, SessionClient } from "@cfs/session/client";
import type { SessionClientOptions, SessionClientParts } from "@cfs/session/client";
import { CachedVfs } from "@cfs/vfs";
import type { CachedVfsSettings } from "@cfs/vfs";
import { serveControl, startingStatus } from "./control-socket.ts";
import type { MountStatus } from "./control-socket.ts";
import { DirectReads } from "./direct/direct-reads.ts";
import type { CacheMode } from "./mount.ts";
import { atimeSettings, awaitedChanges } from "./mount-flags.ts";
import type { MountFlag } from "./mount-flags.ts";
import { OwnCertificate } from "./own-certificate.ts";
import { PayloadMemory } from "./payload-memory.ts";
import { keepChanges, replayLeft } from "./kept-files.ts";

/** What the mounting process tells its worker. */
export interface WorkerConfig {
  readonly server: ServerAddress;
  /** Has the certificates of this machine. */
  readonly home: string;
  readonly mountpoint: string;
  readonly readOnly: boolean;
  readonly cacheMode: CacheMode;
  readonly flags: readonly MountFlag[];
  readonly uid: number | null;
  readonly gid: number | null;
  readonly logLevel: LogLevel;
  /** An open /dev/fuse descriptor that is already mounted. */
  readonly fuseFd: number;
}

/** What the worker answers, once. */
export type WorkerMessage = { readonly type: "ready" } | { readonly type: "failed"; readonly code: ErrorCode; readonly message: string };

const connectTimeoutMs = 5_000;
const retryMs = 200;
const readAheadBytes = 8 << 20;
/**
 * Longer than any lease (server: leaseMs), and shorter than the patience of the mounting process.
 */
const leaseWaitMs = 12_000;
/** The server was there a moment ago: another one of its cluster may take over. */
const failOverMs = 5_000;
/**
 * Once the server has been away for so long, callers that may have been killed do not wait for it
 * any more (gateways, interrupts.ts).
 */
const outOfReachMs = 10_000;

export interface Worker {
  /** Resolves when the mount is gone and everything is durable on the server. */
  readonly ended: Promise<void>;
  /** The kernel writes back what it holds of files that are open for writing. */
  writeBack(): Promise<void>;
  /** The server is away, and what it lacks is kept for the next mount. */
  readonly isLeftToNext: boolean;
  /** Ends the session without unmounting: what waits fails. */
  close(): void;
}

export async function startWorker(config: WorkerConfig, writeLog: (line: string) => void): Promise<Worker> {
  const logger = jsonLogger(writeLog, config.logLevel);
  const machineClock = systemClock(fileTime);
  const clock = new SteadyClock(machineClock);
  const memory = new PayloadMemory();
  // First of all, so that a mount which waits for its session is not taken for a dead one.
  const starting = { ...config, server: serverText(config.server) };
  let status = (): MountStatus => startingStatus(starting);
  const control = await serveControl(config.mountpoint, "serving", () => status());
  const certificate = await OwnCertificate.keep({ clock, logger }, config.home, config.server, { timeoutMs: connectTimeoutMs });
  const transport = new NetworkTransport({ clock, pool: memory, security: () => certificate?.security ?? null });
  const servers = new ServerAddresses([config.server, ...(config.server.others ?? [])], clock);
  const keeping = config.readOnly ? null : keepChanges(logger);
  const remote = await openSession(
    {
      connect: (signal) => servers.connect((address) => transport.connect(address, { timeoutMs: connectTimeoutMs, signal })),
      onServers: (serving, all) => servers.learn(serving, all),
      clock,
      machineClock,
      logger,
      give: (buffer) => memory.release(buffer),
      newClientId: () => randomBytes(16).toString("hex") as ClientId,
      kept: keeping?.kept ?? null,
    },
    {
      server: serverText(config.server),
      host: hostname(),
      mountpoint: config.mountpoint,
      retryMs,
      isAlone: config.cacheMode === "writeback",
    },
  );
  const payloadMemory = (lengthBytes: number): Uint8Array | null => keeping?.kept.allocate(lengthBytes) ?? null;
  const reader = new DirectReads({ remote, memory, clock, logger, connect: blocksBy(transport) });
  const mayCacheNames = (): boolean => config.cacheMode === "writeback" || (session.negotiated?.minor ?? 0) >= minorThatForgetsNames;
  const vfs = new CachedVfs({ remote, reader, clock, logger, payloadMemory }, { ...vfsSettings(config), mayCacheNames });
  const device = new FuseDevice({ fd: config.fuseFd, ownsFd: true });
  const session = new FuseSession(
    { vfs, device, clock, logger },
    {
      ...fuseOptions(config),
      squashesRoot: certificate?.mayBeRoot === false,
      isOutOfReach: () => isOutOfReach(remote, clock),
      beforeRequests: () => remote.checkLeases(),
    },
  );
  session.start();
  await session.ready;
  await setReadAhead(config.mountpoint, readAheadBytes, logger);
  status = () => mountStatus(config, { remote, reader, vfs, clock, isShutDown: session.isShutDown });
  logger.info("mounted", { mountpoint: config.mountpoint, server: serverText(config.server) });
  const ended = session.ended.then(async () => {
    logger.info("unmounted", { mountpoint: config.mountpoint });
    for (const part of [vfs, remote, reader, certificate]) await part?.close();
    keeping?.end();
    for (const part of [device, control, clock]) part.close();
  });
  const writeBack = async (): Promise<void> => {
    await Promise.all(vfs.openForWriting.map((ino) => session.invalidate({ kind: "pages", ino, offsetBytes: 0, lengthBytes: 0 })));
  };
  remote.onLeaving = writeBack;
  return {
    ended,
    writeBack,
    get isLeftToNext() {
      return remote.state.kind === "connecting" && (remote.undurableCount === 0 || keeping?.kept.isComplete === true);
    },
    close: () => session.close(),
  };
}

function blocksBy(transport: NetworkTransport): (address: string, signal: AbortSignal) => Promise<Connection> {
  return async (address, signal) => transport.connect(addressOf(address), { timeoutMs: connectTimeoutMs, signal, service: "Blocks" });
}

function vfsSettings({ flags, readOnly, cacheMode }: WorkerConfig): CachedVfsSettings {
  return {
    ...atimeSettings(flags),
    isReadOnly: readOnly,
    kernelOwnsTimes: cacheMode === "writeback",
    bypassPageCache: cacheMode === "none",
  };
}

function fuseOptions(config: WorkerConfig): SessionOptions {
  return {
    readOnly: config.readOnly,
    writebackCache: config.cacheMode === "writeback",
    // Where writes pass by the kernel's inode, what it executes asks for the mode once more: see
    // open-files.ts.
    explicitInvalidation: config.cacheMode !== "none",
    awaited: awaitedChanges(config.flags),
    presented: config.uid === null && config.gid === null ? null : { uid: config.uid, gid: config.gid },
  };
}

/**
 * What a mount left that was killed here comes first. A client that died elsewhere keeps its
 * session for its lease: the next one waits for the end of it.
 */
async function openSession(parts: SessionClientParts, options: SessionClientOptions): Promise<SessionClient> {
  const startMs = parts.clock.monotonicMs();
  for (;;) {
    try {
      await replayLeft(parts, options);
      return await SessionClient.open(parts, options);
    } catch (reason) {
      const { code, message } = CfsError.from(reason);
      const waitMs = code === "AGAIN" ? leaseWaitMs : code === "UNREACHABLE" ? failOverMs : 0;
      if (parts.clock.monotonicMs() >= startMs + waitMs) throw reason;
      parts.logger.info("waiting for a server that takes this mount", { reason: message });
      await delay(retryMs);
    }
  }
}

function isOutOfReach({ state }: SessionClient, clock: Clock): boolean {
  return state.kind === "connecting" && clock.monotonicMs() - state.sinceMs > outOfReachMs;
}

const shutDownReason = "a program has shut it down (FS_IOC_SHUTDOWN): every call fails with EIO until it is unmounted and mounted again";

function mountStatus(
  config: WorkerConfig,
  {
    remote,
    reader,
    vfs,
    clock,
    isShutDown,
  }: { remote: SessionClient; reader: DirectReads; vfs: CachedVfs; clock: Clock; isShutDown: boolean },
): MountStatus {
  const { state } = remote;
  const waitingSeconds = state.kind === "connecting" ? (clock.monotonicMs() - state.sinceMs) / 1000 : 0;
  return {
    ...startingStatus({ ...config, server: serverText(config.server) }),
    state: isShutDown ? "closing" : ({ connected: "connected", connecting: "waiting", closed: "closing" } as const)[state.kind],
    reason: isShutDown ? shutDownReason : state.kind === "connecting" ? state.lastError : "",
    waitingSeconds,
    undurableCommands: remote.undurableCount,
    undurableBytes: vfs.holdings.undurableBytes,
    directReadBytes: reader.readBytes,
    clientId: remote.clientId,
  };
}

/** For the mounting process: why the worker did not start. */
export function failureMessage(reason: unknown): WorkerMessage {
  const error = CfsError.from(reason);
  return { type: "failed", code: error.code, message: error.text };
}
