/**
 * Finds the writes that earlier leaders have left in the log.
 *
 * The lists of parcels say where to look. Invariant: they count only if they lead to as many bytes
 * as the counters have. Otherwise all regions are read.
 */
import { listLogRuns, parcelRegions, regionBytes, runOf, skipDamaged } from "@cfs/namespace";
import type { KvState, ListedRegion, LogRunUse, Parcel } from "@cfs/namespace";
import { regionPages } from "../../shards/walk/pages.ts";
import type { PackItem } from "./pack-queue.ts";

const runsMax = 10_000;
const regionsPerPage = 1_000;
/** Commands between two pages can make sound lists look short. */
const attemptsMax = 3;

function writesIn(regions: readonly ListedRegion[]): PackItem[] {
  return regions.flatMap(({ ino, index, region }) =>
    region.extents.flatMap(({ offsetBytes, lengthBytes, source }) =>
      source.kind === "log" ? { ino, offsetBytes: index * regionBytes + offsetBytes, lengthBytes, entryIndex: source.entryIndex } : [],
    ),
  );
}

/** Null if a run has lost its counters, or has no list. */
function parcelsOf(state: KvState, runs: readonly LogRunUse[]): Parcel[] | null {
  if (runs.reduce((sum, { liveBytes }) => sum + liveBytes, 0) < state.usage().journalLiveBytes) return null;
  const parcels = new Map<string, Parcel>();
  for (const { run } of runs) {
    const listed = state.loggedParcels.of(run);
    if (listed === null) return null;
    for (const parcel of listed) parcels.set(`${parcel.ino} ${parcel.part}`, parcel);
  }
  return [...parcels.values()];
}

/** A page can be empty, so that the caller can stop at any time. */
export async function* leftWrites(state: KvState): AsyncGenerator<readonly PackItem[], void, void> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const runs = await listLogRuns(state, -1, runsMax);
    const parcels = parcelsOf(state, runs);
    if (parcels === null) continue;
    const [found, bytesByRun] = [[] as PackItem[], new Map<number, number>()];
    for (const parcel of parcels) {
      for await (const { items } of parcelRegions(state, parcel)) {
        for (const item of writesIn(items)) {
          const run = runOf(item.entryIndex);
          bytesByRun.set(run, (bytesByRun.get(run) ?? 0) + item.lengthBytes);
          found.push(item);
        }
        yield [];
      }
    }
    if (runs.some(({ run, liveBytes }) => (bytesByRun.get(run) ?? 0) < Math.min(liveBytes, state.logRun(run)?.liveBytes ?? 0))) continue;
    yield found;
    return;
  }
  for await (const { items } of regionPages(state, regionsPerPage, skipDamaged)) yield writesIn(items);
}
