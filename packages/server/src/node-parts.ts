/** What the start of a server has opened and decided before its node begins. */
import type { Catalog } from "@cfs/catalog";
import type { ClusterTime } from "@cfs/cluster";
import type { Clock, Logger, Random, SteadyClock } from "@cfs/core";
import type { BlockThreads, OpenDrives, Tickets } from "@cfs/drives";
import type { WorkerGuard } from "@cfs/engine";
import type { TransportChoice } from "@cfs/rpc";
import type { AbandonableIo, DriveKeys, MirroredKv } from "@cfs/storage";
import type { LoopWatch } from "./insight/loop-watch.ts";
import type { NoticeOptions } from "./notices/open-notices.ts";
import type { ServerMemory } from "./server-memory.ts";
import type { ServiceOptions } from "./service.ts";
import type { LockedKeys } from "./trust/locked-keys.ts";
import type { NodeTrust } from "./trust/node-trust.ts";

export interface NodeParts extends Omit<ServerMemory, "spareFiles"> {
  readonly io: AbandonableIo;
  readonly keys: DriveKeys;
  readonly store: MirroredKv;
  readonly drives: OpenDrives;
  /** Its wall time is that of `time`. */
  readonly clock: Clock;
  readonly time: ClusterTime;
  /** The machine's own, which goes on while this process stands still: for leases of leaders. */
  readonly machineClock: Clock;
  /** By which log and state judge their copies. */
  readonly driveClock: SteadyClock;
  readonly random: Random;
  readonly logger: Logger;
  readonly choice: TransportChoice;
  readonly guard: WorkerGuard;
  readonly catalog: Catalog;
  readonly loopWatch: LoopWatch;
  readonly tickets: Tickets;
  readonly blockThreads: BlockThreads;
  /** Null without certificates, and before they are opened. */
  readonly trust: () => NodeTrust | null;
  readonly lockedKeys: LockedKeys;
}

export interface NodeOptions extends Omit<ServiceOptions, "home">, NoticeOptions {
  /** Start although most drives of the newest log file are missing. */
  readonly degraded: boolean;
  /** Take part although other nodes have seen the journal further on. Default: false. */
  readonly acceptsOldDrives?: boolean;
  /** The cluster keeps its rules until an administrator finishes the upgrade. Default: false. */
  readonly holdsUpgrade?: boolean;
  /** Of a new file system; null: one. An old one must have as many, where it is not null. */
  readonly shardCount: number | null;
  readonly labels: readonly string[];
  /** Sockets that its listener accepts. Default: `limits`. */
  readonly connectionsMax?: number;
  /** Descriptors for more open containers. Default: none. */
  readonly spareFiles?: number;
}
