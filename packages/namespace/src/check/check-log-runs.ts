/** The counters of the runs of log entries agree with the extents that lie in the log. */
import { decodeRegion, logRunCodec } from "../format/content-format.ts";
import { kindRange, loggedParcelsKey, logRunKey, parseNumberKey, parseRegionKey } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { hasHome } from "../references/homes.ts";
import { loggedEntryOf } from "../references/logged-parcels.ts";
import { decodeOrNull, homesCodec } from "../references/reference-format.ts";
import type { Extent, LogRunUse } from "../state/records.ts";
import { runOf } from "../state/records.ts";
import { allRegionPages } from "./all-regions.ts";
import type { CheckRun, ProblemMend } from "./check.ts";
import { decodeOr, eachRecord, pagesOf } from "./stream.ts";
import type { Stage } from "./stream.ts";

const listsMax = 64;

/** A run needs no list of its parcels, but one that it has must be whole. */
function checkListed({ kv, loggedParcels, report }: CheckRun, id: number, regionKey: KvKey): void {
  const key = loggedParcelsKey(id);
  if (!loggedParcels.has(id)) {
    if (loggedParcels.size === listsMax) loggedParcels.clear();
    loggedParcels.set(id, decodeOrNull(homesCodec, kv.get(key)));
  }
  const list = loggedParcels.get(id) ?? null;
  if (list === null || hasHome(list, loggedEntryOf(parseRegionKey(regionKey)))) return;
  loggedParcels.set(id, null);
  report("logRun", id, "its list for the packer lacks a file", { kind: "queue", key, deltas: [] });
}

export function addLogExtent(run: CheckRun, regionKey: KvKey, { lengthBytes, source }: Extent): void {
  if (source.kind !== "log") return;
  const { counts, terms } = run;
  checkListed(run, runOf(source.entryIndex), regionKey);
  counts.journalLiveBytes += lengthBytes;
  terms.logRuns.add(runOf(source.entryIndex), 0, 0, 1);
  terms.logRuns.add(runOf(source.entryIndex), 1, 0, lengthBytes);
}

export const logRunStage: Stage = eachRecord(kindRange("J"), (run, entry) => {
  const [id, stored] = [parseNumberKey(entry.key), decodeOr(run, entry, logRunCodec.decode)];
  if (stored === null) return;
  // A counter of nothing should not exist, so it upsets the balance.
  run.terms.logRuns.add(id, 0, 0, stored.liveExtents === 0 ? 1 : -stored.liveExtents);
  run.terms.logRuns.add(id, 1, 0, -stored.liveBytes);
});

/** The size of the journal bounds their number. */
async function recount(run: CheckRun): Promise<Map<number, LogRunUse>> {
  const logRuns = new Map<number, LogRunUse>();
  for await (const page of allRegionPages(run)) {
    for (const { lengthBytes, source } of page.flatMap((entry) => decodeOr(run, entry, decodeRegion)?.extents ?? [])) {
      if (source.kind !== "log") continue;
      const id = runOf(source.entryIndex);
      const { liveExtents = 0, liveBytes = 0 } = logRuns.get(id) ?? {};
      logRuns.set(id, { run: id, liveExtents: liveExtents + 1, liveBytes: liveBytes + lengthBytes });
    }
  }
  return logRuns;
}

function logRunMend(counted: LogRunUse, stored: LogRunUse): ProblemMend {
  const extentsDelta = counted.liveExtents - stored.liveExtents;
  return { kind: "logRun", run: counted.run, extentsDelta, bytesDelta: counted.liveBytes - stored.liveBytes };
}

export async function lookAtLogRuns(run: CheckRun): Promise<void> {
  const logRuns = await recount(run);
  for await (const page of pagesOf(run.kv, "J")) {
    for (const entry of page) {
      const id = parseNumberKey(entry.key);
      const stored = decodeOr(run, entry, logRunCodec.decode);
      const counted = logRuns.get(id) ?? { run: id, liveExtents: 0, liveBytes: 0 };
      if (stored !== null && (stored.liveExtents !== counted.liveExtents || stored.liveBytes !== counted.liveBytes)) {
        run.report(
          "logRun",
          id,
          `records ${stored.liveExtents} extents of ${stored.liveBytes} bytes, but a recount gives ${counted.liveExtents} of ${counted.liveBytes}`,
          logRunMend(counted, stored),
        );
      } else if (counted.liveExtents === 0) {
        run.report("logRun", id, "has a counter, but no extent uses it", logRunMend(counted, counted));
      }
    }
  }
  for (const [id, counted] of logRuns) {
    if (run.kv.get(logRunKey(id)) !== null) continue;
    run.report("logRun", id, "is used by extents, but has no counter", logRunMend(counted, { run: id, liveExtents: 0, liveBytes: 0 }));
  }
}
