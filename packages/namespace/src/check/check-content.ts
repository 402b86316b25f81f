/** The regions of a file, their list, what its inode says of them, and the list of zombies. */
import { slicesOf } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isInRuns } from "../content/region-runs.ts";
import { decodeRegion } from "../format/content-format.ts";
import { parseRegionKey } from "../format/keys.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import { mendIndexesMax } from "../operations/mend.ts";
import type { RegionRuns } from "../state/records.ts";
import { regionBytes } from "../state/records.ts";
import type { FileRecords } from "./check-files.ts";
import { addLogExtent } from "./check-log-runs.ts";
import { inodeMend } from "./check-tree.ts";
import type { CheckRun, ProblemMend } from "./check.ts";
import { decodeOr } from "./stream.ts";

type Runs = RegionRuns["runs"];

/** Of one file in one check: 1 TiB. A repair checks again until none is left. */
export const wrongRegionsMax: number = 1 << 20;

export function regionMends(ino: InodeNumber, all: readonly number[]): ProblemMend[] {
  return Array.from(slicesOf(all, mendIndexesMax), (indexes) => ({ kind: "regions", ino, indexes }));
}

export function addRegion(run: CheckRun, file: FileRecords, entry: KvEntry): void {
  const { ino, index } = parseRegionKey(entry.key);
  const last = file.runs.at(-1);
  if (last?.end === index) last.end = index + 1;
  else if (file.list !== "bitmaps" && file.runs.length < wrongRegionsMax) file.runs.push({ begin: index, end: index + 1 });
  file.regionCount++;
  const region = decodeOr(run, entry, decodeRegion);
  if (region === null) return;
  if (region.extents.length === 0) run.report("region", `${ino}/${index}`, "is empty and should not exist", ...regionMends(ino, [index]));
  for (const extent of region.extents) {
    file.allocatedBytes += extent.lengthBytes;
    if (extent.source.kind === "reserved") run.counts.reservedBytes += extent.lengthBytes;
    else file.dataEnd = index * regionBytes + extent.offsetBytes + extent.lengthBytes;
    addLogExtent(run, entry.key, extent);
  }
}

function regionsNotIn(runs: Runs, others: Runs): number[] {
  const found: number[] = [];
  for (const { begin, end } of runs)
    for (let index = begin; index < end && found.length < wrongRegionsMax; index++) if (!isInRuns(others, index)) found.push(index);
  return found;
}

function checkList(run: CheckRun, { ino, list, runs }: FileRecords): void {
  // A repair would have to read a record that cannot be decoded. Bitmaps have their own check.
  if (list === null || list === "bitmaps" || (list === undefined && runs.length === 0)) return;
  const stored = list?.runs ?? [];
  const isSame = stored.length === runs.length && runs.every(({ begin, end }, at) => begin === stored[at]?.begin && end === stored[at].end);
  if (isSame && runs.length > 0) return;
  const message = runs.length === 0 ? "the list of regions names some that do not exist" : "the list of regions is wrong";
  run.report("region", ino, message, ...regionMends(ino, isSame ? [0] : [...regionsNotIn(stored, runs), ...regionsNotIn(runs, stored)]));
}

export function checkContent(run: CheckRun, file: FileRecords): void {
  const { ino, inode, isZombie, allocatedBytes, dataEnd } = file;
  const hasData = file.regionCount > 0;
  checkList(run, file);
  if (inode === null) return;
  if (isZombie && (!hasData || inode !== undefined))
    run.report("zombie", ino, `is listed as deleted, but has ${hasData ? "an inode" : "no data"}`, { kind: "marks", ino });
  if (inode === undefined) {
    if (hasData && !isZombie) run.report("region", ino, "there is data without an inode", { kind: "marks", ino });
    return;
  }
  if (hasData && !inode.hasExtents) run.report("inode", ino, "is marked as a file without extents, but has some", { kind: "marks", ino });
  if (inode.hasExtents && inode.allocatedBytes !== allocatedBytes) {
    const message = `records ${inode.allocatedBytes} allocated bytes, but has ${hasData ? allocatedBytes : "no data"}`;
    run.report("inode", ino, message, inodeMend(ino, { allocatedDelta: allocatedBytes - inode.allocatedBytes }));
  }
  if (dataEnd > inode.sizeBytes) run.report("inode", ino, `has data up to ${dataEnd}, beyond its size of ${inode.sizeBytes}`);
}
