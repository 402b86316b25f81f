/** Looks at one fragment for fsck, while fragments move and segments go. */
import { CfsError } from "@cfs/core";
import type { Segment } from "@cfs/namespace";
import type { FragmentSource } from "./verify-fragment.ts";

/** Why the fragment is wrong; null when it is right, or the segment no longer needs that place. */
export async function faultOfHeader(
  { segments, allShards }: FragmentSource,
  segment: Segment,
  fragment: number,
  withPayload = false,
): Promise<CfsError | null> {
  try {
    await (withPayload ? segments.checkFragment(segment, fragment) : segments.checkHeader(segment, fragment));
    const first = segment.places.findIndex(({ drive }) => drive === segment.places[fragment]?.drive);
    return first === fragment ? null : new CfsError("CORRUPT", `it is on the same drive as fragment ${first}`);
  } catch (reason) {
    const now = await allShards.segment(segment.id);
    if (now === null || now.liveBytes === 0) return null;
    return JSON.stringify(now.places[fragment]) === JSON.stringify(segment.places[fragment]) ? CfsError.from(reason) : null;
  }
}
