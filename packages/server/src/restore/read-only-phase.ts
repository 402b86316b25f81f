/**
 * Serves mounts while a restore runs, on the port of the server that follows it. A request waits
 * only for its own shard. The mounts keep their sessions, so their open files stay valid.
 */
import { adminService } from "@cfs/api";
import type { AdminService } from "@cfs/api";
import { CfsError, ownVersion, silentLogger } from "@cfs/core";
import type { ClientId, SegmentId } from "@cfs/core";
import { applyCommand, KvState, mustKnowRules, shardOf } from "@cfs/namespace";
import type { KeySpace } from "@cfs/namespace";
import { RpcServer, serveUnary } from "@cfs/rpc";
import type { Address, Handlers } from "@cfs/rpc";
import { ReadOnlySessions } from "@cfs/session/server";
import type { ReadableShard } from "@cfs/session/server";
import type { Bucket } from "@cfs/tier/bucket";
import { FetchCache, LoadedSnapshots, setReads, smallCaches } from "@cfs/tier/recovery";
import type { SetLoader } from "@cfs/tier/recovery";
import { belongToCluster, lineageOf, lineageText } from "@cfs/trust";
import type { ServerOptions } from "../main.ts";
import { connectionsOfThisProcess } from "../process-limits.ts";
import type { TrustLog } from "../trust/cluster-trust.ts";
import { NodeTrust, serveAlone } from "../trust/node-trust.ts";
import type { FirstTokens } from "../trust/node-trust.ts";
import { trustRoutes } from "../trust/trust-routes.ts";
import type { RestoredDrives } from "./restored-drives.ts";

export interface ReadOnlyPhase extends AsyncDisposable {
  readonly address: Address;
  /** Null unless the cluster was just made. */
  readonly tokens: FirstTokens | null;
  /** Stops serving, and returns the mounts that will come back. */
  end(): Promise<readonly ClientId[]>;
}

interface PhaseParts {
  readonly bucket: Bucket;
  readonly target: RestoredDrives;
  readonly loader: SetLoader;
}

const segmentBytesMax = 64 << 20;

export async function serveReadOnly(parts: PhaseParts, options: ServerOptions): Promise<ReadOnlyPhase> {
  const { bucket, target, loader } = parts;
  const { clusterId, nodeId } = target.drives;
  const { data, isScattered } = options;
  const machine = { clock: bucket.clock, random: bucket.random, logger: silentLogger };
  await loader.loadShard(0);
  // The records of a later release may have another meaning.
  mustKnowRules(new KvState(loader.spaces[0] as KeySpace).superblock()?.rulesVersion ?? 1);
  await using stack = new AsyncDisposableStack();
  const trust = await NodeTrust.open(
    { ...machine, log: trustLogIn(loader.spaces[0] as KeySpace), keys: target.keys, paths: () => data },
    { ...options, clusterId, nodeId, isInit: options.isInit && !belongToCluster(data) },
  );
  stack.defer(() => trust?.close());
  const placement = { shardCount: loader.spaces.length, isScattered };
  const open = shardOpener(parts);
  const snapshots = new LoadedSnapshots(async (ino) => (await open(shardOf(ino, placement.shardCount))).state);
  const sessions = new ReadOnlySessions({
    ...machine,
    clusterId,
    placement,
    open,
    findSnapshots: async (ino) => (await snapshots.showing(ino)).map((snapshot) => ({ ...snapshot, ino })),
  });
  const trusting = trustRoutes(machine.clock, trust, () => []);
  const rpc = await RpcServer.listen({ ...machine, security: trust?.check ?? null, admission: options.admission }, options.listen, {
    onConnection: (connection, service) => (service === "Session" ? sessions.accept(connection) : sessions.hangUp(connection)),
    routes: [...serveUnary(machine, adminService, adminHandlers()), ...trusting],
    lineage: () => lineageText(lineageOf(clusterId, 0)),
    connectionsMax: connectionsOfThisProcess(data.length),
  });
  stack.defer(() => rpc.close());
  stack.defer(() => sessions.close());
  const tokens = trust === null ? serveAlone(rpc, options.home, silentLogger) : await trust.serve(rpc);
  const rest = stack.move();
  const close = (): Promise<void> => rest.disposeAsync();
  return { address: rpc.address, tokens, end: () => close().then(() => sessions.clientIds), [Symbol.asyncDispose]: close };
}

function shardOpener({ bucket, target, loader }: PhaseParts): (shard: number) => Promise<ReadableShard> {
  const segments = new FetchCache<SegmentId>(segmentBytesMax);
  // A program must not take a missing bucket for a missing file.
  const fail = (cause: unknown): Promise<never> => Promise.reject(new CfsError("IO", CfsError.from(cause).text, { cause }));
  const opened: (ReadableShard | undefined)[] = [];
  const open = (shard: number): ReadableShard => {
    const kv = loader.spaces[shard] as KeySpace;
    const state = new KvState(kv, smallCaches);
    const reads = setReads({
      kv,
      state,
      pool: target.pool,
      clusterId: target.drives.clusterId,
      fetch: (segment, copy) => segments.get(segment.id, () => bucket.readSegment(segment, copy)),
    });
    return { state, read: (...range) => reads.read(...range).catch(fail) };
  };
  return async (shard) => {
    await loader.loadShard(shard).catch(fail);
    return (opened[shard] ??= open(shard));
  };
}

/** No log exists yet, so changes go to the store at once. */
function trustLogIn(space: KeySpace): TrustLog {
  const state = new KvState(space);
  return {
    get book() {
      return state.trust();
    },
    auditLine: (node, seq) => state.auditLine(node, seq),
    run: async (command) => {
      const outcome = applyCommand(state, command, { clientId: null, payloadIndex: null });
      space.write(state.encodeDirty());
      await space.flush({ sync: true });
      return outcome;
    },
  };
}

/** `cfs mount` asks for the two lists. No drive and no node is in service yet. */
function adminHandlers(): Handlers<AdminService> {
  const refuse = (): never => {
    throw new CfsError("BUSY", "cfs repair still restores this file system, so it is read-only", { details: { next: "wait for its end" } });
  };
  const all = Object.fromEntries(Object.keys(adminService).map((name) => [name, refuse])) as Record<keyof AdminService, () => never>;
  return {
    ...all,
    driveList: async () => ({ drives: [] }),
    nodeList: async () => ({ nodes: [], version: ownVersion(), nowMs: Date.now(), removedIds: [], heardAddresses: [] }),
  };
}
