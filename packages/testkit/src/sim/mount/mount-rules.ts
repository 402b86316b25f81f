/**
 * Where wrong rules can be planted between a mount and the log; `standardMountRules` changes
 * nothing.
 */
import type { JournalMarks, Neighbours } from "@cfs/cluster";
import type { Clock, Logger } from "@cfs/core";
import type { Holders, Replicas, ReplicasParts, SegmentWork, Shards } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import type { DriverRules, NamespaceMachine, Shard } from "@cfs/replication";
import type { SessionClient } from "@cfs/session/client";
import type { Sharing } from "@cfs/session/server";
import type { ContentCache, Invalidation } from "@cfs/vfs";

import type { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import type { Reorder } from "./sim-connection.ts";

export interface CachingMount {
  readonly sim: Simulation;
  readonly process: SimProcess;
  readonly session: SessionClient;
  readonly clock: Clock;
  readonly random: SimRandom;
  readonly logger: Logger;
}

export interface MountRules {
  /** Of the driver of the shards; null: its standard rules. */
  readonly driver: DriverRules | null;
  readonly makeRaft?: ReplicasParts["makeRaft"];
  /** Decides at each start whether a server is unsure. Default: it never is. */
  readonly doubt?: (replicas: Replicas, copyCount: number, marks: JournalMarks) => Promise<void>;
  /** Those of each life of a server. */
  readonly neighbours?: (neighbours: Neighbours) => void;
  /** The state machine of each replica. */
  readonly machine: (machine: NamespaceMachine) => void;
  /** The shard of each life of the server. */
  readonly shard: (shard: Shard) => void;
  /** The shards of a node in each epoch, before its engine opens. */
  readonly shards: (shards: Shards, sharing: Sharing) => void;
  /** What that engine learns about the sessions. */
  readonly holders: (holders: Holders, shards: Shards) => Holders;
  /** The engine of a node in each epoch, before it serves. */
  readonly engine: (engine: OpenEngine, work: SegmentWork) => void;
  /** The frames that a client sends together. */
  readonly reorder: Reorder | null;
  /** What the server of each life shares out. */
  readonly sharing: (sharing: Sharing) => void;
  /** The session of each life of a mount, before a vfs uses it. */
  readonly session: (session: SessionClient) => void;
  /** What a simulated kernel is not told to forget. Default: nothing. */
  readonly hiddenFromKernel?: readonly Invalidation["kind"][];
  /** The cache of each life of a mount. Default: none. */
  readonly cache?: (mount: CachingMount) => ContentCache | undefined;
}

export const standardMountRules: MountRules = {
  driver: null,
  machine: () => undefined,
  shard: () => undefined,
  shards: () => undefined,
  holders: (holders) => holders,
  engine: () => undefined,
  reorder: null,
  sharing: () => undefined,
  session: () => undefined,
};

/** Nodes with more segments than this heal and move as large ones do. */
export function bySumsAbove(segmentCount: number): Partial<MountRules> {
  return { engine: (_engine, { finder }) => void (finder.exactCountMax = segmentCount) };
}
