/**
 * The first step of a start: reads the headers on all drives, and decides which copies form a file.
 *
 * Invariant: no single copy decides. A crash can leave a file on some of its drives only, while it
 * is made or deleted, and just those drives may be damaged.
 */
import { CfsError } from "@cfs/core";

import type { IoFile } from "../device/io.ts";
import { openDurable } from "../device/io.ts";
import type { JournalDrive } from "./journal-drives.ts";
import { logName } from "./journal-drives.ts";
import type { FileCopy, FileCounts } from "./journal-file.ts";
import { LogFile, readFully, withPages } from "./journal-file.ts";
import type { JournalFiles } from "./journal-files.ts";
import type { FileHeader } from "./journal-format.ts";
import { blockBytes, decodeHeader, encodeHeader, firstIndexIn } from "./journal-format.ts";
import type { JournalParts, JournalSettings } from "./journal-options.ts";
import { stepsAfterLoss } from "./journal-recovery.ts";

export interface FoundCopy {
  readonly fileId: number;
  readonly copy: FileCopy;
  /** Null when it is damaged or cannot be read. */
  readonly header: FileHeader | null;
  /** Of the record behind the header, if that is one of this file. */
  readonly firstIndex: number | null;
  /** Why the drive did not give the header. */
  readonly failure: CfsError | null;
}

/** A file without a whole header in any copy. */
export interface Headless {
  readonly id: number;
  readonly copies: readonly FoundCopy[];
}

export async function findCopies(parts: JournalParts, files: JournalFiles, drive: JournalDrive): Promise<FoundCopy[]> {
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
    const firstIndex = await withPages(parts.io, blockBytes, async (block) => {
      await readFully(parts.io, copy.file, block, blockBytes);
      return firstIndexIn(block, fileId);
    }).catch(() => null);
    found.push({ fileId, copy, header: header?.fileId === fileId ? header : null, firstIndex, failure });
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
 * Files by id, each with the copies that are of one use of that id. A copy whose header is damaged
 * belongs where another's header names its drive; its records carry the nonce and are judged one by
 * one.
 */
export function groupCopies(found: readonly FoundCopy[], settings: JournalSettings): { all: LogFile[]; headless: Headless[] } {
  const [all, headless]: [LogFile[], Headless[]] = [[], []];
  for (const [id, copies] of [...Map.groupBy(found, ({ fileId }) => fileId)].toSorted(([one], [other]) => one - other)) {
    const best = bestHeader(copies);
    if (best === undefined) {
      headless.push({ id, copies });
      continue;
    }
    if (best.clusterId !== settings.clusterId || best.nodeId !== settings.nodeId) {
      const owner = `node ${best.nodeId} of cluster ${best.clusterId}`;
      throw new CfsError("INVALID", `journal file ${id} belongs to ${owner}, not to node ${settings.nodeId} of ${settings.clusterId}`);
    }
    const file = new LogFile(best);
    for (const { copy, header } of copies)
      if (header === null ? best.members.includes(copy.state.drive.driveId) : isSameUse(header, best)) file.copies.push(copy);
    all.push(file);
  }
  return { all, headless };
}

function isSameUse(one: FileHeader, other: FileHeader): boolean {
  return Buffer.compare(one.nonce, other.nonce) === 0;
}

/**
 * A start that did not see a drive gives out the ids again that only this drive had. So the use
 * with records wins, and then the newest one.
 */
function bestHeader(copies: readonly FoundCopy[]): FileHeader | undefined {
  const headers = copies.flatMap(({ header }) => header ?? []);
  const rankOf = (use: FileHeader): number =>
    Number(copies.some(({ header, firstIndex }) => header !== null && firstIndex !== null && isSameUse(header, use)));
  return headers.toSorted((one, other) => rankOf(other) - rankOf(one) || other.epoch - one.epoch || other.generation - one.generation)[0];
}

export function headerError({ id, copies }: Headless): CfsError {
  const paths = copies.map((one) => one.copy.path).join(", ");
  // It may be whole: nobody should give it up because of a cable.
  const cause = copies.find((one) => one.failure !== null)?.failure ?? null;
  if (cause !== null)
    return new CfsError("IO", `journal file ${id} cannot be read (${paths}): ${cause.text}; check its drive and start again`, { cause });
  return new CfsError("CORRUPT", `the header of journal file ${id} is damaged in every copy (${paths})`, {
    details: { next: stepsAfterLoss },
  });
}

/** The start goes on without the file. It stays on its drives if it may have records. */
export async function passOver(parts: JournalParts, files: JournalFiles, file: Headless): Promise<void> {
  if (file.copies.every(({ firstIndex, failure }) => firstIndex === null && failure === null)) return;
  parts.log.error("the journal goes on without an old file", { reason: headerError(file).message });
  for (const { copy } of file.copies) if (files.strays.delete(copy)) await parts.io.close(copy.file);
}

/** Two members of the newest file that are away could have gone on without the drives here. */
export function checkMembers(files: readonly LogFile[], drives: readonly JournalDrive[], settings: JournalSettings): void {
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

export async function repairHeaders(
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
