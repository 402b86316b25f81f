/**
 * Opening a journal: finds the files on all drives, decides which copies belong together, recovers, repairs, and replays.
 *
 * Invariant: when this returns, every entry that counts is whole on as many drives as an acknowledgement needs, and every copy that is at
 * hand holds all of its file's entries that were looked at. Nothing is deleted here.
 */
import { CfsError } from "@cfs/core";

import type { JournalDrive } from "./journal-drives.ts";
import type { FileCopy, FileCounts, LogFile } from "./journal-file.ts";
import { readCopy, readFully, repairCopy, withPages } from "./journal-file.ts";
import type { JournalFiles } from "./journal-files.ts";
import { blockBytes, isFirstBlockUnused, roundUp } from "./journal-format.ts";
import { checkMembers, findCopies, groupCopies, headerError, passOver, repairHeaders } from "./journal-headers.ts";
import type { FoundCopy, Headless } from "./journal-headers.ts";
import type { JournalParts, JournalSettings } from "./journal-options.ts";
import type { FileChain, Recovered, ScanFile } from "./journal-recovery.ts";
import { damageError, firstToScan, indexBounds, recover } from "./journal-recovery.ts";
import { scanCopy, windowBytesMax } from "./journal-scan.ts";
import type { CopyScan } from "./journal-scan.ts";
import { endStandbys, mustHaveWrittenCopy, removeStandbys, writtenCopies } from "./journal-standbys.ts";
import { findDamage } from "./journal-tear.ts";
import type { LogEnd } from "./journal-tear.ts";

export interface Started {
  readonly lastIndex: number;
  /** The first index that is needed, as the log says or as the options do. */
  readonly beginIndex: number;
  readonly epoch: number;
  readonly nextFileId: number;
  /** The fewest copies that the newest records had. */
  readonly copyCount: number;
  readonly chains: readonly FileChain[];
  /** Files without an entry that counts. */
  readonly empty: readonly LogFile[];
}

interface FoundFiles {
  readonly found: readonly FoundCopy[];
  readonly all: readonly LogFile[];
  readonly headless: readonly Headless[];
  /** The drives that have answered. */
  readonly here: readonly JournalDrive[];
}

/** Where the log begins and ends. */
interface FoundLog extends Recovered {
  readonly appliedIndex: number;
  /** Position of the first file that a start reads. */
  readonly begin: number;
}

export async function startJournal(
  parts: JournalParts,
  files: JournalFiles,
  drives: readonly JournalDrive[],
  settings: JournalSettings,
  counts: FileCounts,
): Promise<Started> {
  const { found, all, headless, here } = await findFiles(parts, files, drives, settings);
  await repairHeaders(parts, found, all, files, counts);
  const firsts = await firstIndexes(parts, all);
  const used = await usedFiles(parts, all, firsts);
  const scan = scanner(parts, used);
  const findLog = async (beginScan: ScanFile): Promise<FoundLog> => {
    const appliedIndex = settings.appliedIndex ?? (await ownBegin(all, firsts, beginScan)) - 1;
    const begin = firstToScan(firsts, appliedIndex);
    const needed = used.filter((file) => all.indexOf(file) >= begin);
    for (const file of needed) await mustHaveWrittenCopy(file, scan, settings);
    return { appliedIndex, begin, ...(await recover(needed, scan, appliedIndex)) };
  };
  let log = await findLog(scan);
  // A void record may name a later begin. No later start would know it, after the old files went.
  if (log.voidCount > 0 && settings.appliedIndex === null) log = await findLog(scanner(parts, used, log.lastIndex));
  const { appliedIndex, begin, lastIndex, chains, voidCount, unreadableCount } = log;
  const next = headless.find(({ copies }) => copies.some(({ firstIndex }) => firstIndex === lastIndex + 1));
  if (next !== undefined) throw headerError(next);
  await refuseDamage(parts, { all: all.slice(begin), used, here }, log, scan);
  for (const one of headless) await passOver(parts, files, one);
  all.slice(0, begin).forEach((file, position) => {
    file.firstIndex = firsts[position] ?? 0;
    file.lastIndex = appliedIndex;
    file.endBytes = file.header.sizeBytes;
    file.sentBytes = file.endBytes;
    for (const copy of removeStandbys(file)) files.strays.add(copy);
  });
  const newest = all.filter(({ fileId }) => fileId >= (chains.at(-1)?.file.fileId ?? 0));
  const copyCount = Math.min(files.wantedCopies, ...newest.map((file) => writtenCount(file, here)));
  for (const chain of chains) await settleChain(parts, files, chain, counts);
  const kept = new Set(chains.map((chain) => chain.file));
  parts.log.info("the journal is open", { lastIndex, files: all.length, voidCount, unreadableCount });
  return {
    lastIndex,
    beginIndex: appliedIndex + 1,
    epoch: Math.max(0, ...all.map((file) => file.header.epoch)) + 1,
    nextFileId: Math.max(0, ...found.map((one) => one.fileId)) + 1,
    copyCount,
    chains,
    empty: all.slice(begin).filter((file) => !kept.has(file)),
  };
}

async function findFiles(
  parts: JournalParts,
  files: JournalFiles,
  drives: readonly JournalDrive[],
  settings: JournalSettings,
): Promise<FoundFiles> {
  const found: FoundCopy[] = [];
  const failed: { readonly drive: JournalDrive; readonly reason: CfsError }[] = [];
  const looked = await Promise.allSettled(drives.map((drive) => findCopies(parts, files, drive)));
  looked.forEach((result, position) => {
    if (result.status === "fulfilled") found.push(...result.value);
    else failed.push({ drive: drives[position] as JournalDrive, reason: CfsError.from(result.reason) });
  });
  const unknown = failed.find(({ reason }) => reason.code === "NOT_SUPPORTED");
  if (unknown !== undefined) throw unknown.reason;
  const [first] = failed;
  if (first !== undefined && failed.length === drives.length) throw first.reason;
  const here = drives.filter((drive) => failed.every((one) => one.drive !== drive));
  const { all, headless } = groupCopies(found, settings);
  // A drive that is well and lacks the file shows that it was being made or deleted.
  const fatal = headless.find(({ copies }) => copies.length >= Math.min(settings.copyCount, here.length));
  if (fatal !== undefined) throw headerError(fatal);
  for (const file of all) {
    files.files.set(file.fileId, file);
    for (const copy of file.copies) files.strays.delete(copy);
  }
  for (const { drive, reason } of failed) files.startFailed(drive, reason);
  const { preferredIds, driveName } = settings;
  if (preferredIds.length > 0 && !here.some(({ driveId }) => preferredIds.includes(driveId)))
    throw first?.reason ?? new CfsError("NO_DEVICE", `the journal is missing: it lies on ${preferredIds.map(driveName).join(", ")}`);
  checkMembers(all, here, settings);
  return { found, all, headless, here };
}

/** A drive that is away may have left before the last writes, so it does not count. */
function writtenCount({ header }: LogFile, here: readonly JournalDrive[]): number {
  return header.hasStandbys === true ? 1 : here.filter(({ driveId }) => header.members.includes(driveId)).length;
}

/** The index of the record behind each file's header, or null where no copy has a whole one. */
async function firstIndexes(parts: JournalParts, all: readonly LogFile[]): Promise<(number | null)[]> {
  const first = async (file: LogFile): Promise<number | null> => {
    for (const copy of file.copies) {
      const record = await readCopy(parts, file, copy, blockBytes, blockBytes).catch(() => null);
      if (record !== null) return record.info.index;
    }
    return null;
  };
  return Promise.all(all.map(first));
}

/**
 * Leaves out files that were made ready and took no frame, which is most of what a start would read otherwise. The first frame lies in the first
 * block behind the header, and no later one is acknowledged without it: where that block is untouched in every copy, nothing in the file counts.
 */
async function usedFiles(parts: JournalParts, files: readonly LogFile[], firsts: readonly (number | null)[]): Promise<LogFile[]> {
  const isUsed = await Promise.all(files.map(async (file, position) => firsts[position] !== null || !(await isUnused(parts, file))));
  return files.filter((_, position) => isUsed[position]);
}

async function isUnused(parts: JournalParts, file: LogFile): Promise<boolean> {
  if (file.header.hasStandbys === true) return false;
  for (const copy of file.copies) {
    const isUntouched = await withPages(parts.io, blockBytes, async (block) => {
      await readFully(parts.io, copy.file, block, blockBytes);
      return isFirstBlockUnused(block, file.header, parts.crc32c);
    }).catch(() => false);
    if (!isUntouched) return false;
  }
  return true;
}

/** Scans the copies of a file, which lie on as many drives, at once; and each file once, though it is asked for again. */
function scanner(parts: JournalParts, used: readonly LogFile[], indexMax = Infinity): ScanFile {
  const bounds = indexBounds(used).map((bound) => Math.min(bound, indexMax));
  const done = new Map<LogFile, Promise<readonly CopyScan[]>>();
  const scanFile = (file: LogFile): Promise<readonly CopyScan[]> =>
    Promise.all(
      file.copies.map((copy) =>
        withPages(parts.io, Math.min(windowBytesMax, file.header.sizeBytes), (window) =>
          scanCopy({ io: parts.io, crc32c: parts.crc32c, window }, copy.file, file.header, bounds[used.indexOf(file)] as number),
        ),
      ),
    );
  return (file) => {
    const scans = done.get(file) ?? scanFile(file);
    done.set(file, scans);
    return scans;
  };
}

/** Where the log says that it begins: the newest file with a record has the last word, for a file goes only after that was durable. */
async function ownBegin(all: readonly LogFile[], firsts: readonly (number | null)[], scan: ScanFile): Promise<number> {
  for (let position = all.length - 1; position >= 0; position--) {
    if (firsts[position] === null) continue;
    const scans = await scan(all[position] as LogFile);
    if (scans.some(({ indexes }) => indexes.length > 0)) return Math.max(1, ...scans.map(({ beginIndex }) => beginIndex));
  }
  return 1;
}

/** What follows the end of the log must be a write that was cut off, or nothing. */
async function refuseDamage(
  parts: JournalParts,
  { all, used, here }: Pick<FoundFiles, "all" | "here"> & { readonly used: readonly LogFile[] },
  { chains, lastIndex }: Recovered,
  scan: ScanFile,
): Promise<void> {
  const last = chains.at(-1);
  const files: Parameters<typeof findDamage>[1][number][] = [];
  const bounds = indexBounds(all);
  for (const file of all.filter((one) => used.includes(one))) {
    if (file.fileId < (last?.file.fileId ?? 0) || (bounds[all.indexOf(file)] as number) <= lastIndex) continue;
    if (file !== last?.file && (await scan(file)).some(({ indexes }) => indexes.length > 0)) break;
    // A file takes no frame before all its members have it.
    if (file !== last?.file && file.copies.length < writtenCount(file, here)) break;
    files.push({ file, end: file === last?.file ? endOf(last) : null });
  }
  const paths = await findDamage(parts, files);
  if (paths !== null) throw damageError(lastIndex, paths);
}

function endOf({ offsets, spans, lastFrameOffsetBytes }: FileChain): LogEnd {
  return { endBytes: (offsets.at(-1) as number) + (spans.at(-1) as number), frameOffsetBytes: lastFrameOffsetBytes };
}

/** Gives every copy what it lacks of the file's entries, and the file as many copies as an acknowledgement needs. */
async function settleChain(parts: JournalParts, files: JournalFiles, chain: FileChain, counts: FileCounts): Promise<void> {
  const { file, offsets, indexes, spans } = chain;
  file.firstIndex = indexes[0] as number;
  file.lastIndex = indexes.at(-1) as number;
  file.endBytes = roundUp((offsets.at(-1) as number) + (spans.at(-1) as number), blockBytes);
  file.sentBytes = file.endBytes;
  const copies = [...file.copies];
  const whole = copies.find((_, position) => chain.missing[position]?.length === 0) ?? null;
  for (const [position, copy] of copies.entries()) {
    const missing = chain.missing[position] as number[];
    if (missing.length === 0) continue;
    try {
      if (whole !== null) await copyRuns(parts, chain, missing, whole, copy);
      else await copyRecords(parts, chain, missing, copies, copy);
      if (!writtenCopies(file).includes(copy)) continue;
      counts.repairedCount += missing.length;
      parts.log.warn("copied missing entries of a journal file from another drive", { path: copy.path, count: missing.length });
    } catch (reason) {
      counts.unrepairedCount += missing.length;
      if (copy.state.isHealthy) files.dropDrive(copy.state, CfsError.from(reason));
    }
  }
  await endStandbys(files, file);
  if (file.copies.length < files.requiredCopies) {
    files.ensure(file);
    await files.settled(file);
  }
}

/** From a copy that lacks nothing, whole blocks can be taken: runs of neighbours go in one piece. */
async function copyRuns(
  parts: JournalParts,
  chain: FileChain,
  missing: readonly number[],
  source: FileCopy,
  target: FileCopy,
): Promise<void> {
  const { offsets, spans } = chain;
  await withPages(parts.io, Math.min(windowBytesMax, chain.file.header.sizeBytes), async (pages) => {
    for (let at = 0; at < missing.length;) {
      const begin = Math.floor((offsets[missing[at] as number] as number) / blockBytes) * blockBytes;
      let end = begin;
      for (; at < missing.length; at++) {
        const record = missing[at] as number;
        const recordEnd = roundUp((offsets[record] as number) + (spans[record] as number), blockBytes);
        if (recordEnd - begin > pages.length || (end !== begin && (offsets[record] as number) > end)) break;
        end = recordEnd;
      }
      const window = pages.subarray(0, end - begin);
      await readFully(parts.io, source.file, window, begin);
      // Damage behind the last record must not spread to a copy that shows it as a tear.
      window.fill(0, Math.min(window.length, endOf(chain).endBytes - begin));
      await parts.io.write(target.file, [window], begin);
    }
  });
}

async function copyRecords(
  parts: JournalParts,
  chain: FileChain,
  missing: readonly number[],
  copies: readonly FileCopy[],
  target: FileCopy,
): Promise<void> {
  const { file, offsets, sources, spans } = chain;
  for (const position of missing) {
    const source = copies[sources[position] as number] as FileCopy;
    const record = await readCopy(parts, file, source, offsets[position] as number, spans[position] as number);
    if (record === null) throw new CfsError("CORRUPT", `${source.path} lost the record at ${offsets[position]} since it was read`);
    await repairCopy(parts, file, target, record);
  }
}
