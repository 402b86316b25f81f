/** Visits the records that a start has found, in order. Each is verified once more. */
import { CfsError } from "@cfs/core";

import type { LogFile, RecordBytes } from "./journal-file.ts";
import { readFully, withPages } from "./journal-file.ts";
import { blockBytes, decodeRecord, payloadIsWhole, recordHeaderBytes } from "./journal-format.ts";
import type { JournalParts } from "./journal-options.ts";
import type { FileChain } from "./journal-recovery.ts";
import { windowBytesMax } from "./journal-scan.ts";

export interface ReplayRecord {
  readonly index: number;
  readonly fileId: number;
  readonly recordOffsetBytes: number;
  readonly head: Uint8Array;
  readonly payload: Uint8Array;
}

/** Reads windows of one copy. `readRecord` gives a record that is not whole there. */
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
