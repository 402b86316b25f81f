/**
 * The changes that the S3 tier makes to the state. A change that is out of date has no effect, so
 * the sender looks at the record afterwards.
 *
 * Invariant: no change takes the last of a segment's two homes, its fragments and its copy.
 * No server sends the command before the first shard has `rulesWithTier`.
 * A changed segment is a new record, so a read that is under way keeps the old places.
 */
import type { SegmentId } from "@cfs/core";
import { countSegment } from "../content/segments.ts";
import { payloadKey, tierKey, tierStampsKey } from "../format/keys.ts";
import { done, fail } from "../outcome.ts";
import { runOf } from "../state/records.ts";
import type { BlobCopy, Segment } from "../state/records.ts";
import { noteSpread } from "../spreads/spreads.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import type { TaskChange } from "./tier-tasks.ts";

export type TierChange =
  /** Only with `rulesWithTierQueues`. */
  | TaskChange
  | { readonly kind: "settings"; readonly settings: Uint8Array | null }
  | { readonly kind: "stamps"; readonly stamps: Uint8Array }
  | { readonly kind: "dropPayload"; readonly entryIndex: number }
  | { readonly kind: "copy"; readonly segment: SegmentId; readonly copy: BlobCopy | null }
  /** `blob` is the one that the sender has found in the bucket. */
  | { readonly kind: "evict"; readonly segment: SegmentId; readonly blob: string }
  | {
      readonly kind: "recall";
      readonly segment: SegmentId;
      readonly fragments: Pick<Segment, "generation" | "k" | "m" | "hasOwnCode" | "fragmentBytes" | "places">;
    };

export interface ChangeTier {
  readonly type: "changeTier";
  readonly changes: readonly TierChange[];
}

export function changeTier({ content }: State, { changes }: ChangeTier): Outcome {
  if (content === null) return fail("INVALID");
  for (const change of changes) {
    if (change.kind === "settings") content.setTierRecord(tierKey, change.settings && Uint8Array.from(change.settings));
    else if (change.kind === "stamps") content.setTierRecord(tierStampsKey, Uint8Array.from(change.stamps));
    else if ("queue" in change) content.tierTasks.change(change);
    else if (change.kind !== "dropPayload") changeSegment(content, change);
    else if (content.logRun(runOf(change.entryIndex)) === null) content.setTierRecord(payloadKey(change.entryIndex), null);
  }
  return done;
}

type SegmentChange = Extract<TierChange, { readonly segment: SegmentId }>;

function changeSegment(content: ContentState, change: SegmentChange): void {
  const before = content.segment(change.segment);
  const after = before && changed(before, change);
  if (before === null || after === null) return;
  content.tierTasks.noteSegment(before, after);
  if (after.liveBytes > 0) content.moves.note({ segment: after.id });
  countSegment(content, before, -1);
  countSegment(content, after, 1);
  if (after.places !== before.places) noteSpread(content, after);
  // It comes back in the code of new data.
  if (after.generation !== before.generation)
    for (const { ino, index } of content.references.homesOf(after.id)) content.rests.noteRegion(ino, index);
  content.setSegment(after.id, after);
  if (after.places.length === 0) content.references.leave(before, before.places);
}

function changed(segment: Segment, change: SegmentChange): Segment | null {
  const { copy, ...withoutCopy } = segment;
  const isEvicted = segment.places.length === 0;
  if (change.kind === "evict") return copy?.blob === change.blob ? { ...segment, places: [] } : null;
  if (change.kind === "copy") {
    if (change.copy !== null) return { ...segment, copy: change.copy };
    return isEvicted && segment.liveBytes > 0 ? null : withoutCopy;
  }
  const { generation, k, m, fragmentBytes, places } = change.fragments;
  const isWhole = places.length === k + m && k * fragmentBytes >= segment.segmentBytes;
  const isDue = isEvicted && segment.liveBytes > 0 && generation === segment.generation + 1;
  const { hasOwnCode: _old, ...kept } = segment;
  return isWhole && isDue ? { ...kept, ...change.fragments, places: [...places] } : null;
}
