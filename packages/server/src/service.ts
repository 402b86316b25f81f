/**
 * What only the node that serves runs: the engine, the work on drives, the tables of the cluster,
 * and what tells about them. Reads like a parts list, in start order; stop is the reverse.
 */
import type { CfsError, Clock, Logger, Random, SteadyClock } from "@cfs/core";
import type { AbandonableIo, MirroredKv } from "@cfs/storage";
import { adminHandlers } from "./admin/admin-service.ts";
import { NodeStatus } from "./admin/node-status.ts";
import { ownVersion } from "./admin/version.ts";
import { NodeBook } from "./cluster/node-book.ts";
import { ReplicaKeeper } from "./cluster/replica-keeper.ts";
import type { ServingCalls } from "./cluster/serving-calls.ts";
import type { OpenDrives } from "./drives.ts";
import { Engine } from "./engine/engine.ts";
import type { EngineParts } from "./engine/engine.ts";
import type { NodeLog } from "./engine/node-log.ts";
import type { Replicas } from "./engine/replicas.ts";
import { Metrics } from "./http/metrics.ts";
import { DriveSet } from "./maintenance/drive-set.ts";
import type { OwnDrives } from "./nodes/own-drives.ts";
import type { NodeTrust } from "./trust/node-trust.ts";
import { stopStep } from "./wait-at-most.ts";

export interface ServiceParts {
  readonly io: AbandonableIo;
  readonly store: MirroredKv;
  readonly drives: OpenDrives;
  readonly log: NodeLog;
  readonly replicas: Replicas;
  readonly own: OwnDrives;
  readonly connectDrives: EngineParts["connectDrives"];
  readonly clock: Clock;
  /** By which log and state judge their copies. */
  readonly driveClock: SteadyClock;
  readonly random: Random;
  readonly logger: Logger;
  /** Whether another node answers. */
  readonly isUp: (node: number) => boolean;
  /** Null without certificates. */
  readonly trust: () => NodeTrust | null;
  /** Why the node cannot go on; null while it can. */
  readonly fatal: () => string | null;
}

export interface ServiceOptions {
  readonly isScattered: boolean;
  /** When the process began, on `clock`. */
  readonly startedMs: number;
}

export interface Service {
  readonly engine: Engine;
  readonly driveSet: DriveSet;
  readonly status: NodeStatus;
  readonly metrics: Metrics;
  readonly book: NodeBook;
  readonly calls: ServingCalls;
  close(): Promise<void>;
}

/** AGAIN when another node leads. */
export async function openService(parts: ServiceParts, { isScattered, startedMs }: ServiceOptions): Promise<Service> {
  const { io, store, drives, replicas, clock, driveClock, random, logger } = parts;
  const { clusterId, nodeId, list: open, unusable } = drives;
  await using stack = new AsyncDisposableStack();
  const atStop = (what: string, step: () => Promise<void>): void => stack.defer(() => stopStep({ clock, logger }, what, step()));
  const engine = await Engine.open(
    { ...parts, drives: open },
    { clusterId, isScattered, rootUid: process.getuid?.() ?? 0, rootGid: process.getgid?.() ?? 0 },
  );
  atStop("the engine", () => engine.close());
  const nodeNumber = replicas.self;
  const driveSet = await DriveSet.open({
    engine,
    store,
    io,
    containers: parts.own.containers,
    clock,
    driveClock,
    random,
    logger,
    open,
    clusterId,
    nodeId,
    nodeNumber,
    unusable,
  });
  atStop("work on drives", () => driveSet.close());
  const status = new NodeStatus({ ...parts, engine, driveSet, open }, { clusterId, nodeId, version: ownVersion(), startedMs });
  const book = new NodeBook(engine.shards.first);
  const isLost = (number: number): boolean => engine.others.list.some(({ node, isGivenUp }) => node === number && isGivenUp);
  const keeper = new ReplicaKeeper({ ...parts, isLost, packNow: () => engine.packer.hurry() });
  keeper.start();
  atStop("changes of replicas", () => keeper.close());
  const calls = adminHandlers({
    engine,
    driveSet,
    status,
    book,
    isUp: parts.isUp,
    revoke: (id) => revoke(parts.trust(), id),
    clock,
    logger,
  });
  const metrics = new Metrics({ engine, driveSet, status, rejections: () => parts.trust()?.check.rejections ?? {} });
  const rest = stack.move();
  return { engine, driveSet, status, metrics, book, calls, close: () => rest.disposeAsync() };
}

/** A node that has joined without certificates has none to lose. */
async function revoke(trust: NodeTrust | null, nodeId: string): Promise<void> {
  if (trust?.cluster.book.enrolments.get(nodeId)?.revokedSec === null) await trust.cluster.revoke(nodeId);
}

/** Drives that failed while another node served. */
export function reportFailures({ driveSet }: Service, failures: ReadonlyMap<string, CfsError>): void {
  for (const [driveId, reason] of failures) driveSet.fail(driveId, reason);
}
