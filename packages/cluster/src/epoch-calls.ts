/** What the coordinator says to the nodes, and what they answer (docs/internals/cluster.md). */
import type { ClientId } from "@cfs/core";
import type { Contradiction, LogPosition } from "@cfs/replication";
import type { Legacy, ShardLoad, Stamp } from "@cfs/engine";
import type { ClockReading } from "./time/cluster-time.ts";
import type { CatchingUp } from "./replicas/lag-watch.ts";

/** Calls with this number belong to no roster. */
export const noEpoch = 0;

/** A replica as its node sees it. */
export interface ReplicaView {
  readonly voters: readonly number[];
  /** While the voters change: the new and the old ones. The shard needs a majority of each. */
  readonly quorums?: readonly (readonly number[])[];
  readonly lastTerm: number;
  readonly lastIndex: number;
  readonly isLeader: boolean;
  /** It may have forgotten votes or entries. Absent if not. */
  readonly isUnsure?: true;
  /** Why it has halted. Absent while it works. */
  readonly contradiction?: Contradiction;
}

/** In each answer. An older release lacks these fields. */
export interface Standing {
  /** For its next licence; absent while it serves no mount from roster to roster. */
  readonly stamp?: Stamp | undefined;
  /**
   * It has a mount with a write-back cache. A coordinator of 0.3.0 then orders an epoch, because it
   * would admit other mounts otherwise. Earlier releases lack the field.
   */
  readonly needsEpochs?: boolean;
  /** For so long its drives have completed no write. Absent for 0. */
  readonly hungMs?: number;
}

export interface Leading extends Standing {
  readonly legacies: readonly Legacy[];
}

export interface Offer extends Standing, ClockReading {
  /** By shard; null for an empty replica. */
  readonly replicas: readonly (ReplicaView | null)[];
  readonly isResting: boolean;
  /** Its journal is slow or full, so no roster should wait for it. */
  readonly isSlow?: boolean;
}

/** The cluster as the coordinator sees it. */
export interface Beat {
  readonly up: readonly number[];
  /** These nodes have been down for the whole grace time. */
  readonly lost: readonly number[];
  /** The nodes that should vote in the first shard. */
  readonly voters: readonly number[];
  /** Of each shard. Absent for five, which is all that older releases know. */
  readonly voterCountMax?: number;
  /** Of every sixth shard, in a cluster of six (sixth-node.ts). Absent: those of the first. */
  readonly sixthSeats?: readonly number[];
  /** By node, for `cfs admin node list`. */
  readonly shares: Readonly<Record<number, { readonly replicas: number; readonly leads: number }>>;
}

/** A shard as its leader sees it. */
export interface ShardReport {
  readonly shard: number;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** Voters that stay, have caught up, and whose replicas are not known to be wrong. */
  readonly fit: readonly number[];
  /** Its replicas change, and that does not wait for another leader. */
  readonly isMoving: boolean;
  /** A committed entry that has these members. All payloads up to it are packed. */
  readonly floor: LogPosition | null;
}

/** The node may free its replica of the shard. */
export interface Release {
  readonly shard: number;
  readonly floor: LogPosition;
}

export interface ReplicaReport {
  /** Names the tables and the beat that the report is based on. */
  readonly basis: string;
  readonly shards: readonly ShardReport[];
  /** Some payloads may have too few copies on the present voters. */
  readonly hasExposedPayloads: boolean;
  /** Voters that are up, but behind in one of these shards. Releases before 0.4.0 lack it. */
  readonly lagging?: readonly number[];
  readonly catchingUp?: readonly CatchingUp[];
}

export interface Pulse extends Standing, ClockReading {
  /** The node does not take part in this epoch any more. */
  readonly hasLeft: boolean;
  /** It should serve no shard: it is slow, or about to stop. */
  readonly isResting: boolean;
  /** The nodes that it has not reached for a while. */
  readonly unreached: readonly number[];
  /** Null also when the coordinator has this report already. */
  readonly replicas: ReplicaReport | null;
  /** The shards of all its replicas, if it has too many. */
  readonly held: readonly number[];
  /** Absent when none of its shards has a lasting load, and before 0.5.0. */
  readonly loads?: readonly ShardLoad[];
}

/** Any call of a newer epoch ends the older one on its node. */
export interface EpochCalls {
  /** `lostMajority`: what the coordinator has found at its last attempt; empty for nothing. */
  offer(lostMajority?: string, licence?: Stamp): Offer;
  /**
   * Resolves when the node leads its shards, and has applied what earlier leaders have committed.
   * `keepsTenures` is false only in an epoch of 0.3.0 (earlier-servers.ts).
   */
  lead(owners: readonly number[], keepsTenures?: boolean, givers?: readonly number[]): Promise<Leading | undefined>;
  /** All nodes lead. Resolves when this one takes mounts. */
  serve(clientIds: readonly ClientId[], mapEpoch: number, legacies?: readonly Legacy[], licence?: Stamp, time?: Uint8Array): Promise<void>;
  /**
   * `beat` is null until all nodes serve, and when the node has it already. `delayMs`: what the
   * time limits of the coordinator follow.
   */
  beat(beat: Beat | null, releases: readonly Release[], delayMs?: number, licence?: Stamp, time?: Uint8Array): Pulse;
}

export function basisOf(mapEpoch: number, { up, lost, voters, voterCountMax, sixthSeats = [] }: Omit<Beat, "shares">): string {
  return [mapEpoch, up, lost, voters, ...(voterCountMax === undefined ? [] : [voterCountMax]), ...sixthSeats].join("/");
}
