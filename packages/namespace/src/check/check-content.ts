/**
 * Regions, their runs, what inodes say of them, zombies, and the live counters of runs of log
 * entries.
 */
import type { InodeNumber } from "@cfs/core";
import { isInRuns } from "../content/region-runs.ts";
import { decodeRegion, decodeRuns, logRunCodec } from "../format/content-format.ts";
import { inodeKey, logRunKey, parseNumberKey, parseRegionKey, regionKey, runsKey, zombieKey } from "../format/keys.ts";
import { decodeInode } from "../format/record-format.ts";
import { mendIndexesMax } from "../operations/mend.ts";
import type { Extent, LogRunUse, Region, RegionRuns } from "../state/records.ts";
import { regionBytes, runOf } from "../state/records.ts";
import { checkBitmaps, checkStrayBitmaps } from "./check-bitmaps.ts";
import { inodeMend } from "./check-tree.ts";
import { versionedRegionPages } from "./check-versions.ts";
import type { CheckRun, ProblemMend } from "./check.ts";
import { decodeOr, pagesOf } from "./stream.ts";

/** Content of one inode number, added up while its regions pass by. */
interface Content {
  readonly ino: InodeNumber;
  allocatedBytes: number;
  /** Where the last byte that is not reserved ends. */
  dataEnd: number;
  readonly runs: { begin: number; end: number }[];
}

function addRegion(run: CheckRun, content: Content, index: number, region: Region, logRuns: Map<number, LogRunUse>): void {
  const last = content.runs.at(-1);
  if (last?.end === index) last.end = index + 1;
  else content.runs.push({ begin: index, end: index + 1 });
  if (region.extents.length === 0)
    run.report("region", `${content.ino}/${index}`, "is empty and should not exist", {
      kind: "regions",
      ino: content.ino,
      indexes: [index],
    });
  for (const extent of region.extents) addExtent(run, content, index, extent, logRuns);
}

function addExtent(run: CheckRun, content: Content, index: number, extent: Extent, logRuns: Map<number, LogRunUse>): void {
  const { lengthBytes, source } = extent;
  content.allocatedBytes += lengthBytes;
  if (source.kind === "reserved") {
    run.usage.reservedBytes += lengthBytes;
    return;
  }
  content.dataEnd = index * regionBytes + extent.offsetBytes + lengthBytes;
  countInLog(run, extent, logRuns);
}

function countInLog(run: CheckRun, { lengthBytes, source }: Extent, logRuns: Map<number, LogRunUse>): void {
  if (source.kind !== "log") return;
  run.usage.journalLiveBytes += lengthBytes;
  const logRun = runOf(source.entryIndex);
  const use = logRuns.get(logRun) ?? { run: logRun, liveExtents: 0, liveBytes: 0 };
  use.liveExtents += 1;
  use.liveBytes += lengthBytes;
  logRuns.set(logRun, use);
}

function compareRuns(run: CheckRun, { ino, runs }: Content): void {
  const value = run.kv.get(runsKey(ino));
  const stored = value === null ? { runs: [] } : decodeOr(run, { key: runsKey(ino), value }, decodeRuns);
  // A repair would have to read a record that cannot be decoded. Bitmaps have their own check.
  if (stored === null || stored === "bitmaps" || JSON.stringify(stored.runs) === JSON.stringify(runs)) return;
  run.report("region", ino, "the list of regions is wrong", { kind: "regions", ino, indexes: differing(stored.runs, runs) });
}

function compare(run: CheckRun, content: Content): void {
  const { ino } = content;
  compareRuns(run, content);
  const bytes = run.kv.get(inodeKey(ino));
  const isZombie = run.kv.get(zombieKey(ino)) !== null;
  if (bytes === null) {
    const isGarbage = !run.missing.has(ino);
    if (!isZombie) run.report("region", ino, "there is data without an inode", ...(isGarbage ? [{ kind: "marks", ino } as const] : []));
    return;
  }
  const inode = decodeOr(run, { key: inodeKey(ino), value: bytes }, decodeInode);
  if (inode === null) return;
  if (isZombie) run.report("zombie", ino, "is listed as deleted, but has an inode", { kind: "marks", ino });
  if (!inode.hasExtents) run.report("inode", ino, "is marked as a file without extents, but has some", { kind: "marks", ino });
  if (inode.hasExtents && inode.allocatedBytes !== content.allocatedBytes)
    run.report(
      "inode",
      ino,
      `records ${inode.allocatedBytes} allocated bytes, but has ${content.allocatedBytes}`,
      inodeMend(ino, { allocatedDelta: content.allocatedBytes - inode.allocatedBytes }),
    );
  if (content.dataEnd > inode.sizeBytes)
    run.report("inode", ino, `has data up to ${content.dataEnd}, beyond its size of ${inode.sizeBytes}`);
}

/**
 * Region numbers that are in one list of runs and not in the other, so many that one command can
 * look at them.
 */
function differing(a: RegionRuns["runs"], b: RegionRuns["runs"]): number[] {
  const found = new Set<number>();
  for (const [runs, others] of [
    [a, b],
    [b, a],
  ] as const) {
    for (const { begin, end } of runs) {
      for (let index = begin; index < end && found.size < mendIndexesMax; index++) {
        if (!isInRuns(others, index)) found.add(index);
      }
    }
  }
  return [...found];
}

async function checkRegions(run: CheckRun, logRuns: Map<number, LogRunUse>): Promise<void> {
  // Number 0 stands for "none yet": no inode has it.
  let content: Content = { ino: 0 as InodeNumber, allocatedBytes: 0, dataEnd: 0, runs: [] };
  for await (const page of pagesOf(run.kv, "E")) {
    for (const entry of page) {
      const { ino, index } = parseRegionKey(entry.key);
      if (content.ino !== ino) {
        if (content.ino > 0) compare(run, content);
        content = { ino, allocatedBytes: 0, dataEnd: 0, runs: [] };
      }
      const region = decodeOr(run, entry, decodeRegion);
      if (region !== null) addRegion(run, content, index, region, logRuns);
    }
  }
  if (content.ino > 0) compare(run, content);
}

/** Inodes that claim allocated bytes in extents but have no region at all. */
async function checkEmpty(run: CheckRun): Promise<void> {
  for await (const page of pagesOf(run.kv, "I")) {
    for (const entry of page) {
      const inode = decodeOr(run, entry, decodeInode);
      if (inode === null || !inode.hasExtents || inode.allocatedBytes === 0) continue;
      if (run.kv.get(runsKey(inode.ino)) === null)
        run.report(
          "inode",
          inode.ino,
          `records ${inode.allocatedBytes} allocated bytes, but has no data`,
          inodeMend(inode.ino, { allocatedDelta: -inode.allocatedBytes }),
        );
    }
  }
}

/** Bitmaps, and the runs of files without any region. `compare` has judged the other runs. */
async function checkRuns(run: CheckRun): Promise<void> {
  for await (const page of pagesOf(run.kv, "M")) {
    for (const entry of page) {
      const ino = parseNumberKey(entry.key) as InodeNumber;
      const list = decodeOr(run, entry, decodeRuns);
      if (list === "bitmaps") await checkBitmaps(run, ino);
      if (list === null || list === "bitmaps") continue;
      const { runs } = list;
      const [first] = runs;
      if (first === undefined || run.kv.get(regionKey(ino, first.begin)) === null)
        run.report("region", ino, "the list of regions names some that do not exist", {
          kind: "regions",
          ino,
          indexes: differing(runs, []),
        });
    }
  }
}

function logRunMend(counted: LogRunUse, stored: LogRunUse): ProblemMend {
  const extentsDelta = counted.liveExtents - stored.liveExtents;
  return { kind: "logRun", run: counted.run, extentsDelta, bytesDelta: counted.liveBytes - stored.liveBytes };
}

async function checkLogRuns(run: CheckRun, logRuns: Map<number, LogRunUse>): Promise<void> {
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

async function checkZombies(run: CheckRun): Promise<void> {
  for await (const page of pagesOf(run.kv, "Z")) {
    for (const entry of page) {
      const ino = parseNumberKey(entry.key) as InodeNumber;
      if (run.kv.get(runsKey(ino)) === null) run.report("zombie", ino, "is listed as deleted, but has no data", { kind: "marks", ino });
    }
  }
}

export async function checkContent(run: CheckRun): Promise<void> {
  const logRuns = new Map<number, LogRunUse>();
  await checkRegions(run, logRuns);
  for await (const page of versionedRegionPages(run))
    for (const extent of page.flatMap((entry) => decodeOr(run, entry, decodeRegion)?.extents ?? [])) countInLog(run, extent, logRuns);
  await checkRuns(run);
  await checkStrayBitmaps(run);
  await checkEmpty(run);
  await checkLogRuns(run, logRuns);
  await checkZombies(run);
}
