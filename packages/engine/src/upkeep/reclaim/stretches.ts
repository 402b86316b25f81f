/**
 * Which parts of a region are worth storing again in one piece, and the swaps that then do it.
 * Pure: extents in, plans out.
 *
 * A stretch is extents without a gap between them that all may move. It is fragmented when it goes
 * from one segment to another too often, because each change costs a reader a request. A stretch
 * that was stored again has one segment, so it is never chosen twice.
 */
import type { SegmentId } from "@cfs/core";
import type { Extent, Swap } from "@cfs/namespace";
import type { PieceExtent } from "../../io/write/segment-writer.ts";
import { swapsOfOne } from "./moves.ts";
import type { Reference } from "./moves.ts";

export interface Stretch {
  readonly ino: Reference["ino"];
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  readonly references: readonly Reference[];
}

export interface StretchRules {
  readonly stretchBytesMin: number;
  /** Changes of the segment. One overwrite makes two. */
  readonly changesMin: number;
}

/** Bounds the command, which has a swap for each. */
export const stretchReferencesMax = 1024;

/** `references`: those that may move, in the order of the file. */
export function fragmentedStretches(references: readonly Reference[], { stretchBytesMin, changesMin }: StretchRules): Stretch[] {
  const lists: Reference[][] = [];
  for (const reference of references) {
    const list = lists.at(-1) ?? [];
    const last = list.at(-1);
    if (last !== undefined && endOf(last) === reference.offsetBytes && list.length < stretchReferencesMax) list.push(reference);
    else lists.push([reference]);
  }
  return lists.flatMap((list) => {
    const { ino, offsetBytes } = list[0] as Reference;
    const lengthBytes = endOf(list.at(-1) as Reference) - offsetBytes;
    const changes = list.filter(({ source }, at) => at > 0 && source.segment !== list[at - 1]?.source.segment).length;
    const isWorthIt = changes >= changesMin && (lengthBytes >= stretchBytesMin || list.length === stretchReferencesMax);
    return isWorthIt ? [{ ino, offsetBytes, lengthBytes, references: list }] : [];
  });
}

function endOf({ offsetBytes, lengthBytes }: Reference): number {
  return offsetBytes + lengthBytes;
}

/** Makes the stretch point at its copy; `extents` is what the copy became. */
export function swapsOfStretch({ offsetBytes, lengthBytes, references }: Stretch, extents: readonly PieceExtent[]): Swap[] {
  return references.flatMap((reference) => {
    // Where the stretch would begin if all of it lay in the chunk of this reference.
    const rawOffsetBytes = reference.source.rawOffsetBytes - (reference.offsetBytes - offsetBytes);
    return swapsOfOne({ rawOffsetBytes, lengthBytes }, reference, extents);
  });
}

export function bytesBySegment(extents: readonly Extent[]): Map<SegmentId, number> {
  const sums = new Map<SegmentId, number>();
  for (const { source, lengthBytes } of extents)
    if (source.kind === "chunk") sums.set(source.segment, (sums.get(source.segment) ?? 0) + lengthBytes);
  return sums;
}
