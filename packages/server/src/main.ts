/**
 * The composition root of a node: everything real is made here, top to bottom in start order; stop
 * is the reverse. What runs on it is in node.ts, and what it runs in one epoch is in
 * service.ts.
 */
import { ClusterTime } from "@cfs/cluster";
import type { JoinOptions } from "@cfs/cluster";
import {
  CfsError,
  cgroupCores,
  jsonLogger,
  mustBeOutsideCfs,
  SteadyClock,
  stopStep,
  systemClock,
  systemRandom,
  usableCoreCount,
  usableMemoryBytes,
  waitAtMost,
} from "@cfs/core";
import type { Logger, LogLevel } from "@cfs/core";
import { BlockThreads, keepScrubbed, keepStateFiles, mustBePrivate, payloadPool, stateDirectories, Tickets } from "@cfs/drives";
import type { DrivePresence, OpenDrives } from "@cfs/drives";
import { shardCountMax } from "@cfs/namespace";
import { fileTime, setWindowBudget, trimMemory } from "@cfs/native";
import type { Admission } from "@cfs/native";
import { acceptServerUsers, RpcServer, TransportChoice } from "@cfs/rpc";
import type { Address, Route, TransportOptions } from "@cfs/rpc";
import { AbandonableIo, DeviceIo, lacksSpace, MirroredKv, RingIo, StateMemory } from "@cfs/storage";
import type { DeviceWish } from "@cfs/storage";
import type { StartTier } from "@cfs/tier";
import { startTraces } from "@cfs/traces";
import type { TraceOptions } from "@cfs/traces";
import { belongToCluster, isLoopback } from "@cfs/trust";
import { noteCluster } from "./cluster-note.ts";
import { openCatalog, openDriveKeys } from "./encrypted-places.ts";
import type { EncryptionOptions } from "./encrypted-places.ts";
import { checkAddress } from "./http/check-address.ts";
import { watchCpuWait } from "./insight/cpu-wait.ts";
import { LoopWatch } from "./insight/loop-watch.ts";
import { mustBeMember, shownLineage, watchMembers } from "./member-check.ts";
import { MemoryTrim } from "./memory-trim.ts";
import { mustHaveLastWrites } from "./missing-drives.ts";
import { Node } from "./node.ts";
import type { NodeOptions, NodeParts } from "./node-parts.ts";
import { openOrJoin } from "./open-or-join.ts";
import { connectionsOfThisProcess } from "./process-limits.ts";
import { DamageReport } from "./report-damage.ts";
import { mustHaveMemory, resourceWarnings } from "./resource-limits.ts";
import { serveHttp } from "./serve-http.ts";
import { openMemory } from "./server-memory.ts";
import type { MemoryOptions, ServerMemory } from "./server-memory.ts";
import { mayNoteBatches, smallFileRule, stemLengthOf } from "./small-file-rule.ts";
import { staleNames } from "./stale-names.ts";
import { StartTimes } from "./start-times.ts";
import { endAtDefects, openWorkerGuard } from "./stopped-workers.ts";
import type { SecretPlace } from "./trust/authority-secret.ts";
import { withKeySecrets } from "./trust/key-secrets.ts";
import { withKmsSecrets } from "./trust/kms-secrets.ts";
import { LockedKeys } from "./trust/locked-keys.ts";
import { NodeTrust, serveAlone } from "./trust/node-trust.ts";
import type { FirstTokens, NodeTrustOptions } from "./trust/node-trust.ts";
import { ownAddress, reachableAt } from "./trust/reachable.ts";
import { trustRoutes } from "./trust/trust-routes.ts";

export interface ServerOptions
  extends
    TransportOptions,
    TraceOptions,
    MemoryOptions,
    EncryptionOptions,
    Omit<NodeTrustOptions, "clusterId" | "nodeId">,
    Pick<
      NodeOptions,
      "acceptsOldDrives" | "isUnattended" | "holdsUpgrade" | "nodeGraceMs" | "sessionKeepMs" | "rebuildBytesPerSecond" | "scrubPeriodMs"
    > {
  /** One directory per drive. New and empty ones make a new cluster, when all of them are. */
  readonly data: readonly string[];
  /** What the command line or the configuration has, if `presentDrivesOf` has made `data` of it. */
  readonly namedData?: readonly string[];
  /** The raw devices of new drives, by their directories. */
  readonly devices?: ReadonlyMap<string, DeviceWish>;
  readonly listen: Address;
  /** Who may connect while there are no certificates. Default: root and the own user. */
  readonly admission?: Admission | undefined;
  /** Where the dashboard, /metrics and /healthz are served; null for nowhere. */
  readonly http: Address | null;
  readonly httpShowsNames?: boolean | undefined;
  readonly logLevel: LogLevel;
  /** Start without the drives that cannot be used. */
  readonly degraded: boolean;
  /**
   * Of a new file system; null: the default. An old one must have as many, where it is not null.
   */
  readonly shardCount: number | null;
  /** For tests: every new directory goes to another shard than its parent. */
  readonly isScattered: boolean;
  /** Such as "rack=r7". */
  readonly labels: readonly string[];
  /** New drives join this cluster; null: they make a new one. */
  readonly join: JoinOptions | null;
  readonly tier?: StartTier;
  /** Threads that answer direct reads; 0: none. Default: one for each core. */
  readonly driveThreads?: number | undefined;
}

export interface RunningServer {
  readonly address: Address;
  /** Number of this node in its cluster. */
  readonly node: number;
  /** Null when nothing is served over HTTP. */
  readonly httpAddress: Address | null;
  /** Null without a dashboard. Without certificates it is a link that signs in. */
  readonly dashboardUrl: () => Promise<string | null>;
  /** Which drives were there when it began to serve. */
  readonly drives: DrivePresence;
  /** Let the first other machines in; null unless the cluster was just made. */
  readonly tokens: FirstTokens | null;
  readonly hasNewTier: boolean;
  /** Resolves when the server has stopped; rejects with what it could not go on from. */
  readonly ended: Promise<void>;
  close(): Promise<void>;
}

const ioCloseWaitMs = 3_000;
/** Where io_uring is refused: three drives that hang leave threads for the others. */
const ioThreads = { threadCount: 64, threadsPerDevice: 16 };

function noStateLeft(): CfsError {
  const next = "the log above names the drives and their errors; bring them back, and start the server again";
  return new CfsError("IO", "no copy of the state is left", { details: { next } });
}

export interface ServerEvents {
  /** Takes a line of the log. */
  readonly writeLog: (line: string) => void;
  /**
   * The server begins to stop; `reason` is what it cannot go on from, null where it was told to.
   */
  readonly onStopping?: (reason: CfsError | null) => void;
  /** The process is this server alone, and a defect ends it. Default: false. */
  readonly ownsProcess?: boolean;
}

export async function startServer(asked: ServerOptions, { writeLog, onStopping, ownsProcess }: ServerEvents): Promise<RunningServer> {
  const logger = jsonLogger(writeLog, asked.logLevel);
  const options = withSafeAddress(asked, logger);
  const [machineClock, random] = [systemClock(fileTime), systemRandom()];
  const [ended, failedEarly] = [Promise.withResolvers<void>(), new AbortController()];
  const [times, time] = [new StartTimes(machineClock), new ClusterTime(machineClock, logger)];
  await using stack = new AsyncDisposableStack();
  // Deadlines count time in which this process ran; those of drives only time in which one of them
  // answered.
  const clock = stack.use(new SteadyClock(time, { isPatient: true, isWatched: true }));
  const driveClock = stack.use(new SteadyClock(machineClock));
  const startedMs = clock.monotonicMs();

  const [connectionsMax, choice] = [await checkMachine(options), await TransportChoice.open({ clock, logger, random }, options)];
  const atStop = (what: string, step: () => Promise<void>): void =>
    stack.defer(() => stopStep({ clock: machineClock, logger }, what, step()));
  const { spareFiles, ...memory } = openMemory(machineClock, logger, options);
  const { io, keys } = await openIo(atStop, { ...memory, clock, machineClock, random, logger }, options);
  const { drives, shardCount } = await openOrJoin({ io, keys, random, clock, logger }, options);
  stack.defer(() => drives.close());
  await mustHaveLastWrites(logger, options, drives);
  stack.use(await startTraces(logger, { ...options, service: "cfs-server", fields: { node: drives.node } }));
  if (ownsProcess === true) endAtDefects(drives.list, keys);
  const guard = await openWorkerGuard(drives.list, keys, logger, clock.watches);
  times.done("drivesMs");
  let onStateFailed = (_directory: string): void => undefined;
  const freeOldState = await keepStateFiles(logger, await stateDirectories(drives.list, drives.plan));
  const damage = new DamageReport({ clock, keys, logger, drives, admission: options.admission }, options.listen);
  const store = await damage.of(openState({ ...memory, clock: driveClock, keys, random, logger }, drives, (path) => onStateFailed(path)));
  atStop("the state", keepScrubbed({ clock, logger }, store));
  times.done("stateMs");
  let onFailed = (reason: CfsError): void => failedEarly.abort(reason);
  let trust: NodeTrust | null = null;
  const catalog = openCatalog(stack, { clock, logger }, drives, options);
  const machine = { catalog, io, keys, store, drives, clock, machineClock, driveClock, random, logger, choice, guard, trust: () => trust };
  const looks = openLooks(stack, machine, options);
  const parts = { ...machine, ...memory, time, ...looks, ...openDirectReads(stack, machine, { ...options, ...memory, connectionsMax }) };
  const opening = Node.open(parts, { ...options, shardCount, startedMs, connectionsMax, spareFiles }, (reason) => onFailed(reason));
  const node = await damage.of(opening, store);
  atStop("this node", () => node.close());
  onStateFailed = (path) => (store.directories.length > 0 ? node.stateFailed(path) : onFailed(noStateLeft()));
  await freeOldState();
  times.done("engineMs");
  const hasNewTier = options.tier !== undefined && (await node.startTier(options.tier));
  trust = await openTrust(node, parts, options);
  atStop("the audit log", () => trust?.close() ?? Promise.resolve());
  const http = stack.adopt(await serveHttp(node, parts, options, adminCallsOf(node, parts, options)), (service) => service.close());
  let onShutdown = (): void => undefined;
  const rpc = await listen(node, parts, { ...options, connectionsMax, routes: http.routes, onShutdown: () => onShutdown() });
  atStop("connections", () => rpc.close());
  stack.use(http.openTransfers(rpc.address));
  node.start(rpc.address, ownAddress(rpc.address, options.advertise));
  const tokens = trust === null ? serveAlone(rpc, options.home, logger) : await trust.serve(rpc);
  stack.defer(watchMembers(node.memberView, options.seeds ?? [], (reason) => onFailed(reason)));
  failedEarly.signal.throwIfAborted();
  watchThisProcess(stack, node, parts, options);
  times.done("servicesMs");
  const { clusterId, node: number, list } = drives;
  logger.info(node.isServing ? "serving" : "running", { ...rpc.address, node: number, drives: list.length, clusterId, ...times.fields });
  const close = stopOnce(stack.move(), { logger, node, store, onStopping });
  onFailed = (error) => {
    if (node.fatal !== null) return;
    logger.error("the server cannot continue", { reason: error.message });
    node.fatal = error.message;
    Promise.allSettled([close(error)]).then(() => ended.reject(error), ended.reject);
  };
  onShutdown = () => void close().then(ended.resolve, ended.reject);
  const running = { address: rpc.address, httpAddress: http.address, node: number, drives: node.drives, tokens, hasNewTier };
  return { ...running, dashboardUrl: http.dashboardUrl, ended: ended.promise, close: () => close().then(ended.resolve) };
}

async function openIo(
  atStop: (what: string, step: () => Promise<void>) => void,
  { budget, clock, machineClock, random, logger }: Pick<NodeParts, "budget" | "clock" | "machineClock" | "random" | "logger">,
  options: ServerOptions,
): Promise<Pick<NodeParts, "io" | "keys">> {
  const below = new DeviceIo({ io: await RingIo.open({ poolBytes: budget.poolBytes, ...ioThreads }), clock: machineClock, logger });
  // Requests to a drive that hangs are given up with the process.
  atStop("requests to the drives", () => waitAtMost(machineClock, ioCloseWaitMs, below.shutDown()));
  const keys = await openDriveKeys({ io: below, clock, random, logger }, options);
  const io = new AbandonableIo(keys.io);
  logger.info("disk access", { by: io.description, isEncrypted: keys.isOn });
  return { io, keys };
}

/** What this server finds out about itself, for its report. */
function openLooks(
  stack: AsyncDisposableStack,
  parts: Pick<NodeParts, "clock" | "machineClock" | "logger" | "drives">,
  options: ServerOptions,
): Pick<NodeParts, "loopWatch" | "lockedKeys"> {
  const loopWatch = stack.use(new LoopWatch({ clock: parts.machineClock, logger: parts.logger, cpuMs: ownCpuMs }));
  return { loopWatch, lockedKeys: new LockedKeys(parts, secretPlaceOf(parts, options)) };
}

function openDirectReads(
  stack: AsyncDisposableStack,
  { io, clock, logger, trust }: Pick<NodeParts, "io" | "clock" | "logger" | "trust">,
  options: Pick<ServerOptions, "driveThreads"> & Pick<NodeParts, "budget" | "threadFiles"> & { readonly connectionsMax: number },
): Pick<NodeParts, "tickets" | "blockThreads"> {
  const tickets = new Tickets({ clock, secret: () => trust()?.gossipKeys[0] ?? null });
  // A thread takes up to four descriptors from those that are kept for local connections.
  const threadCount = Math.min(options.driveThreads ?? usableCoreCount(), Math.floor(options.connectionsMax / 16));
  const { transferBytes } = options.budget;
  const blockThreads = new BlockThreads({ io, tickets, clock, logger }, { threadCount, transferBytes, filesMax: options.threadFiles });
  stack.defer(() => blockThreads.close());
  setWindowBudget(transferBytes / 2);
  logger.info("reads of mounts", { by: blockThreads.description });
  return { tickets, blockThreads };
}

/** Null where the server serves this machine alone. */
async function openTrust(
  node: Node,
  { drives, keys, time: clock, random, logger, blockThreads }: NodeParts,
  options: ServerOptions,
): Promise<NodeTrust | null> {
  const { clusterId, nodeId, list } = drives;
  const paths = (): string[] => list.map(({ path }) => path);
  const onRenewed = (): void => blockThreads.renewKey();
  const trust = await NodeTrust.open(
    { log: node.trustLog, keys, clock, time: clock, random, logger, paths, onRenewed },
    { ...options, clusterId, nodeId },
  );
  if (trust !== null) await noteCluster(logger, options.home, drives);
  return trust;
}

interface ListenOptions extends Pick<ServerOptions, "home" | "authoritySecret" | "advertise" | "seeds" | "admission"> {
  readonly listen: Address;
  readonly connectionsMax: number;
  readonly routes: readonly Route[];
  readonly onShutdown: () => void;
}

function secretPlaceOf(
  { drives }: Pick<NodeParts, "drives">,
  { home, authoritySecret }: Pick<ListenOptions, "home" | "authoritySecret">,
): SecretPlace {
  return { home, clusterId: drives.clusterId, file: authoritySecret };
}

/** A command and a browser get the same handlers. */
function adminCallsOf(
  node: Node,
  parts: NodeParts,
  options: Pick<ListenOptions, "home" | "authoritySecret">,
  onShutdown: () => void = () => undefined,
): ReturnType<Node["adminCalls"]> {
  const place = secretPlaceOf(parts, options);
  const sealing = { random: parts.random, audit: parts.trust()?.audit ?? null };
  return withKmsSecrets(sealing, place, withKeySecrets(sealing, place, node.adminCalls(onShutdown)));
}

/** The port for mounts, commands and other nodes. */
async function listen(node: Node, parts: NodeParts, options: ListenOptions): Promise<RpcServer> {
  const { listen: address, connectionsMax, routes, onShutdown, admission } = options;
  await mustBeMember(node.memberView, options.seeds);
  const { clock, io, choice } = parts;
  const trust = parts.trust();
  const trusting = trustRoutes(clock, trust, () => node.clients);
  const admin = adminCallsOf(node, parts, options, onShutdown);
  return RpcServer.listen({ clock, choice, pool: payloadPool(io.pool), security: trust?.check ?? null, admission }, address, {
    onConnection: (connection, service) => node.accept(connection, service),
    routes: [...node.routes(admin), ...trusting, ...routes],
    lineage: () => shownLineage(node.memberView, parts.drives.clusterId),
    misdirected: staleNames(node.memberView.replicas, reachableAt(address, options.advertise)),
    connectionsMax,
  });
}

function hasCertificates({ data, isInit, join }: ServerOptions): boolean {
  return isInit || (join?.token ?? null) !== null || belongToCluster(data);
}

/** Without certificates, nothing proves who connects from another machine. */
export function withSafeAddress(options: ServerOptions, logger: Logger): ServerOptions {
  const { host, port } = options.listen;
  if ((host !== "0.0.0.0" && host !== "::") || hasCertificates(options)) return options;
  const next = "for other machines, make a cluster of it, with its data: cfs server init --data DIR";
  logger.warn("this server has no certificates, so it listens on 127.0.0.1 only", { asked: host, next });
  return { ...options, listen: { host: "127.0.0.1", port } };
}

/** Before any drive is touched. Returns how many connections the server may take. */
export async function checkMachine(options: ServerOptions): Promise<number> {
  const { data, listen, http, shardCount } = options;
  mustBeOutsideCfs(data);
  mustHaveMemory(usableMemoryBytes());
  if (hasCertificates(options)) await mustBePrivate(data);
  else if (!isLoopback(listen.host)) {
    throw new CfsError("INVALID", `only a cluster is reached from other machines, and --listen is ${listen.host}`, {
      details: { next: "make a cluster of this server, with its data: cfs server init --data DIR" },
    });
  }
  if (shardCount !== null && (shardCount < 1 || shardCount > shardCountMax))
    throw new CfsError("INVALID", `a file system has 1 to ${shardCountMax} shards, and --shards is ${shardCount}`);
  // Whoever may do everything with this server may also run another one of its cluster.
  acceptServerUsers(options.admission?.allowedUids ?? []);
  const connectionsMax = connectionsOfThisProcess(data.length);
  await checkAddress(listen);
  if (http === null) return connectionsMax;
  await checkAddress(http);
  if (http.port !== 0 && http.port === listen.port && http.host === listen.host) {
    throw new CfsError("INVALID", `--listen and --http are both ${listen.host}:${listen.port}; give one of them another port`);
  }
  return connectionsMax;
}

function watchThisProcess(stack: AsyncDisposableStack, node: Node, parts: NodeParts, { index }: ServerOptions): void {
  const { clock, logger, loopWatch, lockedKeys } = parts;
  stack.defer(lockedKeys.watch(() => node.trustLog.book));
  const resources = { memoryBytes: usableMemoryBytes(), cores: cgroupCores(), indexBytes: index?.memoryBytes ?? 0 };
  for (const { message, next } of resourceWarnings(resources)) logger.warn(message, { next });
  loopWatch.start();
  stack.adopt(watchCpuWait({ clock, logger }), (looks) => looks.close());
  stack.use(new MemoryTrim({ clock, logger, residentBytes: process.memoryUsage.rss, trim: trimMemory }));
}

function ownCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

export async function openState(
  {
    clock,
    keys,
    random,
    logger,
    stateMemory = new StateMemory(),
  }: Pick<NodeParts, "clock" | "keys" | "random" | "logger"> & Partial<ServerMemory>,
  drives: OpenDrives,
  onFailed: (directory: string) => void,
): Promise<MirroredKv> {
  return MirroredKv.open(
    { clock, log: logger, notes: { random, isAllowed: mayNoteBatches, stemLengthOf } },
    await stateDirectories(drives.list, drives.plan),
    {
      onMemberFailed: (directory, error) => {
        logger.error("a copy of the state failed", { directory, reason: error.message });
        onFailed(directory);
      },
      onResync: (directory, entries, isDone) => logger.info("filling a copy of the state", { directory, entries, isDone }),
    },
    {
      storeId: drives.nodeId,
      memory: stateMemory,
      keyOf: (directory) => keys.stateKeyOf(directory),
      valueRuleOf: smallFileRule,
    },
  ).catch((cause: unknown) => {
    if (!lacksSpace(cause)) throw cause;
    const { code, text } = CfsError.from(cause);
    const next = "free 32 MiB on each drive, or raise the quota, and start again; delete no file of cfs";
    throw new CfsError(code, `the drives have no space to open the state: ${text}`, { cause, details: { next } });
  });
}

interface StopParts {
  readonly logger: Logger;
  readonly node: Node;
  readonly store: MirroredKv;
  readonly onStopping: ServerEvents["onStopping"];
}

/** However often it is asked for, and by whom. */
function stopOnce(stack: AsyncDisposableStack, { onStopping, ...parts }: StopParts): (reason?: CfsError) => Promise<void> {
  let stopping: Promise<void> | null = null;
  return (reason) => {
    if (stopping === null) onStopping?.(reason ?? null);
    stopping ??= stop(stack, parts);
    return stopping;
  };
}

async function stop(stack: AsyncDisposableStack, { logger, node, store }: Omit<StopParts, "onStopping">): Promise<void> {
  store.endWaitsForSpace();
  try {
    // Mounts first send what they have.
    if (node.fatal === null) await node.farewell();
    await stack.disposeAsync();
    logger.info("stopped");
  } catch (reason) {
    // The next start takes from the journal what the state lacks, as after a kill.
    if (await store.flush({ sync: true }).then(() => false, lacksSpace))
      return logger.warn("stopped while the drives had no space for the state; the journal has all that was acknowledged");
    logger.error("stopping failed", { reason: CfsError.from(reason).message });
    throw reason;
  }
}
