/**
 * Majorities, of one set of voters and of two.
 *
 * Invariant: any two quorums of one configuration share a voter; a joint quorum holds a majority of
 * both sets (thesis, sections 3.6.2 and 4.3). A set without voters agrees to everything, so that a
 * simple configuration is a joint one with an empty outgoing set.
 *
 * An unsure voter (unsure.ts) may have forgotten what two majorities share. So a quorum is a
 * majority plus one for each unsure member, and at most all voters that have not failed. That
 * leaves two kinds: a majority of sure voters, or a majority that lacks only failed voters.
 */
import { assert } from "@cfs/core";
import { type Configuration, membersMax } from "./configuration.ts";
import type { NodeId } from "./entry.ts";

/** What a replica knows about the memory of the voters. */
export interface Standing {
  readonly unsure: ReadonlySet<NodeId>;
  /** Nobody waits for these. */
  readonly failed: ReadonlySet<NodeId>;
}

const allSure: Standing = { unsure: new Set(), failed: new Set() };

/** The smallest number of voters that is more than half. */
export function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1;
}

const scratch: number[] = [];

/** The largest value that a majority has reached. Infinity when there are no voters. */
export function majorityIndex(voters: readonly NodeId[], indexOf: (node: NodeId) => number): number {
  const count = voters.length;
  if (count === 0) return Infinity;
  assert(count <= membersMax, "there are not too many voters");
  // Insertion sort, falling: there are hardly ever more than seven voters.
  for (let at = 0; at < count; at++) {
    const value = indexOf(voters[at] as NodeId);
    let place = at;
    for (; place > 0 && (scratch[place - 1] as number) < value; place--) scratch[place] = scratch[place - 1] as number;
    scratch[place] = value;
  }
  return scratch[majorityOf(count) - 1] as number;
}

function reliableIndex(voters: readonly NodeId[], indexOf: (node: NodeId) => number, { unsure, failed }: Standing): number {
  let ofAll = majorityIndex(voters, indexOf);
  if (unsure.size === 0) return ofAll;
  for (const node of voters) if (!failed.has(node)) ofAll = Math.min(ofAll, indexOf(node));
  const ofSure = majorityIndex(voters, (node) => (unsure.has(node) ? 0 : indexOf(node)));
  return Math.max(ofAll, ofSure);
}

/** The largest value that every decision of the configuration may rely on. */
export function quorumIndex(configuration: Configuration, indexOf: (node: NodeId) => number, standing: Standing = allSure): number {
  const { voters, votersOutgoing } = configuration;
  const incoming = reliableIndex(voters, indexOf, standing);
  return votersOutgoing.length === 0 ? incoming : Math.min(incoming, reliableIndex(votersOutgoing, indexOf, standing));
}

export function hasMajority(voters: readonly NodeId[], agrees: (node: NodeId) => boolean): boolean {
  let count = 0;
  for (const node of voters) if (agrees(node)) count++;
  return voters.length === 0 || count >= majorityOf(voters.length);
}

/** For one set of voters. */
export function isQuorum(voters: readonly NodeId[], agrees: (node: NodeId) => boolean, standing: Standing = allSure): boolean {
  return reliableIndex(voters, (node) => Number(agrees(node)), standing) > 0;
}

export function hasQuorum(configuration: Configuration, agrees: (node: NodeId) => boolean, standing: Standing = allSure): boolean {
  return isQuorum(configuration.voters, agrees, standing) && isQuorum(configuration.votersOutgoing, agrees, standing);
}
