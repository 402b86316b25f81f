/**
 * Tells a write that a crash cut off from one that was damaged later, where the log ends: the first
 * was never acknowledged and is void, the second is lost data. Only files that were zeros before
 * they were written can tell (journal-format.ts); with several copies the others help.
 *
 * An acknowledged frame is on every written copy. So one copy that lacks a part of it, or all of
 * it, proves that nobody was told.
 */
import { readFully, withPages } from "./journal-file.ts";
import type { FileCopy, FileParts, LogFile } from "./journal-file.ts";
import { blockBytes, countFilled, decodeFrame, sectorBytes } from "./journal-format.ts";
import { writtenCopies } from "./journal-standbys.ts";

/** `absent`: no part of a further frame is there. `unknown`: nothing can be said. */
type Verdict = "absent" | "torn" | "damaged" | "unknown";

export interface LogEnd {
  /**
   * Where the last record that counts ends, and where its frame begins; both at the first block of
   * a file without such a record.
   */
  readonly endBytes: number;
  readonly frameOffsetBytes: number;
}

/**
 * The place of a frame behind the log's end that was damaged in every copy of its file, or null.
 * `files`: those that may hold it, in order.
 */
export async function findDamage(
  parts: FileParts,
  files: readonly { readonly file: LogFile; readonly end: LogEnd | null }[],
): Promise<string | null> {
  for (const { file, end } of files) {
    if (!file.header.isBlank) return null;
    const from = end ?? { endBytes: blockBytes, frameOffsetBytes: blockBytes };
    const verdicts = await Promise.all(writtenCopies(file).map((copy) => judge(parts, file, copy, from).catch((): Verdict => "unknown")));
    if (verdicts.every((verdict) => verdict === "damaged"))
      return writtenCopies(file)
        .map(({ path }) => path)
        .join(", ");
    if (!verdicts.every((verdict) => verdict === "absent")) return null;
  }
  return null;
}

async function judge(parts: FileParts, file: LogFile, copy: FileCopy, { endBytes, frameOffsetBytes }: LogEnd): Promise<Verdict> {
  for (let at = frameOffsetBytes; at < file.header.sizeBytes;) {
    const frame = await frameAt(parts, file, copy, at);
    // A record counts without the fields of its frame, and a repair copies them as they are.
    if (typeof frame === "string") return at < endBytes ? "unknown" : frame;
    const { isTorn, filledEndBytes } = await withPages(parts.io, frame.frameBytes, async (pages) => {
      await readFully(parts.io, copy.file, pages, at);
      let end = pages.length;
      while (end > 0 && pages[end - 1] === 0 && at + end > endBytes) end--;
      return { isTorn: countFilled(pages, 0, pages.length) < frame.filledSectors, filledEndBytes: at + end };
    });
    if (isTorn) return "torn";
    if (filledEndBytes > endBytes) return "damaged";
    at += frame.frameBytes;
  }
  return "absent";
}

async function frameAt(
  parts: FileParts,
  file: LogFile,
  copy: FileCopy,
  offsetBytes: number,
): Promise<Verdict | NonNullable<ReturnType<typeof decodeFrame>>> {
  return withPages(parts.io, blockBytes, async (block) => {
    await readFully(parts.io, copy.file, block, offsetBytes);
    const frame = decodeFrame(block, 0, file.header, offsetBytes, parts.crc32c);
    if (frame !== null) return frame;
    return countFilled(block, 0, sectorBytes) === 0 ? "absent" : "damaged";
  });
}
