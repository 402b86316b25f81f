/** A `Vfs` with its session to a server: what a mount and every gateway are built on. */
import { randomBytes } from "node:crypto";
import { hostname } from "node:os";
import { setTimeout as delay } from "node:timers/promises";
import {
  CfsError,
  formatAddress,
  formatServers,
  HostMeter,
  ownVersion,
  SteadyClock,
  systemClock,
  systemRandom,
  tenantIdOf,
} from "@cfs/core";
import type { ClientId, Clock, IdRange, Logger } from "@cfs/core";
import { DataThreads } from "@cfs/native";
import { TransportChoice } from "@cfs/rpc";
import type { ClientSecurity, ServerAddress, TransportOptions } from "@cfs/rpc";
import type { GatewayCard } from "@cfs/session";
import { newChildSession, SessionClient } from "@cfs/session/client";
import type { Refusal, ReplayParts, SessionClientOptions, SessionClientParts } from "@cfs/session/client";
import { isLoopback } from "@cfs/trust";
import { CachedVfs, targetOf } from "@cfs/vfs";
import type { CachedVfsParts, CachedVfsSettings, Conflict, SnapshotOptions } from "@cfs/vfs";
import { BlockCache } from "./cache/block-cache.ts";
import { memoryOf, settingsWithCache } from "./cache/cache-memory.ts";
import type { CacheOptions } from "./cache/cache-options.ts";
import { openDiskStore } from "./cache/disk-store.ts";
import { ClusterWays } from "./cluster-ways.ts";
import { dataThreadCount } from "./data-threads.ts";
import type { BlockLinksParts } from "./direct/block-links.ts";
import { DirectReads } from "./direct/direct-reads.ts";
import { DirectWrites } from "./direct/direct-writes.ts";
import { PackMemory } from "./direct/pack-memory.ts";
import { readAheadBytesMax } from "./direct/read-ahead.ts";
import { ReadCache } from "./direct/read-cache.ts";
import { type Keeping, keepChanges } from "./kept-files.ts";
import { replayLeft } from "./left-changes.ts";
import { OwnCertificate } from "./own-certificate.ts";
import type { OwnCertificateParts } from "./own-certificate.ts";
import { PayloadMemory } from "./payload-memory.ts";
import { RefusedChanges } from "./refused-changes.ts";
import { resumeSession } from "./resumed-session.ts";
import type { OpenedSession, Supervised } from "./resumed-session.ts";
import { hasIdentityToken } from "./trade-identity.ts";
import { untilAdmitted } from "./until-admitted.ts";

export interface ConnectOptions extends TransportOptions {
  readonly server: ServerAddress;
  /** The directory that has the certificates of this machine. */
  readonly home: string;
  /**
   * For a process of a server, instead of `home`. Such a client keeps no changes for a later one.
   */
  readonly nodeSecurity?: () => ClientSecurity | null;
  /** What `cfs admin client list` shows as the mount point. */
  readonly name: string;
  /** What it shows as the machine. Default: the host name. */
  readonly host?: string | undefined;
  /** What `cfs admin gateway list` shows. It is read for each report. */
  readonly gateway?: GatewayCard | undefined;
  /** No other client may use the file system meanwhile. Default false. */
  readonly isAlone?: boolean;
  /** This client packs and encodes large writes to a cluster itself. Default true. */
  readonly hasDirectWrites?: boolean;
  /** So many data threads may start. Default: CFS_DATA_THREADS, or by the cores. */
  readonly dataThreads?: number | undefined;
  /** Syncs that arrive in one turn of the event loop share a message. Default false. */
  readonly gathersSyncs?: boolean;
  /** Memory for the results of small reads. Default: none. */
  readonly readCacheBytes?: number;
  /** A cache of file data on a local disk. Default: none. */
  readonly cache?: CacheOptions | undefined;
  /** If the process dies, no later client sends its changes: its user repeats the command. */
  readonly isRepeatable?: boolean;
  /** The process ends with its server. After a crash of both, its session ends by itself. */
  readonly isChild?: boolean | undefined;
  /** Names each session. Default: a random id. */
  readonly newClientId?: (() => ClientId) | undefined;
  readonly settings?: CachedVfsSettings;
  readonly supervised?: Supervised | undefined;
}

export interface ConnectedVfs {
  readonly vfs: CachedVfs;
  /**
   * Call `remote.checkLeases()` before each batch of requests, because the process may have been
   * paused.
   */
  readonly remote: SessionClient;
  readonly reader: DirectReads;
  readonly writer: DirectWrites;
  /** Undefined if the event loop has to move all bytes. */
  readonly threads: DataThreads | undefined;
  readonly cache: BlockCache | null;
  /** For the `SnapshotFiles` of this session. */
  readonly snapshotOptions: SnapshotOptions;
  readonly ways: Pick<ClusterWays, "call" | "openCalls" | "detours" | "servers">;
  /** False when the certificate of this machine does not allow it to act as root. */
  readonly mayBeRoot: boolean;
  /** The users and groups that it may act as. Null: all. */
  readonly ids: IdRange | null;
  /** For how long the server has been away; 0 while it answers. */
  readonly waitingMs: () => number;
  /** Null if no change outlives this process. */
  readonly keeping: Keeping | null;
  /** The server is away, and the next client on this machine will send what it lacks. */
  readonly isLeftToNext: boolean;
  /** Waits until everything is durable, and ends the session. */
  close(): Promise<void>;
}

const connectTimeoutMs = 5_000;
const retryMs = 200;
/** The way through a single server takes less CPU time in all. With few cores, that counts. */
const singleThreadsMin = 4;
const enrolAgainMs = 2_000;

/** Connects with clocks of its own. The process stays alive until the session is closed. */
export async function connectGateway(logger: Logger, options: ConnectOptions): Promise<ConnectedVfs> {
  using stack = new DisposableStack();
  const machineClock = systemClock();
  const clock = stack.use(new SteadyClock(machineClock));
  // While the server is away there is no socket, and the timers of a Clock hold no process.
  stack.use(setInterval(() => undefined, 3_600_000));
  const connected = await connectVfs({ clock, machineClock, logger }, options);
  const [{ close }, held] = [connected, stack.move()];
  return Object.assign(connected, { close: () => close().finally(() => held.dispose()) });
}

function randomClientId({ isChild = false }: ConnectOptions): ClientId {
  return isChild ? newChildSession(systemRandom()) : (randomBytes(16).toString("hex") as ClientId);
}

function sessionOptionsOf(options: ConnectOptions, certificate: OwnCertificate | null): SessionClientOptions {
  const { server, name, host = hostname(), isAlone = false, isRepeatable } = options;
  const rights = { tenantId: tenantIdOf(certificate?.grants), ids: certificate?.ids ?? null };
  return { server: formatServers(server), host, mountpoint: name, retryMs, isAlone, isRepeatable, rights };
}

/** Without the changes that the front end repeats, or whose close will still report the error. */
function confirmedOf(refusal: Refusal, vfs: CachedVfs | null): Refusal {
  const changes = refusal.changes.filter(({ command }) => {
    if (vfs?.conflicts.isRepeated(command, []) === true) return false;
    const ino = targetOf(command);
    return refusal.hasSessionEnded || !("mayFail" in command || (ino !== 0 && vfs?.isOpenForWriting(ino) === true));
  });
  return { ...refusal, changes };
}

/** A worker that takes over in a new pod has no certificate yet. It waits as for its session. */
async function keepCertificate(parts: OwnCertificateParts, { home, server, supervised }: ConnectOptions): Promise<OwnCertificate | null> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await OwnCertificate.keep(parts, home, server, { timeoutMs: connectTimeoutMs, renewsLater: supervised?.isResumed });
    } catch (reason) {
      if (supervised?.isResumed !== true || !hasIdentityToken() || !(reason instanceof CfsError)) throw reason;
      if (isFirst) parts.logger.warn("this worker waits for a certificate", { reason: reason.text });
      supervised.onWaiting(reason.text);
      await delay(enrolAgainMs);
    }
  }
}

export async function connectVfs(
  { clock, machineClock, logger }: { readonly clock: Clock; readonly machineClock: Clock; readonly logger: Logger },
  options: ConnectOptions,
): Promise<ConnectedVfs> {
  const [threadsMax, memory] = [dataThreadCount(options.dataThreads), new PayloadMemory(clock, readAheadBytesMax() + (8 << 20))];
  const choice = await TransportChoice.open({ clock, logger, random: systemRandom() }, options);
  const { nodeSecurity, home, server, supervised } = options;
  const handOver = supervised?.handOver;
  const certificate = nodeSecurity ? null : await keepCertificate({ clock, logger }, options);
  const ways = new ClusterWays({ clock, logger, pool: memory, choice, certificate, nodeSecurity, handOver, home }, server);
  const keeping = supervised?.keeping ?? (options.settings?.isReadOnly === true || nodeSecurity ? null : keepChanges(logger));
  const ids = certificate?.ids ?? null;
  const { remote, tell, refused, serve } = await openSession(
    {
      connect: ways.session,
      onServers: ways.learn,
      programVersion: ownVersion(),
      clock,
      machineClock,
      logger,
      afterTurn: options.gathersSyncs === true ? setImmediate : undefined,
      give: (buffer) => memory.release(buffer),
      newClientId: () => randomClientId(options),
    },
    { ways, certificate, keeping },
    options,
  ).catch(async (reason: unknown) => {
    if (supervised?.isResumed !== true) keeping?.end();
    await ways.close();
    await certificate?.close();
    throw reason;
  });
  const direct = openDirect({ remote, memory, clock, logger, connect: ways.blocks }, threadsMax, server);
  if (options.hasDirectWrites !== false) remote.sender = direct.writer;
  const inherited = tell && { durableSeq: remote.durableSeq, lastSeq: keeping?.kept.lastSeq ?? 0 };
  const { vfs, cache, snapshotOptions } = openVfs(
    { remote, reader: direct.reader, clock: remote.time.stamping(clock), logger, slabs: keeping?.kept, ids, handOver, inherited },
    options,
  );
  serve(vfs);
  tell?.(vfs);
  return {
    vfs,
    remote,
    ...direct,
    cache,
    snapshotOptions,
    ways,
    mayBeRoot: certificate === null || certificate.ids === null,
    ids,
    waitingMs: () => (remote.state.kind === "connecting" ? clock.monotonicMs() - remote.state.sinceMs : 0),
    keeping,
    get isLeftToNext() {
      return remote.state.kind === "connecting" && refused.areKept && (remote.undurableCount === 0 || keeping?.areKept() === true);
    },
    async close() {
      const [closed] = await Promise.allSettled([vfs.close(), cache?.close()]);
      await refused.close();
      // After a conflict the session still ends in order. What the server lacks stays for the next
      // mount.
      if (closed.status === "fulfilled" || (remote.state.kind === "connected" && remote.undurableCount === 0)) {
        for (const part of [remote, direct.reader, direct.writer, ways, certificate]) await part?.close();
        direct.threads?.close();
        keeping?.end();
      }
      if (closed.status === "rejected") throw closed.reason;
    },
  };
}

function openDirect(
  parts: BlockLinksParts & Pick<ConnectedVfs, "remote">,
  threadsMax: number,
  server: ServerAddress,
): Pick<ConnectedVfs, "reader" | "writer" | "threads"> {
  const threads = threadsMax > 0 ? new DataThreads(threadsMax) : undefined;
  const singleAddress = threadsMax >= singleThreadsMin ? formatAddress(server) : undefined;
  const reader = new DirectReads({ ...parts, threads, singleAddress, nodesTakeTraces: () => parts.remote.nodesTakeTraces });
  // Parity would take a third of the link to a single server on another machine.
  const nearAddress = threads !== undefined && isLoopback(server.host) ? formatAddress(server) : undefined;
  return {
    threads,
    reader,
    writer: new DirectWrites({ ...parts, threads, singleAddress: nearAddress, packMemory: new PackMemory(parts.clock) }),
  };
}

function openVfs(
  parts: CachedVfsParts & Pick<ConnectedVfs, "remote" | "reader">,
  { cache: local, readCacheBytes, isAlone, settings, gateway }: ConnectOptions,
): Pick<ConnectedVfs, "vfs" | "cache" | "snapshotOptions"> {
  const reader = readCacheBytes === undefined ? parts.reader : new ReadCache(parts.reader, readCacheBytes, parts.remote);
  const cache = local && new BlockCache({ ...parts, store: openDiskStore(parts, local) }, local);
  const meter = new HostMeter(parts.clock);
  parts.remote.frontReport = () => ({ host: meter.now, gateway: gateway ?? null });
  if (cache) parts.remote.cacheReport = () => ({ ...cache.status, hasTrouble: cache.status.trouble !== "" });
  const vfs = new CachedVfs({ ...parts, reader, cache, isShared: isAlone !== true }, local ? settingsWithCache(settings, local) : settings);
  return {
    vfs,
    cache: cache ?? null,
    snapshotOptions: { cache, reader: parts.reader, extraBytes: local && memoryOf(local).snapshotBytes },
  };
}

interface OwnSession extends OpenedSession {
  readonly refused: RefusedChanges;
  /** Gives the vfs the conflicts of the changes that other sessions of this client have brought. */
  readonly serve: (vfs: CachedVfs) => void;
}

/**
 * What a client left that was killed here comes first. A client that died elsewhere keeps its
 * session for its lease: the next one waits for the end of it.
 */
async function openSession(
  common: ReplayParts,
  {
    ways,
    certificate,
    keeping,
  }: { readonly ways: ClusterWays; readonly certificate: OwnCertificate | null; readonly keeping: Keeping | null },
  told: ConnectOptions,
): Promise<OwnSession> {
  const [options, conflicts] = [sessionOptionsOf(told, certificate), [] as Conflict[]];
  let served: CachedVfs | null = null;
  const parts: ReplayParts = {
    ...common,
    onConflict: (conflict) => (served === null ? conflicts.push(conflict) : served.conflicts.add(conflict)),
    onRefused: (refusal) => refused.add(confirmedOf(refusal, served)),
  };
  const refused: RefusedChanges = new RefusedChanges(parts, options);
  const own: SessionClientParts = {
    ...parts,
    // Beside a mount that must be alone, no session could save them.
    ...(options.isAlone && { connect: (...where) => Promise.resolve(refused.saving).then(() => parts.connect(...where)) }),
    newClientId: told.newClientId ?? parts.newClientId,
    kept: keeping?.kept ?? null,
    handOver: told.supervised?.handOver,
  };
  const serve = (vfs: CachedVfs): void => {
    served = vfs;
    for (const conflict of conflicts) vfs.conflicts.add(conflict);
  };
  if (told.supervised?.isResumed === true) return { ...(await resumeSession(own, options, told.supervised)), refused, serve };
  return untilAdmitted({ ...parts, pause: () => delay(retryMs) }, async () => {
    await replayLeft(parts, options, () => ways.askClusterId());
    return { remote: await SessionClient.open(own, options), refused, serve };
  }).catch(async (reason: unknown) => {
    await refused.close();
    throw reason;
  });
}
