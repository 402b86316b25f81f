/**
 * The references of regions that no command has noted: those of older rules, and generated ones.
 *
 * The first pass visits all regions, and then all versions. Extents that come meanwhile get their
 * references from their command.
 */
import { assert } from "@cfs/core";
import { backReferenceCodec } from "../dedupe/dedupe-format.ts";
import { backReferenceKey, homesKey, referencePassKey } from "../format/keys.ts";
import type { KvWrite } from "../kv/ordered-kv.ts";
import type { KvState } from "../state/kv-state.ts";
import type { Segment } from "../state/records.ts";
import { listRegions } from "../state/state-scans.ts";
import { addHome, homesOf } from "./homes.ts";
import type { Homes, RegionId } from "./homes.ts";
import { homesCodec, reclaimItemsMax, referencePassCodec } from "./reference-format.ts";
import type { Reclaim } from "./reference-format.ts";
import { refersBack } from "./reference-state.ts";

export async function nextReferenceStep(state: KvState, regionsMax: number): Promise<Reclaim> {
  let { pass } = state.references;
  assert(pass !== "ended", "a pass that has ended has no next step");
  const page = await listRegions(state, pass, regionsMax);
  const regions: Homes = [];
  let extentCount = 0;
  for (const { region, ...place } of page) {
    const extents = region.extents.filter(({ source }) => source.kind === "chunk");
    const passedBytes: number = extents.reduce((sum, { lengthBytes }) => sum + lengthBytes, pass?.passedBytes ?? 0);
    pass = { ...place, passedBytes: Math.min(passedBytes, Number.MAX_SAFE_INTEGER) };
    if (extents.length > 0) addHome(regions, place);
    // Each extent of a fragmented region can lie in another segment.
    if ((extentCount += extents.length) >= reclaimItemsMax) break;
  }
  const isEnd = page.length < regionsMax && extentCount < reclaimItemsMax;
  return { type: "reclaim", step: { kind: "pass", regions, pass: isEnd || pass === null ? "ended" : pass } };
}

/** What the first pass stores for a segment. The counts include the extents of versions. */
export function referenceRecordsOf(segment: Segment, users: readonly (RegionId & { readonly extentCount: number })[]): KvWrite[] {
  const [homes, others] = refersBack(segment) ? [[], users] : [users, []];
  return [
    { key: homesKey(segment.id), value: homesCodec.encode(homesOf(homes)) },
    ...others.map((user) => ({
      key: backReferenceKey({ ...user, segment: segment.id }),
      value: backReferenceCodec.encode(user.extentCount),
    })),
  ];
}

export function endedReferencePass(): KvWrite {
  return { key: referencePassKey, value: referencePassCodec.encode("ended") };
}
