/**
 * Opens what a node stands on, in order: its log, its drives, the links to other nodes, the
 * replicas, and the upkeep of the drives.
 */
import { doubtOwnLog, JournalMarks, PeerLinks } from "@cfs/cluster";
import { CfsError, ownVersion, sparingLogger } from "@cfs/core";
import { logFileBytes, measureDrives, OwnDrives, payloadPool } from "@cfs/drives";
import { firstGroup, openNodeLog, openReplicas } from "@cfs/engine";
import type { NodeLog, Replicas } from "@cfs/engine";
import { rulesVersionMax } from "@cfs/namespace";
import { NativeAppends } from "@cfs/native";
import { NetworkTransport } from "@cfs/rpc";
import type { Connection, Relay, Transport } from "@cfs/rpc";
import { loadTierEarly, mustBeRestored } from "@cfs/tier";
import { loneCopyNoter } from "./lone-drive-note.ts";
import type { NodeOptions, NodeParts } from "./node-parts.ts";
import { openUpkeep } from "./upkeep.ts";
import type { Upkeep } from "./upkeep.ts";

const logCacheBytes = 8 << 20;
const linkCloseTimeoutMs = 500;

export interface NodeBase {
  readonly log: NodeLog;
  readonly own: OwnDrives;
  readonly upkeep: Upkeep;
  readonly transport: Transport;
  readonly links: PeerLinks;
  readonly replicas: Replicas;
  /** From now on the upkeep hears of failed writes, also of those during the start. */
  readonly reportFailures: () => void;
}

/** What the base asks of the node above it. */
export interface NodeHooks {
  readonly ownAddress: () => string;
  readonly addressOf: (node: number) => string | null;
  readonly connectDrives: (node: number, signal: AbortSignal) => Promise<Connection>;
  readonly relayed: () => Relay["reports"];
  readonly onFailed: (reason: CfsError) => void;
}

/** `stack` gets all that is open, and closes it if the start fails. */
export async function openNodeBase(
  parts: NodeParts,
  options: NodeOptions,
  hooks: NodeHooks,
  stack: AsyncDisposableStack,
): Promise<NodeBase> {
  const { ownAddress, onFailed, ...others } = hooks;
  const { io, store, drives, clock, machineClock, driveClock, random, logger } = parts;
  const { clusterId, nodeId, node: self, list } = drives;
  mustBeRestored(store);
  parts.time.open(store);
  const failures = new Map<string, CfsError>();
  let onDriveFailed = (driveId: string, reason: CfsError): void => void failures.set(driveId, reason);
  const log = await openNodeLog(
    { io, drives: list, driveClock, random, logger },
    {
      clusterId,
      nodeId,
      fileBytes: logFileBytes(await measureDrives(list)),
      cacheBytes: logCacheBytes,
      driveName: (driveId) => drives.nameOf(driveId),
      isDegraded: options.degraded,
      plan: drives.plan,
      onLoneCopy: await loneCopyNoter(logger, options, drives),
    },
    (driveId, reason) => onDriveFailed(driveId, reason),
  );
  stack.defer(() => log.log.close());
  if (self !== 1 && log.log.groups.size === 0 && options.shardCount === null)
    throw new CfsError("INVALID", `node ${self} has not joined its cluster to the end`, {
      details: { next: "join again with the same drives: cfs server join --seed HOST:PORT --data DIR" },
    });
  const marks = await JournalMarks.open({ ...parts, log: log.log, onFailed }, { ...options, nodeId });
  const sparing = sparingLogger(logger, clock);
  const ownParts = { io, log, drives: list, measure: () => measureDrives(list, sparing), spareFiles: options.spareFiles, clock, logger };
  const own = await OwnDrives.open(ownParts, clusterId, (driveId, reason) => onDriveFailed(driveId, reason));
  stack.defer(() => own.close());
  const pool = payloadPool(io.pool);
  const transport = new NetworkTransport(
    { clock, pool, choice: parts.choice, security: () => parts.trust()?.security ?? null },
    { closeTimeoutMs: linkCloseTimeoutMs },
  );
  const appends = io.kind === "io_uring" ? new NativeAppends() : undefined;
  if (options.holdsUpgrade === true) logger.info("this server holds upgrades");
  const welcome = { release: ownVersion(), holdsUpgrade: options.holdsUpgrade };
  const links = new PeerLinks({ transport, pool, marks, appends, clock, logger, ...welcome }, () => ({
    clusterId,
    number: self,
    address: ownAddress(),
    rulesVersion: rulesVersionMax,
  }));
  const replicas = await openReplicas(
    { log, store, machineClock, patience: clock.patience, random, logger, peers: links, recordScale: parts.recordScale },
    { self, shardCount: options.shardCount },
    onFailed,
  );
  stack.defer(() => replicas.close());
  await doubtOwnLog(replicas, log.log.copiesAtStart, marks);
  await loadTierEarly(parts, replicas.machine(firstGroup).state);
  const rulesVersion = (): number => replicas.map?.rulesVersion ?? 0;
  const upkeep = await openUpkeep({ ...parts, ...others, log: log.log, own, home: options.home, rulesVersion }, onFailed);
  stack.defer(() => upkeep.close());
  const reportFailures = (): void => {
    onDriveFailed = (driveId, reason) => upkeep.driveSet.writeFailed(driveId, reason);
    for (const [driveId, reason] of failures) onDriveFailed(driveId, reason);
  };
  return { log, own, upkeep, transport, links, replicas, reportFailures };
}
