/** Builds an NFS gateway from its parts, in start order. It stops in the reverse order. */
import { createHmac } from "node:crypto";
import { accessSync, constants, existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { addSessionMetrics, cacheStatusOf } from "@cfs/client";
import { CfsError, shellWord, sparingLogger, SteadyClock, systemClock, systemRandom } from "@cfs/core";
import type { CallFigures, Logger } from "@cfs/core";
import type { FrontEndMetrics } from "@cfs/metrics";
import { Admission, pollBeforeSleep } from "@cfs/native";
import type { Caller, Time } from "@cfs/vfs";
import { poolThreadsPerDisk } from "../directory/pool-share.ts";
import { canActAsOthers, mayReach } from "../directory/system-calls.ts";
import { checkKerberos } from "../kerberos/kerberos-config.ts";
import { HeldUntil, outwait } from "../locks/held-until.ts";
import { NfsServer } from "../nfs-server.ts";
import type { ServerIdentity } from "./service.ts";
import { BufferPool } from "../rpc/buffer-pool.ts";
import { mayExecute, mayRead, mayWrite } from "../shares/file-tree.ts";
import { Share } from "../shares/share.ts";
import { checkStoreDirectory } from "../store/local-store.ts";
import type { GatewayConfig, ShareConfig } from "./gateway-config.ts";
import { askGateway, serveControl } from "./gateway-control.ts";
import type { GatewayReport } from "./gateway-control.ts";
import { addGatewayMetrics } from "./gateway-metrics.ts";
import { joinPeers } from "./gateway-peers.ts";
import { keyAt, makePrivateDirectory, openLockRecords } from "./gateway-state.ts";
import { openHeldRecord } from "./held-record.ts";
import { keepVerifiers } from "./kept-verifiers.ts";
import { storageOf, StoreRegistry } from "./store-registry.ts";

export interface ServedShare {
  readonly name: string;
  readonly squash: ShareConfig["squash"];
  readonly anonymousUid: number;
  /** What root of a client may do in the top directory. */
  readonly rootMay: "write" | "read" | "nothing";
}

export interface NfsGateway extends AsyncDisposable {
  readonly shares: readonly ServedShare[];
  /** The programs that clients do not find through port 111; null if the gateway did not try. */
  readonly unannounced: readonly string[] | null;
  readonly graceSeconds: number;
  /** Resolves with the reason when a store cannot go on. */
  readonly failed: Promise<unknown>;
}

const nobody = 65_534;
/** Covers the next call of a client nearby, and a sync of a fast disk. */
const pollMicros = 300;

/** Throws what is wrong with the directories of a configuration. It changes nothing. */
export function checkPlaces({ stores, shares, stateDirectory, cache }: GatewayConfig): void {
  for (const store of stores.values()) if (store.type === "disk") checkStoreDirectory(store.path);
  for (const store of stores.values()) if (store.type === "module") checkModule(store.path, shares);
  for (const { source } of shares) {
    if (!("directory" in source)) continue;
    const path = source.directory;
    const found = statSync(path, { throwIfNoEntry: false });
    if (found === undefined)
      throw new CfsError("NOT_FOUND", `${path} does not exist`, { details: { next: `make it first: mkdir -p ${shellWord(path)}` } });
    if (!found.isDirectory()) throw new CfsError("NOT_DIRECTORY", `${path} is not a directory`);
    accessSync(path, constants.R_OK | constants.X_OK);
    if (cache !== undefined && leadsThrough(cache.directory, realpathSync(path))) {
      throw new CfsError("INVALID", `${path} contains the cache ${cache.directory}, which has the data of all users`, {
        details: { next: "keep the cache outside of the share: --cache-dir DIRECTORY" },
      });
    }
    // Only for root does the kernel open a forged handle outside of the share.
    if (canActAsOthers && realpathSync(path) !== "/" && leadsThrough(stateDirectory, realpathSync(path))) {
      throw new CfsError("INVALID", `${path} contains ${stateDirectory}, whose key would let clients reach files outside of the share`, {
        details: { next: "keep the state outside of the share: --state DIRECTORY" },
      });
    }
  }
}

/** It does not run the module. */
function checkModule(path: string, shares: GatewayConfig["shares"]): void {
  if (!existsSync(path) || !statSync(path).isFile()) {
    const next = 'give "path" the JavaScript or TypeScript file of the store';
    throw new CfsError("NOT_FOUND", `the module ${path} is no file`, { details: { next } });
  }
  for (const { source, isReadOnly, name } of shares) {
    if (isReadOnly || !("directory" in source) || !existsSync(source.directory) || !leadsThrough(path, realpathSync(source.directory)))
      continue;
    const next = "keep the module outside of the share";
    throw new CfsError("INVALID", `clients of ${name} could change ${path}, which the gateway runs`, { details: { next } });
  }
}

/** `path` need not exist. `directory` has no symlinks. */
function leadsThrough(path: string, directory: string): boolean {
  if (existsSync(path) && `${realpathSync(path)}/`.startsWith(`${directory}/`)) return true;
  return path !== dirname(path) && leadsThrough(dirname(path), directory);
}

/** `signal` ends the wait for a service that another gateway has. */
export async function startNfsGateway(config: GatewayConfig, logger: Logger, home: string, signal: AbortSignal): Promise<NfsGateway> {
  const { stateDirectory, port } = config;
  checkPlaces(config);
  // libuv reads this when it first needs a thread. The gateway keeps four for its own files.
  process.env["UV_THREADPOOL_SIZE"] ??= String(4 + poolThreadsPerDisk * new Set(config.shares.map(({ source }) => storageOf(source))).size);
  await checkKerberos(config.kerberos);
  const admission = await Admission.of(config.allowedUsers);
  await makePrivateDirectory(stateDirectory);
  const other = await askGateway(config);
  if (other !== null) {
    const next = "stop it, or choose another port: --listen :PORT; one gateway serves several shares with --config FILE";
    throw new CfsError("ADDRESS_IN_USE", `a gateway runs on port ${port} already (process ${other.pid})`, { details: { next } });
  }
  await using owner = new AsyncDisposableStack();
  const metrics = await serveMetrics(owner, config, logger);
  const machineClock = systemClock(risingTime());
  const clock = owner.use(new SteadyClock(machineClock));
  const heldRecord = await openHeldRecord(owner, sparingLogger(logger, clock), join(stateDirectory, `held-${port}`));
  await outwait(machineClock, heldRecord);
  const pool = new BufferPool();
  const failure = Promise.withResolvers<unknown>();
  const stores = new StoreRegistry({ clock, machineClock, logger, pool, home, owner, onFailure: failure.resolve }, config);
  const shares: Share[] = [];
  for (const share of config.shares) shares.push(await openShare(stores, share, metrics?.calls));
  const peersParts = { stores, shares, clock, logger, owner, signal, onFailure: failure.resolve };
  const { serverName, records, wasReserved, layouts, offer } = await joinPeers(peersParts, config, await ownIdentity(config));
  const reserved = wasReserved === true ? (config.peers?.shares ?? []) : [];
  const exposed = config.shares.filter((share) => hasOtherUsers(config, share) && !reserved.includes(share.name));
  const held = new HeldUntil(
    machineClock,
    heldRecord,
    shares.filter(({ options }) => exposed.some(({ name }) => name === options.name)),
  );
  await keepVerifiers(owner, logger, join(stateDirectory, `verifiers-${port}`), shares);
  // Clients have applied their own.
  process.umask(0);
  const server = await NfsServer.open(
    { shares, admission, records, held, layouts, pool, clock, random: systemRandom(), logger, calls: metrics?.calls },
    { ...config, serverName, ...descriptorLimits(config) },
  );
  owner.defer(() => server.close());
  offer?.();
  const report = (): GatewayReport => ({
    ...server.report(),
    ...stores.troubles,
    pid: process.pid,
    cache: cacheStatusOf(stores.sessions),
    undurableBytes: stores.undurableBytes,
    service: config.peers?.service ?? null,
    pnfs: layouts?.report() ?? null,
  });
  await serveControl(owner, config, { report, disconnect: (address) => server.disconnect(address) });
  if (metrics !== null) {
    addGatewayMetrics(metrics.set, report);
    addSessionMetrics(metrics.set, () => stores.sessions);
  }
  const unannounced = config.usesPortmapper ? await server.announce() : null;
  const served = await Promise.all(shares.map(describe));
  pollBeforeSleep(pollMicros);
  const running = owner.move();
  return {
    shares: served,
    unannounced,
    graceSeconds: server.report().graceSeconds,
    failed: failure.promise,
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

/** A directory of this machine or of a cluster. Only its gateway reaches the files of a store. */
function hasOtherUsers({ stores }: GatewayConfig, { source }: ShareConfig): boolean {
  return "directory" in source || (stores.get(source.metadata)?.type === "cluster" && source.content === source.metadata);
}

async function ownIdentity({ stateDirectory, port }: GatewayConfig): Promise<ServerIdentity> {
  const signer = createHmac("sha256", await keyAt(join(stateDirectory, "key")));
  return { serverName: signer.update(`${hostname()} ${port}`).digest("hex"), records: await openLockRecords(stateDirectory, port) };
}

async function serveMetrics(owner: AsyncDisposableStack, config: GatewayConfig, logger: Logger): Promise<FrontEndMetrics | null> {
  if (config.metrics === null) return null;
  const library = await import("@cfs/metrics");
  const metrics = await library.FrontEndMetrics.listen({ kind: "nfs", name: `:${config.port}` }, config.metrics, logger);
  return owner.adopt(metrics, () => metrics.close());
}

async function openShare(stores: StoreRegistry, config: ShareConfig, calls: CallFigures | undefined): Promise<Share> {
  const opened = await stores.open(config).catch((reason: unknown) => {
    if (!(reason instanceof CfsError)) throw reason;
    throw new CfsError(reason.code, `the share ${config.name} cannot be opened: ${reason.text}`, { details: reason.details });
  });
  const { uid, gid } = await opened.tree.status(opened.root);
  const users =
    "directory" in config.source && !canActAsOthers
      ? { squash: "all" as const, anonymousUid: process.geteuid?.() ?? nobody, anonymousGid: process.getegid?.() ?? nobody }
      : {
          squash: config.squash,
          anonymousUid: config.anonymousUid ?? (uid || nobody),
          anonymousGid: config.anonymousGid ?? ((uid && gid) || nobody),
        };
  if (users.anonymousUid !== (config.anonymousUid ?? users.anonymousUid)) {
    const next = "start the gateway as root, or remove anonymous-uid";
    throw new CfsError("NOT_PERMITTED", `the share ${config.name} names another user, but only root can act as one`, { details: { next } });
  }
  if (!opened.mayBeRoot && (users.squash === "none" || users.anonymousUid === 0)) {
    const next = "squash root, or get a token with the grant: cfs admin token create --client --grant root";
    throw new CfsError("NOT_PERMITTED", `the share ${config.name} lets clients be root, but the cluster does not let this machine`, {
      details: { next },
    });
  }
  const { source } = config;
  const isInReach = "directory" in source ? (user: Caller): boolean => mayReach(user, source.directory) : undefined;
  return new Share(
    { ...opened, random: systemRandom(), calls, isInReach },
    { ...config, ...users, syncsChanges: config.durability !== "memory" },
  );
}

async function describe(share: Share): Promise<ServedShare> {
  const { name, squash, anonymousUid } = share.options;
  const may = async (mask: number): Promise<boolean> =>
    share.tree.allows(share.root, mask | mayExecute, share.callerOf({ uid: 0, gid: 0, groups: [] }));
  return { name, squash, anonymousUid, rootMay: (await may(mayWrite)) ? "write" : (await may(mayRead)) ? "read" : "nothing" };
}

/** Connections and locks must leave descriptors for the files. */
function descriptorLimits({ connectionsMax }: GatewayConfig): { readonly connectionsMax: number; readonly lockHoldersMax: number } {
  const limit = Number(/^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1] ?? Infinity);
  const spare = Math.max(limit / 4, limit - 2048);
  return { connectionsMax: Math.min(connectionsMax, Math.floor(0.7 * spare)), lockHoldersMax: Math.min(65_536, Math.floor(0.3 * spare)) };
}

/** Clients notice a change by the ctime, so no two changes may get the same time. */
function risingTime(): () => Time {
  let [lastMs, count] = [0, 0];
  return () => {
    const nowMs = Date.now();
    [lastMs, count] = [nowMs, nowMs === lastMs ? count + 1 : 0];
    return { sec: Math.floor(nowMs / 1000), nsec: (nowMs % 1000) * 1_000_000 + (count % 1_000_000) };
  };
}
