/**
 * The log of a node, which all its replicas share, and the replicas over it: what every node runs,
 * whether it serves or not.
 */
import type { CfsError, Clock, Logger, Random } from "@cfs/core";
import { Generations } from "@cfs/namespace";
import type { KvStateOptions, SnapshotKv } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import type { Peers } from "@cfs/replication";
import { FileGroupLog } from "@cfs/replication";
import type { Io, JournalPlan } from "@cfs/storage";
import { OperationFigures } from "./operation-figures.ts";
import { Replicas, shardCountOf } from "./replicas.ts";

export interface NodeLogParts {
  readonly io: Io;
  readonly drives: readonly { readonly driveId: string; readonly path: string }[];
  /** By which the log judges its copies: it stands still while no drive answers. */
  readonly driveClock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface NodeLogOptions {
  readonly clusterId: string;
  readonly nodeId: string;
  /** Size of a file of the log. */
  readonly fileBytes: number;
  /** Recent log kept in memory, bytes. */
  readonly cacheBytes: number;
  /** What people call a drive, also one that is not here. */
  readonly driveName: (driveId: string) => string;
  /** Start although most drives of the newest log file are missing. */
  readonly isDegraded: boolean;
  /** Default: three copies on any drives. */
  readonly plan?: JournalPlan;
  /** As in `JournalListener`. */
  readonly onLoneCopy?: (driveId: string | null) => void;
}

export interface NodeLog {
  readonly log: FileGroupLog;
  readonly fileBytes: number;
  /** Of this process, whoever serves meanwhile. */
  readonly figures: OperationFigures;
}

const backlogBytesMax = 16 * 2 ** 30;

export async function openNodeLog(
  { io, drives, driveClock, random, logger }: NodeLogParts,
  options: NodeLogOptions,
  onDriveFailed: (driveId: string, error: CfsError) => void,
): Promise<NodeLog> {
  const { clusterId, nodeId, fileBytes, cacheBytes, driveName, isDegraded } = options;
  const figures = new OperationFigures();
  const log = await FileGroupLog.open(
    { io, crc32c, clock: driveClock, random, logger },
    {
      clusterId,
      nodeId,
      drives: drives.map(({ driveId, path }) => ({ driveId, path })),
      cacheBytes,
      acceptMissing: isDegraded,
      fileBytes,
      driveName,
      backlogBytesMax,
      ...options.plan,
    },
    {
      onSynced: (milliseconds) => figures.logWrite.observeMs(milliseconds),
      onLoneCopy: (driveId) => options.onLoneCopy?.(driveId),
      onDriveFailed: (drive, error) => onDriveFailed(drive.driveId, error),
    },
  );
  return { log, fileBytes, figures };
}

/** Log entries in memory, bytes: what a start applies again at most, about. */
const compactBytesMax = 8 << 20;
/** Records in memory, of all shards together. */
const stateCaches = { inodes: 24_000, dirents: 30_000, regions: 4_000, segments: 8_000, xattrs: 1_000, others: 32_000 };

export interface NodeReplicasParts extends Pick<Clock, "patience"> {
  readonly log: NodeLog;
  /** The states of all shards. */
  readonly store: SnapshotKv;
  /** The machine's own, which goes on while this process stands still: for leases of leaders. */
  readonly machineClock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Default: there are no other nodes. */
  readonly peers?: Peers;
  /** Multiplies the sizes of the caches of records. Default: 1. */
  readonly recordScale?: () => number;
}

export interface NodeReplicasOptions {
  /** Number of this node. Default: 1. */
  readonly self?: number;
  /**
   * Of a new file system; null: the default. An old one must have as many, where it is not null.
   */
  readonly shardCount: number | null;
}

/** `onFailed`: the node cannot go on. */
export function openReplicas(
  parts: NodeReplicasParts,
  options: NodeReplicasOptions,
  onFailed: (error: CfsError) => void,
): Promise<Replicas> {
  const { store, machineClock, patience, random, logger, peers } = parts;
  const { log, fileBytes } = parts.log;
  const { self = 1 } = options;
  const shardCount = shardCountOf(log, options.shardCount);
  return Replicas.open(
    { log, kv: store, clock: machineClock, patience, random, logger, ...(peers === undefined ? {} : { peers }) },
    { self, shardCount, caches: sharedCaches(parts.recordScale), compactBytes: Math.min(fileBytes, compactBytesMax) },
    onFailed,
  );
}

/** One bound for all shards: what is used most is kept. */
function sharedCaches(scale?: () => number): Omit<KvStateOptions, "runsMax"> {
  const { inodes, dirents, regions, segments, xattrs, others } = stateCaches;
  return {
    inodes: new Generations(inodes, scale),
    dirents: new Generations(dirents, scale),
    regions: new Generations(regions, scale),
    segments: new Generations(segments, scale),
    xattrs: new Generations(xattrs, scale),
    others: new Generations(others, scale),
  };
}
