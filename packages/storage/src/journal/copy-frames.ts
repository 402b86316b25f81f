/**
 * Fills a new copy of a journal file from its other copies. Records are verified when they are
 * read.
 */
import { CfsError } from "@cfs/core";

import { readFully, withPages } from "./journal-file.ts";
import type { FileCopy, LogFile } from "./journal-file.ts";
import { blockBytes } from "./journal-format.ts";
import type { JournalParts } from "./journal-options.ts";

const windowBytes = 1024 * 1024;

/** Copies every frame that was sent. None may be in flight. */
export function copyFrames(parts: JournalParts, file: LogFile, target: FileCopy): Promise<void> {
  return withPages(parts.io, windowBytes, async (pages) => {
    for (let at = blockBytes; at < file.sentBytes; at += pages.length) {
      const window = pages.subarray(0, Math.min(pages.length, file.sentBytes - at));
      await readAny(parts, file, window, at);
      await parts.io.write(target.file, [window], at);
    }
  });
}

/** Blocks that no copy can give become zeros, which costs only the records there. */
async function readAny({ io, log }: JournalParts, file: LogFile, window: Uint8Array, offsetBytes: number): Promise<void> {
  const tryRead = (copy: FileCopy, target: Uint8Array, at: number): Promise<boolean> =>
    readFully(io, copy.file, target, offsetBytes + at).then(
      () => true,
      () => false,
    );
  const sources = [...file.copies];
  for (const copy of sources) if (await tryRead(copy, window, 0)) return;
  if (file.copies.length === 0) throw new CfsError("IO", `no copy of journal file ${file.fileId} is left to read`);
  for (let at = 0; at < window.length; at += blockBytes) {
    const block = window.subarray(at, at + blockBytes);
    let isRead = false;
    for (const copy of sources) isRead ||= await tryRead(copy, block, at);
    if (isRead) continue;
    block.fill(0);
    log.error("a block of the journal cannot be read from any copy", { fileId: file.fileId, offsetBytes: offsetBytes + at });
  }
}
