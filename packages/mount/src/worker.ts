/**
 * The worker of a mount: session with the server, vfs, FUSE session. Reads like a parts list, in
 * start order; stop is the reverse.
 */
import { release } from "node:os";
import { connectVfs, dataThreadsStatus, troublesOf } from "@cfs/client";
import type { ConnectedVfs } from "@cfs/client";
import { CfsError, formatServers, jsonLogger, kernelPageBytes, SteadyClock, systemClock } from "@cfs/core";
import type { ErrorCode, InodeNumber, Logger } from "@cfs/core";
import { expiresLoosely, folioBytesMaxOf, FuseSession, setReadAhead, startAbortGuard } from "@cfs/fuse";
import type { SessionOptions } from "@cfs/fuse";
import { fileTime, FuseDevice } from "@cfs/native";
import { startTraces } from "@cfs/traces";
import { BrowsingVfs, SnapshotFiles, subtreeVfs, tracedVfs } from "@cfs/vfs";
import type { CachedVfsSettings, HandOver, Vfs } from "@cfs/vfs";
import { withBoundedSyncs } from "./bounded-syncs.ts";
import type { BoundedSyncsParts } from "./bounded-syncs.ts";
import { serveMountCalls } from "./calls/mount-methods.ts";
import { startingStatus } from "./control-socket.ts";
import type { MountStatus } from "./control-socket.ts";
import { startDeathNotice } from "./death-notice.ts";
import { atimeSettings, awaitedChanges } from "./mount-flags.ts";
import type { MountMetrics } from "./mount-metrics.ts";
import type { MountOptions } from "./mount.ts";
import { Passthrough } from "./passthrough.ts";
import { isHeldMount, noHistory, workerFds } from "./supervision.ts";
import type { Supervision } from "./supervision.ts";
import { TakeOver } from "./take-over.ts";
import { tenantDepth } from "./tenant-paths.ts";
import { WorkerControl } from "./worker-control.ts";

/** What the mounting process tells its worker. */
export interface WorkerConfig extends Omit<MountOptions, "allowOther" | "allowDevices" | "allowSetId" | "hasSupervisor" | "logFile"> {
  /** The file for kept changes that the supervisor has open. */
  readonly changesPath: string | null;
  /** It also accepts the servers of these users. Missing in a mount that 0.5.0 has made. */
  readonly serverUids?: readonly number[];
  /** Empty if the kernel reports syncs and the unmount. A mount that 0.5.0 has made lacks it. */
  readonly whyNoSyncs?: string;
}

/** What the worker answers, once. */
export type WorkerMessage =
  | { readonly type: "ready" }
  | { readonly type: "failed"; readonly code: ErrorCode; readonly message: string; readonly details: CfsError["details"] };

const readAheadBytes = 8 << 20;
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

export async function startWorker(
  config: WorkerConfig,
  writeLog: (line: string) => void,
  supervision: Supervision | null,
): Promise<Worker> {
  const logger = jsonLogger(writeLog, config.logLevel);
  const machineClock = systemClock(fileTime);
  const clock = new SteadyClock(machineClock);
  // First of all, so that a mount which waits for its session is not taken for a dead one.
  const control = await WorkerControl.open({ supervision, clock, logger }, config);
  // A held mount outlives its supervisor, so nothing may end it then.
  const guard = control.isInTree && !isHeldMount ? startAbortGuard(config.mountpoint, logger, supervision?.pid) : null;
  const takeOver = supervision && new TakeOver({ supervision, clock, logger }, config.changesPath);
  const supervised = await takeOver?.prepare(control, config.whyNoSyncs === "");
  const metrics = await serveMetrics(config, logger, supervision);
  const traces = await startTraces(logger, { ...config, service: "cfs-mount", fields: { mountpoint: config.mountpoint } });
  const mayMapDirect = (): boolean => session.negotiated?.flags.includes("directIoAllowMmap") === true;
  const connected = await connectVfs(
    { clock, machineClock, logger },
    {
      ...config,
      supervised,
      name: config.mountpoint,
      isAlone: config.cacheMode === "writeback",
      settings: { ...vfsSettings(config), mayMapDirect },
    },
  );
  const { vfs, remote } = connected;
  clock.onGap = () => remote.checkLeases(); // After a suspend the kernel trusts its caches, and asks nothing.
  const notice = supervision && !isHeldMount ? startDeathNotice(supervision.pid, { ...config, clientId: remote.clientId }, logger) : null;
  const { shown, browsing, passthrough } = await shownVfs(connected, clock, config, supervision?.handOver);
  const [device, kept] = [takeOver?.device ?? new FuseDevice({ fd: workerFds.fuse, ownsFd: true }), takeOver?.requests];
  const served = tracedVfs(withBoundedSyncs({ vfs: shown, clock, logger, ...syncPartsOf(connected) }));
  const session = new FuseSession(
    { vfs: served, device: metrics?.measure(kept ?? device, connected, clock) ?? kept ?? device, kept, clock, logger },
    { ...fuseOptions(config, connected), passthrough: passthrough !== null },
  );
  vfs.load.hints = session;
  const isEvicted = supervision && isHeldMount ? endWithSession(remote, session, supervision.handOver) : (): boolean => false;
  if (!traces) vfs.permits.taker = connected.reader.answerNatively(device.reads(), (bytes, tookMs) => metrics?.countRead(bytes, tookMs));
  await (takeOver ? takeOver.serve(session, vfs) : session.start());
  const { flags } = await session.ready;
  passthrough?.begin(flags.includes("passthrough"));
  if (supervision?.isResumed !== true) await setReadAhead(config.mountpoint, readAheadBytes, logger);
  const calls = control.isInTree ? await serveMountCalls({ ...config, isHeld: isHeldMount, shown, browsing }, connected, logger) : null;
  control.serves(
    () => mountStatus(config, connected, isEvicted() ? evictedReason : session.isShutDown ? shutDownReason : null),
    async (words) => takeOver?.leaveTo(words, connected),
  );
  logger.info("mounted", { mountpoint: config.mountpoint, server: formatServers(config.server), ...waitsOf(config) });
  const ended = session.ended.then(async () => {
    supervision?.wish("end");
    for (const watcher of [guard, notice]) watcher?.close();
    // The next mount needs the address, also while this one still sends its last changes.
    metrics?.close();
    logger.info("unmounted", { mountpoint: config.mountpoint });
    try {
      await using _traces = traces;
      await Promise.all([calls?.close(), connected.close()]);
    } catch (reason) {
      const { text } = CfsError.from(reason);
      logger.error("not all changes of this mount were stored; earlier lines say which", { reason: text });
      control.close(text);
      throw reason;
    }
    control.close("");
    for (const part of [device, clock]) part.close();
  });
  return workerOf(config, connected, session, ended);
}

/**
 * The volumes of an evicted node may be in use elsewhere. So a held mount does not go on with a new
 * session, as others do. Returns whether its first session has ended.
 */
function endWithSession(remote: ConnectedVfs["remote"], session: FuseSession, handOver: HandOver): () => boolean {
  if (handOver.fact("clientId") === undefined) handOver.note("clientId", remote.clientId);
  const [first, listener] = [handOver.fact("clientId"), remote.listener];
  const shutDown = (): void => session.shutDown("the session of the mount has ended");
  remote.listener = listener && {
    ...listener,
    onSessionLost(message) {
      shutDown();
      listener.onSessionLost(message);
    },
  };
  if (remote.clientId !== first) shutDown();
  return () => remote.clientId !== first;
}

function syncPartsOf(connected: ConnectedVfs): Pick<BoundedSyncsParts, "writeBack" | "progress" | "awayMs"> {
  const { remote } = connected;
  return {
    writeBack: () => remote.onFlush(),
    // Later changes pass those of a dark shard, for which a sync may be waiting.
    progress: () => (remote.dark?.isEmpty === false ? 0 : remote.durableSeq),
    awayMs: () => connected.waitingMs(),
  };
}

function waitsOf({
  readOnly,
  hasWriteBehind,
  whyNoSyncs = "an earlier release has made it",
}: WorkerConfig): Pick<MountStatus, "whyChangesWait"> {
  if (readOnly || hasWriteBehind === true || whyNoSyncs === "") return {};
  return { whyChangesWait: `the kernel reports no sync to this mount, because ${whyNoSyncs}` };
}

function workerOf(config: WorkerConfig, connected: ConnectedVfs, session: FuseSession, ended: Promise<void>): Worker {
  const { remote, vfs } = connected;
  const writeBack = (): Promise<void> => writeBackPages(vfs.openForWriting, session);
  remote.onLeaving = writeBack;
  // It also drops the pages. In the other modes the kernel holds only what comes through a map.
  remote.onFlush = config.cacheMode === "writeback" ? writeBack : (): Promise<void> => writeBackPages(vfs.mayBeMapped, session);
  return {
    ended,
    writeBack,
    get isLeftToNext() {
      return connected.isLeftToNext;
    },
    close: () => session.close(),
  };
}

async function serveMetrics(
  { mountpoint, http }: WorkerConfig,
  logger: Logger,
  supervision: Supervision | null,
): Promise<MountMetrics | null> {
  return http && (await import("./mount-metrics.ts")).serveMountMetrics(mountpoint, http, logger, () => supervision?.history ?? noHistory);
}

async function writeBackPages(inos: readonly InodeNumber[], session: FuseSession): Promise<void> {
  await Promise.all(inos.map((ino) => session.invalidate({ kind: "pages", ino, offsetBytes: 0, lengthBytes: 0 })));
}

interface Shown {
  /** What the kernel gets. */
  readonly shown: Vfs;
  readonly browsing: BrowsingVfs;
  readonly passthrough: Passthrough | null;
}

/** Empty if the options allow passthrough. */
function whyNoPassthrough({ cache, cacheMode }: WorkerConfig): string {
  if (cache?.hasPassthrough === false) return "the mount has no --cache-passthrough";
  return cacheMode === "writethrough" ? "" : `the mount has --cache-mode ${cacheMode}`;
}

/** A wrong directory ends the session in order, so that no other mount waits for it. */
async function shownVfs(connected: ConnectedVfs, clock: SteadyClock, config: WorkerConfig, handOver?: HandOver): Promise<Shown> {
  const { vfs, remote, cache, snapshotOptions } = connected;
  const { subdir = "/" } = config;
  const browsing = new BrowsingVfs(vfs, new SnapshotFiles(remote, clock, vfs, snapshotOptions), handOver);
  if (cache !== null) cache.whyNoPassthrough = whyNoPassthrough(config);
  const passthrough =
    cache?.whyNoPassthrough === "" ? new Passthrough({ vfs: browsing, cache, clock, deviceFd: workerFds.fuse, handOver }) : null;
  try {
    const below = subdir.split("/").slice(1 + tenantDepth(remote.top, subdir));
    const shown = await subtreeVfs(passthrough?.vfs ?? browsing, `/${below.join("/")}`, vfs.root, subdir, handOver);
    return { shown, browsing, passthrough };
  } catch (reason) {
    await connected.close();
    throw reason;
  }
}

function vfsSettings({ flags, readOnly, cacheMode }: WorkerConfig): CachedVfsSettings {
  return {
    ...atimeSettings(flags),
    isReadOnly: readOnly,
    kernelOwnsTimes: cacheMode === "writeback",
    bypassPageCache: cacheMode === "none",
    pageBytes: kernelPageBytes(),
    folioBytesMax: folioBytesMaxOf(release(), kernelPageBytes()),
    mayPassWrites: !expiresLoosely(release()),
  };
}

function fuseOptions(config: WorkerConfig, connected: ConnectedVfs): SessionOptions {
  return {
    allowedIds: connected.ids,
    isOutOfReach: () => connected.waitingMs() > outOfReachMs,
    beforeRequests: () => connected.remote.checkLeases(),
    readOnly: config.readOnly,
    mayShutDown: !isHeldMount,
    writebackCache: config.cacheMode === "writeback",
    // Where writes pass by the kernel's inode, what it executes asks for the mode once more: see
    // open-files.ts.
    explicitInvalidation: config.cacheMode !== "none",
    awaited: awaitedChanges(config.flags),
    missesSyncs: waitsOf(config).whyChangesWait !== undefined,
    // The holders of a mount keep its changes without a file.
    areChangesKept: config.readOnly
      ? null
      : () => (isHeldMount ? connected.keeping?.kept.isComplete : connected.keeping?.areKept()) === true,
    presented: config.uid === null && config.gid === null ? null : { uid: config.uid, gid: config.gid },
  };
}

const evictedReason = "the servers have ended its session: every call fails with EIO";
const shutDownReason = "a program has shut it down (FS_IOC_SHUTDOWN): every call fails with EIO until it is unmounted and mounted again";

function mountStatus(config: WorkerConfig, connected: ConnectedVfs, whyShutDown: string | null): MountStatus {
  const { remote, reader, writer, vfs } = connected;
  const { state } = remote;
  return {
    ...startingStatus({ ...config, server: formatServers(config.server) }),
    state: whyShutDown !== null ? "closing" : ({ connected: "connected", connecting: "waiting", closed: "closing" } as const)[state.kind],
    reason: whyShutDown ?? (state.kind === "connecting" ? state.lastError : ""),
    waitingSeconds: connected.waitingMs() / 1000,
    undurableCommands: remote.undurableCount,
    undurableBytes: vfs.holdings.undurableBytes,
    directReadBytes: reader.readBytes,
    nativeReadBytes: reader.nativeBytes,
    directWriteBytes: writer.writtenBytes,
    dataThreads: dataThreadsStatus(connected.threads),
    cache: connected.cache?.status ?? null,
    clientId: remote.clientId,
    ...waitsOf(config),
    ...troublesOf([connected]),
  };
}

/** For the mounting process: why the worker did not start. */
export function failureMessage(reason: unknown): WorkerMessage {
  const error = CfsError.from(reason);
  const { next } = error.details;
  return { type: "failed", code: error.code, message: error.text, details: typeof next === "string" ? { next } : {} };
}
