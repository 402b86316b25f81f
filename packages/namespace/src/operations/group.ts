/**
 * A group: the commands of one client whose writes share a new segment, with the creates, renames
 * and attributes between them (docs/adr/0135-groups-of-files.md).
 *
 * Invariant: a segment gets its first users in the entry that adds it. A dead segment stays dead,
 * so the workers that free, repair and upload segments need to know nothing of groups.
 */
import { errnoByCode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { ClientCommand, Command, Write } from "../commands.ts";
import { addSegment, markIfOfCaches, segmentError } from "../content/segments.ts";
import type { Group, GroupMember } from "../format/group-format.ts";
import { shardOf } from "../names/placement.ts";
import { postponed } from "../outcome.ts";
import type { KvState } from "../state/kv-state.ts";
import type { Outcome } from "../state/state.ts";
import { referencesOf } from "./write-segment.ts";

export interface GroupSteps {
  /** Whether a transaction has locked what the command needs. Changes nothing. */
  isLocked(command: ClientCommand): boolean;
  /** As an entry of its own. */
  apply(member: GroupMember): Outcome;
}

/** The client sends the members again, each by itself and with its payload. */
export function brokenOff(errnos: readonly number[] = []): Outcome {
  return { errno: errnoByCode.AGAIN, errnos, isBrokenOff: true };
}

/** Only commands that need no steps, no other shard by their numbers, and no other session. */
export function mayJoinGroup(command: ClientCommand, shard: number, shardCount: number): boolean {
  const isHere = (ino: InodeNumber): boolean => shardOf(ino, shardCount) === shard;
  switch (command.type) {
    case "makeNode":
      return isHere(command.parent) && isHere(command.ino);
    case "link":
      return command.via === undefined && command.restores === undefined && isHere(command.parent) && isHere(command.ino);
    case "rename":
      return command.via === undefined && command.whiteout === 0 && isHere(command.parent) && isHere(command.newParent);
    case "setAttributes":
      return command.sizeBytes === null && isHere(command.ino);
    case "write":
    case "setXattr":
      return isHere(command.ino);
    default:
      return false;
  }
}

function isPlaced(command: ClientCommand): command is Write {
  return command.type === "write" && command.source.kind === "extents";
}

/** The commands of a group for a reader of logs. Each write names the segment. */
export function ungrouped(command: Command): readonly Command[] {
  if (command.type !== "group") return [command];
  const { segment, members } = command;
  return members.map(({ command: one }) => (isPlaced(one) ? { type: "writeSegment", segment, writes: [one] } : one));
}

/** The group is next in its session. Each member has an outcome of its own. */
export function applyGroup(state: KvState, { segment, members }: Group, steps: GroupSteps): Outcome {
  if (segmentError(state, segment) !== null) return brokenOff();
  if (members.some(({ command }) => steps.isLocked(command))) return postponed.locked;
  const references = [...referencesOf(members.map(({ command }) => command).filter(isPlaced))];
  // Members make its files, so only the end shows whether all are of caches.
  addSegment(state, state, segment, references, false);
  const errnos: number[] = [];
  for (const member of members) {
    const outcome = steps.apply(member);
    // To go on later would add users to a segment that may be freed by then.
    if (outcome.postponed !== undefined) return brokenOff(errnos);
    errnos.push(outcome.errno);
  }
  markIfOfCaches(state, state, segment.id, references);
  return { errno: 0, errnos };
}
