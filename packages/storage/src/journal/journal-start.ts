/**
 * Opening a journal: finds the files on all drives, decides which copies belong together, recovers, repairs, and replays.
 *
 * Invariant: when this returns, every entry that counts is whole on as many drives as an acknowledgement needs, and every copy that is at
 * hand holds all of its file's entries that were looked at. Nothing is deleted here.
 */
import { CfsError } from "@cfs/core";

import type { IoFile } from "../device/io.ts";
import { openDurable } from "../device/io.ts";
import type { JournalDrive } from "./journal-drives.ts";
import { logName } from "./journal-drives.ts";
import type { FileCopy, FileCounts, RecordBytes } from "./journal-file.ts";
import { LogFile, readCopy, readFully, repairCopy, withPages } from "./journal-file.ts";
import type { JournalFiles } from "./journal-files.ts";
import type { FileHeader } from "./journal-format.ts";
import {
  blockBytes,
  decodeHeader,
  decodeRecord,
  encodeHeader,
  isFirstBlockUnused,
  payloadIsWhole,
  recordHeaderBytes,
  roundUp,
} from "./journal-format.ts";
import type { JournalParts, JournalSettings } from "./journal-options.ts";
import type { FileChain, Recovered, ScanFile } from "./journal-recovery.ts";
import { damageError, firstToScan, indexBounds, recover, stepsAfterLoss } from "./journal-recovery.ts";
import { scanCopy } from "./journal-scan.ts";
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

export interface ReplayRecord {
  readonly index: number;
  readonly fileId: number;
  readonly recordOffsetBytes: number;
  readonly head: Uint8Array;
  readonly payload: Uint8Array;
}

interface FoundCopy {
  readonly fileId: number;
  readonly copy: FileCopy;
  /** Null when it is damaged or cannot be read. */
  readonly header: FileHeader | null;
  /** Why the drive did not give it. */
  readonly failure: CfsError | null;
}

/** A file without a whole header in any copy. */
interface Headless {
  readonly id: number;
  readonly copies: readonly FoundCopy[];
}

/** What is read at once; the longest record and a block fit. */
const windowBytesMax = 4 * 1024 * 1024;

export async function startJournal(
  parts: JournalParts,
  files: JournalFiles,
  drives: readonly JournalDrive[],
  settings: JournalSettings,
  counts: FileCounts,
): Promise<Started> {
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
  const headless: Headless[] = [];
  const all = groupCopies(found, settings, headless);
  // Release 0.4.0 left old files with one copy, while the plan has more.
  const fatal = headless.find(({ copies }) => copies.length > 1 || settings.copyCount === 1 || drives.length === 1);
  if (fatal !== undefined) throw headerError(fatal);
  for (const file of all) {
    files.files.set(file.fileId, file);
    for (const copy of file.copies) files.strays.delete(copy);
  }
  for (const { drive, reason } of failed) files.startFailed(drive, reason);
  const here = drives.filter((drive) => failed.every((one) => one.drive !== drive));
  const { preferredIds, driveName } = settings;
  if (preferredIds.length > 0 && !here.some(({ driveId }) => preferredIds.includes(driveId)))
    throw first?.reason ?? new CfsError("NO_DEVICE", `the journal is missing: it lies on ${preferredIds.map(driveName).join(", ")}`);
  checkMembers(all, here, settings);
  await repairHeaders(parts, found, all, files, counts);
  const firsts = await firstIndexes(parts, all);
  const scan = scanner(parts, all);
  const appliedIndex = settings.appliedIndex ?? (await ownBegin(all, firsts, scan)) - 1;
  const begin = firstToScan(firsts, appliedIndex);
  const neededId = (firsts[begin] ?? Infinity) <= appliedIndex + 1 ? (all[begin] as LogFile).fileId : 0;
  for (const one of headless) await passOver(parts, files, one, neededId);
  all.slice(0, begin).forEach((file, position) => {
    file.firstIndex = firsts[position] ?? 0;
    file.lastIndex = appliedIndex;
    file.endBytes = file.header.sizeBytes;
    file.sentBytes = file.endBytes;
    for (const copy of removeStandbys(file)) files.strays.add(copy);
  });
  for (const file of all.slice(begin)) await mustHaveWrittenCopy(file, scan, settings);
  const used = await usedFiles(parts, all.slice(begin), firsts.slice(begin));
  const recovered = await recover(used, scan, appliedIndex);
  await refuseDamage(parts, { all, used }, recovered, scan);
  const newest = all.filter(({ fileId }) => fileId >= (recovered.chains.at(-1)?.file.fileId ?? 0));
  const copyCount = Math.min(files.wantedCopies, ...newest.map((file) => writtenCount(file, here)));
  for (const chain of recovered.chains) await settleChain(parts, files, chain, counts);
  const kept = new Set(recovered.chains.map((chain) => chain.file));
  const { lastIndex, chains, voidCount, unreadableCount } = recovered;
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

/** A drive that is away may have left before the last writes, so it does not count. */
function writtenCount({ header }: LogFile, here: readonly JournalDrive[]): number {
  return header.hasStandbys === true ? 1 : here.filter(({ driveId }) => header.members.includes(driveId)).length;
}

async function findCopies(parts: JournalParts, files: JournalFiles, drive: JournalDrive): Promise<FoundCopy[]> {
  const { state, fileIds } = await files.drives.add(drive);
  const found: FoundCopy[] = [];
  for (const fileId of fileIds) {
    const path = `${state.directory}/${logName(fileId)}`;
    const copy: FileCopy = { state, file: await parts.io.open(path, openDurable), path };
    files.strays.add(copy);
    let failure: CfsError | null = null;
    const header = await readHeader(parts, copy.file).catch((reason: unknown) => {
      failure = CfsError.from(reason);
      return null;
    });
    found.push({ fileId, copy, header: header?.fileId === fileId ? header : null, failure });
  }
  return found;
}

/** Null when it is damaged. */
export async function readHeader(parts: JournalParts, file: IoFile): Promise<FileHeader | null> {
  return withPages(parts.io, blockBytes, async (block) => {
    await readFully(parts.io, file, block, 0);
    return decodeHeader(block, parts.crc32c);
  });
}

/**
 * Files by id, each with the copies that are of one use of that id: the newest epoch's. A copy whose header is damaged belongs where another's
 * header names its drive; its records carry the nonce and are judged one by one.
 */
function groupCopies(found: readonly FoundCopy[], settings: JournalSettings, headless: Headless[]): LogFile[] {
  const ids = [...new Set(found.map((one) => one.fileId))].toSorted((a, b) => a - b);
  const files: LogFile[] = [];
  for (const id of ids) {
    const copies = found.filter((one) => one.fileId === id);
    const headers = copies.flatMap((one) => (one.header === null ? [] : [one.header]));
    const best = headers.toSorted((a, b) => b.epoch - a.epoch || b.generation - a.generation)[0];
    if (best === undefined) {
      headless.push({ id, copies });
      continue;
    }
    if (best.clusterId !== settings.clusterId || best.nodeId !== settings.nodeId) {
      throw new CfsError(
        "INVALID",
        `journal file ${id} belongs to node ${best.nodeId} of cluster ${best.clusterId}, not to node ${settings.nodeId} of ${settings.clusterId}`,
      );
    }
    const file = new LogFile(best);
    for (const { copy, header } of copies) {
      const isSame = header === null ? best.members.includes(copy.state.drive.driveId) : Buffer.compare(header.nonce, best.nonce) === 0;
      if (isSame) file.copies.push(copy);
    }
    files.push(file);
  }
  return files;
}

function headerError({ id, copies }: Headless): CfsError {
  const paths = copies.map((one) => one.copy.path).join(", ");
  // It may be whole: nobody should give it up because of a cable.
  const cause = copies.find((one) => one.failure !== null)?.failure ?? null;
  if (cause !== null)
    return new CfsError("IO", `journal file ${id} cannot be read (${paths}): ${cause.text}; check its drive and start again`, { cause });
  return new CfsError("CORRUPT", `the header of journal file ${id} is damaged in every copy (${paths})`, {
    details: { next: stepsAfterLoss },
  });
}

/** A file before the needed ones counts as missing. It stays on its drive, because it may be whole. */
async function passOver(parts: JournalParts, files: JournalFiles, file: Headless, neededId: number): Promise<void> {
  if (file.id >= neededId) throw headerError(file);
  parts.log.error("the journal goes on without an old file", { reason: headerError(file).message });
  for (const { copy } of file.copies) if (files.strays.delete(copy)) await parts.io.close(copy.file);
}

/** With two members of the newest file away, what is here may be old: they could have gone on without this drive. */
function checkMembers(files: readonly LogFile[], drives: readonly JournalDrive[], settings: JournalSettings): void {
  const newest = files.at(-1);
  if (newest === undefined || settings.acceptMissing) return;
  const here = new Set(drives.map((drive) => drive.driveId));
  const missing = newest.header.members.filter((id) => !here.has(id));
  if (missing.length < 2) return;
  const message =
    `${missing.length} of the ${newest.header.members.length} drives with the newest part of the journal are missing: ` +
    `${missing.map((id) => settings.driveName(id)).join(", ")}; only they may have the last writes`;
  const next =
    "mount these drives, give each with --data, and start again; if they are lost forever, start once with --degraded, " +
    "which loses the data that only they have, and then run: cfs fsck";
  throw new CfsError("NO_DEVICE", message, { details: { fileId: newest.fileId, missingCount: missing.length, next } });
}

async function repairHeaders(
  parts: JournalParts,
  found: readonly FoundCopy[],
  all: readonly LogFile[],
  files: JournalFiles,
  counts: FileCounts,
): Promise<void> {
  for (const file of all) {
    for (const copy of [...file.copies]) {
      if (found.find((one) => one.copy === copy)?.header !== null) continue;
      if (!(await files.writeHeader(copy, encodeHeader(file.header, parts.crc32c)))) {
        counts.unrepairedCount++;
        continue;
      }
      counts.repairedCount++;
      parts.log.warn("repaired a damaged journal header", { path: copy.path });
    }
  }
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
function scanner(parts: JournalParts, all: readonly LogFile[]): ScanFile {
  const bounds = indexBounds(all);
  const done = new Map<LogFile, Promise<readonly CopyScan[]>>();
  const scanFile = (file: LogFile): Promise<readonly CopyScan[]> =>
    Promise.all(
      file.copies.map((copy) =>
        withPages(parts.io, Math.min(windowBytesMax, file.header.sizeBytes), (window) =>
          scanCopy({ io: parts.io, crc32c: parts.crc32c, window }, copy.file, file.header, bounds[all.indexOf(file)] as number),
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
  { all, used }: { readonly all: readonly LogFile[]; readonly used: readonly LogFile[] },
  { chains, lastIndex }: Recovered,
  scan: ScanFile,
): Promise<void> {
  const last = chains.at(-1);
  const files: Parameters<typeof findDamage>[1][number][] = [];
  const bounds = indexBounds(all);
  for (const file of used) {
    if ((last !== undefined && file.fileId < last.file.fileId) || (bounds[all.indexOf(file)] as number) <= lastIndex) continue;
    if (file !== last?.file && (await scan(file)).some(({ indexes }) => indexes.length > 0)) break;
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

/** Reads windows of one copy; a record that is not whole there comes from `readRecord`, which asks the others. */
export async function replayChains(
  parts: JournalParts,
  chains: readonly FileChain[],
  range: { readonly fromIndex: number; readonly lastIndex: number },
  readRecord: (file: LogFile, offsetBytes: number, spanBytes: number) => Promise<RecordBytes>,
  visit: (record: ReplayRecord) => void | Promise<void>,
): Promise<void> {
  for (const chain of chains) {
    if ((chain.indexes.at(-1) as number) < range.fromIndex || (chain.indexes[0] as number) > range.lastIndex) continue;
    await withPages(parts.io, Math.min(windowBytesMax, chain.file.header.sizeBytes), (pages) =>
      replayChain(parts, chain, range, pages, readRecord, visit),
    );
  }
}

async function replayChain(
  parts: JournalParts,
  chain: FileChain,
  range: { readonly fromIndex: number; readonly lastIndex: number },
  pages: Buffer,
  readRecord: (file: LogFile, offsetBytes: number, spanBytes: number) => Promise<RecordBytes>,
  visit: (record: ReplayRecord) => void | Promise<void>,
): Promise<void> {
  const { file, offsets, indexes, spans } = chain;
  let begin = 0;
  let end = 0;
  for (let position = 0; position < offsets.length; position++) {
    const index = indexes[position] as number;
    if (index < range.fromIndex) continue;
    if (index > range.lastIndex) return;
    const offset = offsets[position] as number;
    const span = spans[position] as number;
    if (offset < begin || offset + span > end) {
      begin = Math.floor(offset / blockBytes) * blockBytes;
      end = Math.min(begin + pages.length, file.endBytes);
      await readFirst(parts, file, pages.subarray(0, end - begin), begin);
    }
    const record = recordIn(parts, file, pages.subarray(0, end - begin), offset - begin, offset) ?? (await readRecord(file, offset, span));
    if (record.info.index !== index)
      throw new CfsError("CORRUPT", `journal file ${file.fileId} has entry ${record.info.index} at ${offset}, not ${index}`);
    const visited = visit({ index, fileId: file.fileId, recordOffsetBytes: offset, head: record.head, payload: record.payload });
    if (visited instanceof Promise) await visited;
  }
}

async function readFirst(parts: JournalParts, file: LogFile, window: Uint8Array, offsetBytes: number): Promise<void> {
  const copy = file.copies[0];
  const isRead =
    copy !== undefined &&
    (await readFully(parts.io, copy.file, window, offsetBytes).then(
      () => true,
      () => false,
    ));
  if (!isRead) window.fill(0);
}

function recordIn(parts: JournalParts, file: LogFile, window: Buffer, at: number, offsetBytes: number): RecordBytes | null {
  const info = decodeRecord(window, at, file.header, offsetBytes, parts.crc32c);
  if (info === null) return null;
  const payloadAt = at + recordHeaderBytes + info.headBytes;
  const payload = window.subarray(payloadAt, payloadAt + info.payloadBytes);
  if (!payloadIsWhole(info, payload, parts.crc32c)) return null;
  return { info, head: window.subarray(at + recordHeaderBytes, payloadAt), payload };
}
