/**
 * Finds out whether files still use payloads up to a certain log entry.
 *
 * The state counts them only by runs of entries, and a steady writer keeps the newest run in use.
 * Invariant: only the state proves that they are gone. The packer says where to look for later
 * writes, and a write that it omits counts as an old one.
 */
import type { PackItem } from "@cfs/engine";
import { listLogRuns, regionBytes, runOf } from "@cfs/namespace";
import type { KvState } from "@cfs/namespace";

/** The state must have applied `index`. `unpacked` is called only if the counters cannot tell. */
export async function usesPayloadsUpTo(state: KvState, index: number, unpacked: () => Iterable<PackItem>): Promise<boolean> {
  const run = runOf(index);
  const [oldest] = state.usage().journalLiveBytes === 0 ? [] : await listLogRuns(state, -1, 1);
  if (oldest?.run !== run) return oldest !== undefined && oldest.run < run;
  // Nothing is awaited from here on, so the counters and the regions are of one moment.
  let { liveExtents = 0, liveBytes = 0 } = state.logRun(run) ?? {};
  const isLater = (entryIndex: number): boolean => entryIndex > index && runOf(entryIndex) === run;
  const seen = new Set<string>();
  for (const { ino, offsetBytes, lengthBytes, entryIndex } of unpacked()) {
    if (!isLater(entryIndex)) continue;
    for (let region = Math.floor(offsetBytes / regionBytes); region * regionBytes < offsetBytes + lengthBytes; region++) {
      if (seen.has(`${ino}/${region}`)) continue;
      seen.add(`${ino}/${region}`);
      const later = (state.region(ino, region)?.extents ?? []).filter(({ source }) => source.kind === "log" && isLater(source.entryIndex));
      liveExtents -= later.length;
      for (const extent of later) liveBytes -= extent.lengthBytes;
    }
  }
  return liveExtents !== 0 || liveBytes !== 0;
}
