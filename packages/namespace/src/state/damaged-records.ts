/**
 * Lets background work pass a record that cannot be decoded. The status then names the record.
 *
 * Invariant: every read fails at such a record, unless its caller asks to pass it. Whoever frees or
 * deletes something because no record names it must not ask for that.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { corrupt } from "../format/record-format.ts";
import type { KvState } from "./kv-state.ts";
import type { Segment } from "./records.ts";

/** A list that gets this function leaves damaged records out, and calls it for each. */
export type OnDamaged = (damage: string) => void;

export const skipDamaged: OnDamaged = () => undefined;

export const segmentDamage =
  (id: SegmentId) =>
  (reason: string): string =>
    `the record of segment ${id} is damaged (${reason}), so its fragments cannot be checked or rebuilt`;

export const inodeDamage =
  (ino: InodeNumber) =>
  (reason: string): string =>
    `a record of inode ${ino} is damaged (${reason})`;

/** Undefined if the record is damaged. Without `onDamaged` that is an error. */
export function readSound<Value>(
  state: Pick<KvState, "noteDamage">,
  describe: (reason: string) => string,
  read: () => Value,
  onDamaged: OnDamaged | undefined,
): Value | undefined {
  try {
    return read();
  } catch (reason) {
    if (!(reason instanceof CfsError) || reason.code !== "CORRUPT") throw reason;
    const damage = describe(reason.text);
    state.noteDamage(damage);
    if (onDamaged === undefined) throw reason;
    onDamaged(damage);
    return undefined;
  }
}

/** Callers take the number in a record as their cursor. */
export function withNumber(id: SegmentId, segment: Segment): Segment {
  return segment.id === id ? segment : corrupt(`it has the number ${segment.id}`);
}

/** For work that has nothing to do with a segment that is gone. Null also if it is damaged. */
export function soundSegment(state: Pick<KvState, "segment" | "noteDamage">, id: SegmentId): Segment | null {
  return readSound(state, segmentDamage(id), () => state.segment(id), skipDamaged) ?? null;
}
