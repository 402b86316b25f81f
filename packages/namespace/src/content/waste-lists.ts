/**
 * The segments whose copy would free space, as keys that each command keeps up to date: those with
 * garbage by their grade, and the small ones (docs/adr/0096-garbage.md).
 *
 * The lists are hints. They decide what is copied, and never what is freed. A shard of older rules
 * gets them in one pass, whose cursor exists only until it has ended (v = varint).
 *
 *     cursor  | version 1 | last segment passed v |
 *     command | count v | segment v … | 0: the cursor stays, 1: it goes, 2: it follows | cursor v |
 */
import { CfsError } from "@cfs/core";
import type { ByteReader, ByteWriter, SegmentId } from "@cfs/core";
import { recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithWasteLists } from "../rules-version.ts";
import type { Segment } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";

/** In a segment of grade n, at least n of so many parts are garbage. */
export const gradeCount: number = 32;
/** No copy pays for grade 0, so this number names the list of small segments. */
export const smallList: number = 0;
export const relistedMax: number = 1024;

/** Below this, headers and padding add about a tenth or more. */
const smallStoredBytes = 256 << 10;
/** Under half of what a segment can hold, so that any two small ones fit into one. */
const [smallRawBytes, smallChunkCount] = [768 << 10, 512];

export interface WasteEntry {
  /** A grade, or `smallList`. */
  readonly list: number;
  readonly id: SegmentId;
}

/** Puts segments on the lists where they belong, and takes them off all others. */
export interface RelistSegments {
  readonly type: "relistSegments";
  readonly segments: readonly SegmentId[];
  /** How far the first pass has come. Null for a correction. */
  readonly passed: SegmentId | "all" | null;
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

function hasLists(content: ContentState): boolean {
  return (content.superblock()?.rulesVersion ?? 1) >= rulesWithWasteLists;
}

/** The segment has changed, and belonged on the lists `before`. */
export function followWaste(content: ContentState, id: SegmentId, before: readonly number[]): void {
  if (!hasLists(content)) return;
  const segment = content.segment(id);
  const after = segment === null ? [] : wasteListsOf(segment, segment.liveBytes);
  for (const list of before) if (!after.includes(list)) content.setWaste({ list, id }, false);
  for (const list of after) if (!before.includes(list)) content.setWaste({ list, id }, true);
}

/** For a segment whose entries may be missing or wrong. */
export function relist(content: ContentState, id: SegmentId): void {
  const before = Array.from({ length: gradeCount }, (_, list) => list).filter((list) => content.hasWaste({ list, id }));
  followWaste(content, id, before);
}

export function relistSegments({ content }: State, { segments, passed }: RelistSegments): Outcome {
  if (content === null || !hasLists(content)) return fail("NOT_SUPPORTED");
  for (const id of segments) relist(content, id);
  if (passed !== null) content.setWasteCursor(passed === "all" ? null : passed);
  return done;
}

export const wasteCursorCodec: RecordCodec<SegmentId | 0> = recordCodec<SegmentId | 0>(
  "the cursor of the lists of waste",
  (writer, passed) => writer.varint(passed),
  (reader) => reader.varint() as SegmentId | 0,
);

export function writeRelistSegments(writer: ByteWriter, { segments, passed }: RelistSegments): void {
  writer.varint(segments.length);
  for (const id of segments) writer.varint(id);
  if (typeof passed === "number") writer.u8(2).varint(passed);
  else writer.u8(Number(passed === "all"));
}

export function readRelistSegments(reader: ByteReader): RelistSegments {
  const length = reader.varint();
  if (length > relistedMax) throw new CfsError("CORRUPT", `a command lists ${length} segments; at most ${relistedMax} are possible`);
  const segments = Array.from({ length }, () => reader.varint() as SegmentId);
  const kind = reader.u8();
  if (kind > 2) throw new CfsError("CORRUPT", `a command that lists segments has a cursor of the unknown kind ${kind}`);
  return { type: "relistSegments", segments, passed: kind === 2 ? (reader.varint() as SegmentId) : kind === 1 ? "all" : null };
}
