/**
 * Cuts commands that would change very many regions of one file into several, so that others get
 * their turn in between: a dense file of 100 GB takes seconds to truncate (65 ms per 1,024 regions,
 * most of it for the reference counts of segments).
 *
 * Every step leaves a state that a program could have made itself: a truncate drops the end first,
 * a file is never shorter at first and then longer; a punch or fallocate has done a part. A
 * truncate is ended whoever dies in between: its first step notes in the state what is intended,
 * the last one takes the note away, and `endTruncations` goes on from there at start. Of a punch or
 * fallocate a part may be left when both server and client die. The generator is asked for the next
 * step after the last one was applied, and returns what is left to do as the command itself.
 */
import type { InodeNumber } from "@cfs/core";
import type { Allocate, ClientCommand, Command, SetAttributes } from "../commands.ts";
import { hasWriteBack, isBacked } from "../origins/origin-marks.ts";
import { evictedBytesMax } from "../origins/origin-records.ts";
import { originMarkOf } from "../origins/origin-state.ts";
import type { KvState } from "../state/kv-state.ts";
import { regionBytes } from "../state/records.ts";
import type { Inode } from "../state/records.ts";
import { fileSizeMax } from "./truncate.ts";

/** Regions that one command changes at most. */
export const regionsPerStep = 1024;

/** A node applies up to a thousand commands in one turn, if none changes more regions than this. */
const lightRegionsMax = 8;

/**
 * Whether the command changes so many regions that it needs a turn of its own, or several steps.
 * `state` may lack commands that are on their way. What those add is bounded by their own work.
 */
export function isHeavy(state: KvState, command: ClientCommand): boolean {
  const hasMany = (ino: InodeNumber, beginBytes: number, endBytes: number): boolean =>
    state.inode(ino)?.hasExtents === true &&
    cutBefore(state, { ino }, Math.floor(beginBytes / regionBytes), Math.ceil(endBytes / regionBytes), lightRegionsMax) !== null;
  if (command.type === "setAttributes") return command.sizeBytes !== null && hasMany(command.ino, command.sizeBytes, Infinity);
  if (command.type === "allocate" && command.action === "punch")
    return hasMany(command.ino, command.offsetBytes, command.offsetBytes + command.lengthBytes);
  return (command.type === "allocate" || command.type === "copyRange") && command.lengthBytes > lightRegionsMax * regionBytes;
}

export function* stepsOf(state: KvState, command: ClientCommand): Generator<Command, ClientCommand, void> {
  if (command.type === "setAttributes" && command.sizeBytes !== null) return yield* truncateSteps(state, command, command.sizeBytes);
  if (command.type !== "allocate") return command;
  return command.action === "punch" ? yield* punchSteps(state, command) : yield* fillSteps(command);
}

/** Only the size; the rest of the command comes with its last step. */
export function truncateOnly(command: SetAttributes, sizeBytes: number): SetAttributes {
  return { ...command, sizeBytes, mode: null, uid: null, gid: null, atime: null, mtime: null, ctime: null };
}

function* truncateSteps(state: KvState, command: SetAttributes, sizeBytes: number): Generator<Command, ClientCommand, void> {
  for (let isFirst = true; ; isFirst = false) {
    const inode = state.inode(command.ino);
    if (!inode?.hasExtents || sizeBytes >= inode.sizeBytes) return command;
    if (isBacked(inode)) return yield* evictionSteps(state, command, inode);
    const cut = cutBefore(state, command, Math.ceil(sizeBytes / regionBytes), Number.MAX_SAFE_INTEGER);
    // What is reserved past the end of the file goes with the first step, however much it is.
    const stepBytes = cut === null ? 0 : Math.min(cut * regionBytes, inode.sizeBytes - 1);
    if (stepBytes <= sizeBytes) return command;
    if (isFirst) yield { type: "intendTruncate", ino: command.ino, sizeBytes };
    // Somebody else has ended it: the client came back on another connection.
    else if (state.content.truncation(command.ino) !== sizeBytes) return command;
    yield truncateOnly(command, stepBytes);
  }
}

/** A backed file cannot be cut in steps, because it may lack the bytes that stay meanwhile. */
function* evictionSteps(state: KvState, command: SetAttributes, inode: Inode): Generator<Command, ClientCommand, void> {
  const id = command.sizeBytes === 0 && hasWriteBack(inode) ? originMarkOf(state, inode)?.id : undefined;
  for (let offsetBytes = 0; id !== undefined && offsetBytes < inode.sizeBytes; offsetBytes += evictedBytesMax) {
    if (cutBefore(state, command, 0, Number.MAX_SAFE_INTEGER) === null) break;
    const ranges = [{ ino: command.ino, offsetBytes, lengthBytes: evictedBytesMax }];
    yield { type: "changeOrigin", change: { kind: "evict", id, ranges, fills: [] } };
  }
  return command;
}

function* punchSteps(state: KvState, command: Allocate): Generator<ClientCommand, ClientCommand, void> {
  let end = command.offsetBytes + command.lengthBytes;
  for (;;) {
    const cut = cutBefore(state, command, Math.ceil(command.offsetBytes / regionBytes), Math.ceil(end / regionBytes));
    const offsetBytes = cut === null ? 0 : cut * regionBytes;
    if (offsetBytes <= command.offsetBytes || offsetBytes >= end) return { ...command, lengthBytes: end - command.offsetBytes };
    yield { ...command, offsetBytes, lengthBytes: end - offsetBytes };
    end = offsetBytes;
  }
}

/** Reserve and zero make a region wherever there is none. */
function* fillSteps(command: Allocate): Generator<ClientCommand, ClientCommand, void> {
  const end = command.offsetBytes + command.lengthBytes;
  let at = command.offsetBytes;
  // Refused as a whole, before a part of it is done.
  if (end > fileSizeMax) return command;
  while (end - at > regionsPerStep * regionBytes) {
    const next = at - (at % regionBytes) + regionsPerStep * regionBytes;
    yield { ...command, keepSize: true, offsetBytes: at, lengthBytes: next - at };
    at = next;
  }
  return { ...command, offsetBytes: at, lengthBytes: end - at };
}

/**
 * Where in [first, end) the last `countMax` existing regions begin; null when there are no
 * more than that.
 */
function cutBefore(
  state: KvState,
  { ino }: { readonly ino: InodeNumber },
  first: number,
  end: number,
  countMax = regionsPerStep,
): number | null {
  const last = state.findRegions(ino, { begin: first, end, countMax: countMax + 1, isBackward: true });
  return last.length > countMax ? (last[countMax - 1] as number) : null;
}
