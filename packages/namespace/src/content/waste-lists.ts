/**
 * The segments whose copy would free space, as keys that each command keeps up to date: those with
 * garbage by their grade, and the small ones (docs/adr/0096-garbage.md).
 *
 * The lists are hints. They decide what is copied, and never what is freed.
 */
import type { SegmentId } from "@cfs/core";
import type { Segment } from "../state/records.ts";

/** In a segment of grade n, at least n of so many parts are garbage. */
export const gradeCount: number = 32;
/** No copy pays for grade 0, so this number names the list of small segments. */
export const smallList: number = 0;

/** Below this, headers and padding add about a tenth or more. */
const smallStoredBytes = 256 << 10;
/** Under half of what a segment can hold, so that any two small ones fit into one. */
const [smallRawBytes, smallChunkCount] = [768 << 10, 512];

export interface WasteEntry {
  /** A grade, or `smallList`. */
  readonly list: number;
  readonly id: SegmentId;
}

/** The lists of a segment that has so many live bytes. */
export function wasteListsOf({ places, chunks }: Segment, liveBytes: number): number[] {
  if (liveBytes === 0 || places.length === 0) return [];
  let storedBytes = 0;
  let rawBytes = 0;
  for (const chunk of chunks) {
    storedBytes += chunk.storedBytes;
    rawBytes += chunk.rawBytes;
  }
  const grade = Math.floor((gradeCount * (storedBytes - liveBytes)) / storedBytes);
  const lists = grade > 0 ? [grade] : [];
  if (liveBytes < smallStoredBytes && liveBytes * rawBytes < smallRawBytes * storedBytes && chunks.length < smallChunkCount)
    lists.push(smallList);
  return lists;
}
