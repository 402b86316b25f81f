/**
 * reclaim: the steps of the workers that free space. Only a server makes this command.
 *
 * Each item is judged when it is applied, and one that is out of date has no effect. Invariant: a
 * chunk without references gets no new one.
 */
import type { SegmentId } from "@cfs/core";
import type { Swap } from "../commands.ts";
import { applySwaps, dropSegment, swapError } from "../content/segments.ts";
import { leftPlaceRange, parseNumberKey } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { done, fail } from "../outcome.ts";
import { markShared } from "../snapshots/ledger-state.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { regionsOf } from "./homes.ts";
import type { Reclaim } from "./reference-format.ts";

function drop(state: State, content: ContentState, id: SegmentId, absentDrives: ReadonlySet<number>): void {
  const segment = content.segment(id);
  if (segment === null || dropSegment(state, { type: "dropSegment", segment: id }).errno !== 0) return;
  const absent = segment.places.filter(({ drive }) => absentDrives.has(drive));
  content.references.leave(segment, absent);
}

function unlist(content: ContentState, key: KvKey): void {
  if (key.startsWith(leftPlaceRange.begin)) content.references.forgetLeft(key);
  else if (key.startsWith("G") && key.length === 9) content.dropCandidate(parseNumberKey(key) as SegmentId);
}

function follow(content: ContentState, swaps: readonly Swap[]): void {
  const allowed: Swap[] = [];
  for (const swap of swaps) {
    const { to } = swap;
    const segment = to.kind === "chunk" && content.dedupe.isAlive(to) ? content.segment(to.segment) : null;
    if (segment === null || swapError(content, swap, null) !== null) continue;
    content.setSegment(segment.id, segment);
    markShared(content, segment);
    allowed.push(swap);
  }
  applySwaps(content, allowed);
}

export function reclaim(state: State, { step }: Reclaim): Outcome {
  const { content } = state;
  if (content?.references.areKept !== true) return fail("NOT_SUPPORTED");
  const { references } = content;
  switch (step.kind) {
    case "drop": {
      const absentDrives = new Set(step.absentDrives);
      for (const id of step.segments) drop(state, content, id, absentDrives);
      return done;
    }
    case "unlist":
      for (const key of step.keys) unlist(content, key);
      return done;
    case "follow":
      follow(content, step.swaps);
      return done;
    case "pass":
      for (const region of regionsOf(step.regions)) references.noteUser(region);
      if (references.pass !== "ended") references.setPass(step.pass);
      return done;
    case "zombieBytes":
      references.addZombieBytes(-step.excessBytes);
      return done;
  }
}
