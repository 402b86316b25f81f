/**
 * Reads the files that release 0.4.0 has left with standbys (decision 0132). Under load it wrote
 * only the first member of a file, and all headers said `hasStandbys` meanwhile. The other copies
 * lack any number of frames. No later release writes such a file.
 *
 * Invariant: a header loses that flag only when its copy has all records. So no start takes a
 * standby for the log, and forgets a vote or an entry.
 */
import { CfsError } from "@cfs/core";

import type { FileCopy, LogFile } from "./journal-file.ts";
import type { JournalFiles } from "./journal-files.ts";
import type { JournalSettings } from "./journal-options.ts";
import type { ScanFile } from "./journal-recovery.ts";

/** The copies that must have each acknowledged frame. */
export function writtenCopies({ header, copies }: LogFile): FileCopy[] {
  return copies.filter(({ state }) => header.hasStandbys !== true || state.drive.driveId === header.members[0]);
}

/** Standbys lack entries that other nodes count on. So `acceptMissing` does not apply. */
export async function mustHaveWrittenCopy(file: LogFile, scan: ScanFile, settings: JournalSettings): Promise<void> {
  const { header } = file;
  if (header.hasStandbys !== true) return;
  const [copy] = writtenCopies(file);
  // What cannot be read would pass for the end of the log.
  const isThere = copy !== undefined && copy.file.sizeBytes >= header.sizeBytes;
  if (isThere && (await scan(file))[file.copies.indexOf(copy)]?.unreadableCount === 0) return;
  const fault = copy === undefined ? "missing" : "unreadable";
  const drive = settings.driveName(header.members[0] as string);
  const next =
    "bring that drive back, and start again; if it is lost, keep the other drives as they are, " +
    'and see "Journal and state" in docs/operating/drives.md';
  throw new CfsError("NO_DEVICE", `the server has crashed under load, and the only copy of its last writes is ${fault}: ${drive}`, {
    details: { fileId: header.fileId, next },
  });
}

/** To be called when the start has given each copy all records of the file. */
export async function endStandbys(files: JournalFiles, file: LogFile): Promise<void> {
  if (file.header.hasStandbys !== true) return;
  file.header = { ...file.header, hasStandbys: false };
  if (file.copies.length > 0) await files.rewriteHeaders(file);
}

/**
 * A file that no start reads keeps its written copy, from which `protect` makes new ones. Returns
 * the standbys.
 */
export function removeStandbys(file: LogFile): FileCopy[] {
  const written = writtenCopies(file);
  file.header = { ...file.header, hasStandbys: false };
  return file.copies.splice(0, Infinity, ...written).filter((copy) => !written.includes(copy));
}
