/**
 * What must hold in the turn in which a free goes to the drives, because what is freed is gone.
 *
 * Invariant: stored data cannot trip these. Each caller has sorted out what its records forbid, in
 * the same turn and from the same records. So only a defect of that caller is left.
 */
import { assert, firstNotBefore } from "@cfs/core";
import { isSamePlace, shardOfSegment } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Bounds, PlacedFragment, ShardTerm } from "@cfs/storage";
import type { Team } from "../../shards/team.ts";

type Owner = Pick<Shard, "id" | "isLed" | "state">;

/** Who may still need the fragments of a segment that no file uses. */
export interface Loans {
  /** A read that began while a file used it may not have ended. */
  readonly mayBeRead: (segment: Segment) => boolean;
  readonly isHeld: (segment: Segment) => boolean;
}

export function assertDead(shard: Owner, segments: readonly Segment[], loans: Loans): void {
  assert(shard.isLed, "only the present leader of a shard frees its segments");
  for (const segment of segments) {
    const record = shard.state.segment(segment.id);
    assert(record?.liveBytes === 0 && record.chunks.every(({ refs }) => refs === 0), "a segment that is freed has no user");
    assert(!loans.mayBeRead(segment), "a segment is freed only after its grace time");
    assert(!loans.isHeld(segment), "a segment that is freed is not held for an upload");
  }
}

export function assertLeft(shard: Owner, fragments: readonly PlacedFragment[]): void {
  assert(shard.isLed, "only the present leader of a shard frees its left places");
  for (const { segment, place } of fragments) {
    assert(shardOfSegment(segment as Segment["id"]) === shard.id - 1, "a shard frees only the places of its own segments");
    const places = shard.state.segment(segment as Segment["id"])?.places ?? [];
    assert(!places.some((one) => isSamePlace(one, place)), "no record names a left place that is freed");
  }
}

/** `reported` has the ranges as the leaders have sent them. `gaps` ascend. */
export function assertUnused(reported: readonly Bounds[], gaps: readonly { readonly begin: number; readonly end: number }[]): void {
  for (const bounds of reported)
    for (let at = 0; at + 1 < bounds.length; at += 2) {
      const [begin, end] = [bounds[at] as number, bounds[at + 1] as number];
      const gap = gaps[firstNotBefore(gaps.length, (index) => (gaps[index]?.end ?? 0) <= begin)];
      assert(gap === undefined || gap.begin >= end, "no record uses a range that a sweep frees");
    }
}

export function assertFenced(team: Pick<Team, "isOver" | "epoch" | "self">, by: ShardTerm): void {
  assert(!team.isOver && by.term === team.epoch && by.node === team.self, "a sweep frees only under its own roster, while that lasts");
}
