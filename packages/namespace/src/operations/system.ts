/**
 * What only the server decides about itself: format, sessions, the tables of nodes and drives.
 *
 * Invariant: numbers of nodes and indexes of drives are given out once and never again.
 */
import { rootInode } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import type { Format, RaiseRules, RecordHolders, SetDrive, SetNode, SetSpreading, SetSuspension } from "../commands.ts";
import { firstSegmentOf, shardCountMax, shardOf } from "../names/placement.ts";
import { done, fail } from "../outcome.ts";
import { endedPass } from "../derived/derived-format.ts";
import { mustKnowRules, rulesWithLinkTrees, rulesWithReferences, rulesWithStamps, rulesWithDerivedKeys } from "../rules-version.ts";
import { firstCount } from "../state/number-ranges.ts";
import type { DriveRecord } from "../state/records.ts";
import type { Outcome, State } from "../state/state.ts";
import { addInode } from "./make-node.ts";

export const formatVersion = 1;

function areDrivesInOrder(drives: readonly DriveRecord[]): boolean {
  return drives.every((drive, index) => drive.index === index);
}

export function format(state: State, command: Format): Outcome {
  const { content } = state;
  const { shard, shardCount } = command;
  const isPlaceable = shardCount >= 1 && shardCount <= shardCountMax && shard < shardCount;
  if (content === null || !isPlaceable || !areDrivesInOrder(command.drives)) return fail("INVALID");
  if (content.superblock() !== null) return fail("EXISTS");
  const drives = command.drives.map((drive) => ({ ...drive }));
  content.setSuperblock({
    formatVersion,
    rulesVersion: 1,
    clusterId: command.clusterId,
    shard,
    shardCount,
    nextInodeCount: firstCount(shard),
    nextSegment: firstSegmentOf(shard),
    mapEpoch: 1,
    nodes: [],
    drives,
    ...(command.isAuto && { isAuto: true }),
  });
  if (shard !== shardOf(rootInode, shardCount)) return done;
  const { uid, gid, time } = command;
  addInode(
    state,
    { ino: rootInode, kind: "directory", flags: 0, mode: 0o755, uid, gid, nlink: 2, rdev: 0, parent: rootInode, target: null },
    time,
  );
  return done;
}

export function openSession(state: State, clientId: ClientId): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  if (content.session(clientId) !== null) return fail("EXISTS");
  content.setSession(clientId, { clientId, seq: 0, grants: [], failures: [] });
  return done;
}

export function closeSession(state: State, clientId: ClientId): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  if (content.session(clientId) === null) return fail("NOT_FOUND");
  content.setSession(clientId, null);
  return done;
}

export function setSuspension(state: State, { clientId, suspension }: SetSuspension): Outcome {
  const session = state.content?.session(clientId) ?? null;
  if (state.content === null || session === null) return fail("NOT_FOUND");
  const { seq, grants, failures } = session;
  state.content.setSession(clientId, { clientId, seq, grants, failures, ...(suspension === null ? {} : { suspension }) });
  return done;
}

/** Replaces the record at its index, or adds one at the end of the table. */
export function setDrive(state: State, command: SetDrive): Outcome {
  const superblock = state.content?.superblock() ?? null;
  const { drive } = command;
  if (state.content === null || superblock === null || drive.index > superblock.drives.length) return fail("INVALID");
  const known = superblock.drives[drive.index];
  if (known !== undefined && known.id !== drive.id) return fail("INVALID");
  state.content.setSuperblock(superblock);
  superblock.drives[drive.index] = { ...drive };
  superblock.mapEpoch++;
  return done;
}

/**
 * Replaces the record of its number, or adds one at the end of the table. A node has one number.
 */
export function setNode(state: State, command: SetNode): Outcome {
  const superblock = state.content?.superblock() ?? null;
  const { node } = command;
  if (state.content === null || superblock === null) return fail("INVALID");
  const { nodes } = superblock;
  if (node.number < 1 || node.number > nodes.length + 1) return fail("INVALID");
  const known = nodes.find(({ id }) => id === node.id)?.number ?? nodes.length + 1;
  if (known !== node.number) return fail("EXISTS");
  state.content.setSuperblock(superblock);
  nodes[node.number - 1] = { ...node };
  superblock.mapEpoch++;
  return done;
}

export function setSpreading(state: State, { spreading }: SetSpreading): Outcome {
  const superblock = state.content?.superblock() ?? null;
  if (state.content === null || superblock === null) return fail("INVALID");
  state.content.setSuperblock(superblock);
  if (spreading.safetyLimit !== (superblock.spreading?.safetyLimit ?? null)) superblock.mapEpoch++;
  superblock.spreading = spreading;
  return done;
}

export function recordHolders(state: State, { areRecorded }: RecordHolders): Outcome {
  const superblock = state.content?.superblock() ?? null;
  if (state.content === null || superblock === null) return fail("INVALID");
  state.content.setSuperblock(superblock);
  if (areRecorded) superblock.areHoldersRecorded = true;
  else delete superblock.areHoldersRecorded;
  return done;
}

/** The version never falls. */
export function raiseRules(state: State, { version, salt }: RaiseRules): Outcome {
  const superblock = state.content?.superblock() ?? null;
  if (state.content === null || superblock === null || version < superblock.rulesVersion) return fail("INVALID");
  mustKnowRules(version);
  if (salt !== undefined && superblock.rulesVersion < rulesWithStamps) state.content.setSalt(salt);
  const getsLists = superblock.rulesVersion < rulesWithDerivedKeys && version >= rulesWithDerivedKeys;
  if (getsLists && state.content.usage().segments === 0) state.content.derived.setPass(endedPass);
  if (superblock.rulesVersion < rulesWithReferences && version >= rulesWithReferences)
    state.content.references.setPass(state.content.usage().segments === 0 ? "ended" : null);
  if (superblock.rulesVersion < rulesWithLinkTrees && version >= rulesWithLinkTrees && state.content.trees.number > 0)
    state.content.trees.changeSearch({ isAsked: true, first: "due" });
  state.content.setSuperblock(superblock);
  superblock.rulesVersion = version;
  return done;
}
