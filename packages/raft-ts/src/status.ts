/**
 * What a replica tells about itself: for people, metrics, and the host's decisions (whom to
 * transfer to, what to compact).
 */
import type { Configuration } from "./configuration.ts";
import type { Contradiction } from "./contradiction.ts";
import type { Core } from "./core.ts";
import type { NodeId } from "./entry.ts";
import type { Role } from "./ready.ts";

export const progressStates = ["probe", "replicate", "snapshot"] as const;
export type ProgressState = (typeof progressStates)[number];

export interface ProgressStatus {
  readonly node: NodeId;
  readonly state: ProgressState;
  /** The follower is known to have the leader's log up to here. */
  readonly match: number;
  /** What is sent next. */
  readonly next: number;
  readonly inflightMessages: number;
  readonly inflightBytes: number;
  /** Heard from since the last check of the quorum. */
  readonly isActive: boolean;
  /** It may have forgotten votes or entries. */
  readonly isUnsure?: boolean;
  /** Of the snapshot that streams to it, or null. */
  readonly snapshotIndex: number | null;
  readonly snapshotOffset: number;
}

export interface RaftStatus {
  readonly id: NodeId;
  readonly role: Role;
  readonly leader: NodeId;
  readonly term: number;
  readonly vote: NodeId;
  readonly commit: number;
  /** Handed to the host and confirmed by advance(). */
  readonly applied: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The last index that is durable here. */
  readonly stableIndex: number;
  /** Infinity when the commit gate is not used. */
  readonly gateIndex: number;
  readonly configuration: Configuration;
  readonly isConfigurationCommitted: boolean;
  /** These voters refused this replica in its last election. */
  readonly refusedBy: readonly NodeId[];
  readonly isQuiescent: boolean;
  /** This replica may have forgotten votes or entries. */
  readonly isUnsure?: boolean;
  /** This replica if it is unsure, and those that were when they answered it last. */
  readonly unsure?: readonly NodeId[];
  /** Why this replica has halted; null while it works. */
  readonly contradiction?: Contradiction | null;
  /** 0: no transfer under way. */
  readonly transferTarget: NodeId;
  readonly uncommittedBytes: number;
  readonly readsPending: number;
  /** Of the followers, by node; empty unless leader. */
  readonly progress: readonly ProgressStatus[];
}

export function statusOf(core: Core): RaftStatus {
  const { log } = core;
  return {
    id: core.id,
    role: core.role,
    leader: core.leader,
    term: core.term,
    vote: core.vote,
    commit: log.commit,
    applied: log.applied,
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    stableIndex: log.stableIndex,
    gateIndex: core.gateIndex,
    configuration: core.configuration,
    isConfigurationCommitted: core.history.currentIndex <= log.commit,
    refusedBy: core.refusedBy,
    isQuiescent: core.isQuiescent,
    isUnsure: core.nonce !== 0,
    unsure: [...core.unsure],
    contradiction: core.contradiction,
    transferTarget: core.transferTarget,
    uncommittedBytes: core.uncommittedBytes,
    readsPending: core.reads.length,
    progress: [...core.progress.values()].map((progress) => progress.status(core.unsure.has(progress.node))),
  };
}

export function compactableIndex({ log, progress, storage }: Core): number {
  let index = log.applied;
  for (const { isPresent, stream, match } of progress.values()) {
    const needed = stream?.meta.index ?? match;
    const isServedElsewhere = storage.compacted !== undefined && needed < log.firstIndex - 1;
    if (isPresent && !isServedElsewhere) index = Math.min(index, needed);
  }
  return index;
}
