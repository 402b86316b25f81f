/**
 * Gives references to the regions that were written under older rules.
 *
 * The first pass visits all regions, and then all versions. Extents that come meanwhile get their
 * references from their command.
 */
import { assert } from "@cfs/core";
import type { KvState } from "../state/kv-state.ts";
import { listRegions } from "../state/state-scans.ts";
import { addHome } from "./homes.ts";
import type { Homes } from "./homes.ts";
import { reclaimItemsMax } from "./reference-format.ts";
import type { Reclaim } from "./reference-format.ts";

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
