/**
 * Why a shard cannot work although a majority of its voters runs
 * (docs/adr/0133-unsure-voters.md). Pure.
 */
import { isQuorum } from "@cfs/replication";
import type { Contradiction, Standing } from "@cfs/replication";
import { named } from "../maintenance/stop-risk.ts";

export interface VoterFacts extends Standing {
  /** The voters; while they change, the new and the old ones. */
  readonly quorums: readonly (readonly number[])[];
  readonly isUp: (node: number) => boolean;
}

export interface VoterWait {
  readonly unsure: readonly number[];
  readonly awaited: readonly number[];
}

export type Obstacle = VoterWait | Contradiction;

/** Null also without a majority, because no wait ends that. */
export function voterWait(facts: VoterFacts): VoterWait | null {
  const { quorums, isUp, unsure, failed } = facts;
  if (!quorums.every((voters) => isQuorum(voters, isUp))) return null;
  const voters = [...new Set(quorums.filter((set) => !isQuorum(set, isUp, facts)).flat())];
  if (voters.length === 0) return null;
  return {
    unsure: voters.filter((node) => isUp(node) && unsure.has(node)),
    awaited: voters.filter((node) => !isUp(node) && !failed.has(node)),
  };
}

export function obstacleText(obstacle: Obstacle): string {
  if ("witness" in obstacle)
    return `the journals of servers ${obstacle.witness} and ${obstacle.leader} contradict each other, because more drives have lost writes than may fail`;
  const { unsure, awaited } = obstacle;
  return `${named(unsure)} may have lost the last writes before a restart, and ${named(awaited)} may have the only other copy`;
}
