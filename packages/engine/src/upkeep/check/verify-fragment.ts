/** Reads one fragment for a scrub, while fragments move and segments go. */
import { CfsError } from "@cfs/core";
import type { Segment } from "@cfs/namespace";
import type { SegmentStore } from "@cfs/storage";
import type { AllShards } from "./all-shards.ts";

export interface FragmentSource {
  readonly segments: SegmentStore;
  readonly allShards: Pick<AllShards, "segment">;
}

const movesMax = 3;

/**
 * Why the fragment is wrong; null when it is right, or is not needed any more. It counts as wrong
 * only if the segment still names that place afterwards.
 */
export async function verifyFragment(
  { segments, allShards }: FragmentSource,
  segment: Segment,
  fragment: number,
): Promise<CfsError | null> {
  let at = segment;
  for (let moveCount = 0; ; moveCount++) {
    try {
      await segments.checkFragment(at, fragment);
      return null;
    } catch (reason) {
      const now = await allShards.segment(at.id);
      if (now === null || now.liveBytes === 0 || fragment >= now.places.length) return null;
      const isMoved = JSON.stringify(now.places[fragment]) !== JSON.stringify(at.places[fragment]);
      if (!isMoved || moveCount === movesMax) return CfsError.from(reason);
      at = now;
    }
  }
}
