/**
 * Fills a new copy of a journal file from its other copies. It gets each record that any of them
 * has whole, because it may outlive them all.
 */
import { CfsError } from "@cfs/core";

import type { IoFile } from "../device/io.ts";
import { readCopy, readFully, repairCopy, withPages } from "./journal-file.ts";
import type { FileCopy, LogFile } from "./journal-file.ts";
import { blockBytes } from "./journal-format.ts";
import type { JournalParts } from "./journal-options.ts";
import { scanCopy, windowBytesMax } from "./journal-scan.ts";
import type { CopyScan } from "./journal-scan.ts";

const windowBytes = 1024 * 1024;

/** Copies every frame that was sent. None may be in flight. */
export async function copyFrames(parts: JournalParts, file: LogFile, target: IoFile): Promise<void> {
  await withPages(parts.io, windowBytes, async (pages) => {
    for (let at = blockBytes; at < file.sentBytes; at += pages.length) {
      const window = pages.subarray(0, Math.min(pages.length, file.sentBytes - at));
      await readAny(parts, file, window, at);
      await parts.io.write(target, [window], at);
    }
  });
  if (file.copies.length > 1) await addMissing(parts, file, target);
}

/** The copy that was read first may be damaged. */
async function addMissing(parts: JournalParts, file: LogFile, target: IoFile): Promise<void> {
  const header = { ...file.header, sizeBytes: file.sentBytes };
  const scan = (copy: IoFile): Promise<CopyScan> =>
    withPages(parts.io, Math.min(windowBytesMax, header.sizeBytes), (window) => scanCopy({ ...parts, window }, copy, header, Infinity));
  const whole = new Set((await scan(target)).offsets);
  for (const source of file.copies.slice(1)) {
    const { offsets, spans } = await scan(source.file);
    for (const [at, offsetBytes] of offsets.entries()) {
      const record = whole.has(offsetBytes)
        ? null
        : await readCopy(parts, file, source, offsetBytes, spans[at] as number).catch(() => null);
      if (record === null) continue;
      await repairCopy(parts, file, { ...source, file: target }, record);
      whole.add(offsetBytes);
    }
  }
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
