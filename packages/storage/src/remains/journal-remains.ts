/**
 * All records that some copy of a node's journal still has, also behind damage and before the place
 * where a start begins. It repairs nothing.
 */
import { crc32c } from "@cfs/native";
import {
  blockBytes,
  decodeHeader,
  decodeRecord,
  payloadIsWhole,
  recordHeaderBytes,
  recordNeedBytes,
  recordSpanBytes,
  roundUp,
} from "../journal/journal-format.ts";
import type { FileHeader, RecordInfo } from "../journal/journal-format.ts";
import type { DriveRemains, RemainingFile } from "./drive-remains.ts";

interface FoundFile {
  readonly header: FileHeader;
  readonly copies: readonly RemainingFile[];
  /** The only copy with its last records is missing. */
  readonly isCut: boolean;
}

export interface RecordPlace {
  readonly fileId: number;
  readonly offsetBytes: number;
  /** Of its payload. */
  readonly sizeBytes: number;
}

/** The longest head and a block fit, with room to go on. */
const windowBytes = 4 << 20;

export class JournalRemains {
  readonly #files = new Map<number, FoundFile>();
  /** After `replay`: a record that a start needs is in no copy. */
  hasLoss = false;

  static async open(drives: readonly DriveRemains[]): Promise<JournalRemains> {
    const journal = new JournalRemains();
    for (const fileId of [...new Set(drives.flatMap((drive) => [...drive.journal.keys()]))].sort((one, other) => one - other)) {
      const copies = drives.flatMap((drive) => drive.journal.get(fileId) ?? []);
      const headers = await Promise.all(copies.map(async (copy) => decodeHeader(await copy.read(0, blockBytes), crc32c)));
      const [header] = headers
        .flatMap((one) => (one?.fileId === fileId ? one : []))
        .sort((one, other) => other.epoch - one.epoch || other.generation - one.generation);
      const hasWritten = drives.some((drive) => drive.journal.has(fileId) && drive.identity?.driveId === header?.members[0]);
      if (header === undefined) journal.hasLoss = true;
      else journal.#files.set(fileId, { header, copies, isCut: header.hasStandbys === true && !hasWritten });
    }
    return journal;
  }

  get isEmpty(): boolean {
    return this.#files.size === 0;
  }

  async replay(visit: (head: Uint8Array, place: RecordPlace) => void): Promise<void> {
    let [lastIndex, lostIndex, beginIndex] = [0, 0, 1];
    for (const [fileId, file] of this.#files) {
      const later = [...this.#files.values()].filter(({ header }) => header.epoch > file.header.epoch);
      const indexMax = Math.min(...later.map(({ header }) => header.epochBaseIndex));
      if (file.header.epochBaseIndex > lastIndex) lostIndex = Math.max(lostIndex, file.header.epochBaseIndex);
      // A gap that no later record calls durable is a write that a crash has torn.
      let gaps: (readonly [first: number, last: number])[] = [];
      for (const { head, index, offsetBytes, payloadBytes, ...info } of await recordsOf(file)) {
        if (index <= lastIndex || index > indexMax) continue;
        if (index > lastIndex + 1) gaps.push([lastIndex + 1, index - 1]);
        for (const [first, last] of gaps) if (first <= info.durableIndex) lostIndex = Math.max(lostIndex, last);
        gaps = gaps.filter(([first]) => first > info.durableIndex);
        [lastIndex, beginIndex] = [index, Math.max(beginIndex, info.beginIndex)];
        visit(head, { fileId, offsetBytes, sizeBytes: payloadBytes });
      }
      if (file.isCut) lostIndex = Math.max(lostIndex, lastIndex + 1);
    }
    this.hasLoss ||= lostIndex >= beginIndex;
  }

  /** Null if no copy has it whole. */
  async readPayload({ fileId, offsetBytes, sizeBytes }: RecordPlace): Promise<Uint8Array | null> {
    const file = this.#files.get(fileId);
    if (file === undefined) return null;
    const at = offsetBytes % blockBytes;
    for (const copy of file.copies) {
      const read = (headBytes: number): Promise<Buffer> => copy.read(offsetBytes - at, roundUp(at + headBytes + sizeBytes, blockBytes));
      let bytes = await read(blockBytes);
      const needBytes = recordNeedBytes(bytes, at);
      if (needBytes > blockBytes) bytes = await read(needBytes);
      const info = decodeRecord(bytes, at, file.header, offsetBytes, crc32c);
      const payload = bytes.subarray(at + needBytes, at + needBytes + sizeBytes);
      if (info !== null && payloadIsWhole(info, payload, crc32c)) return payload;
    }
    return null;
  }
}

/** A record counts even if its payload is damaged, which then costs only those bytes. */
async function recordsOf({ header, copies }: FoundFile): Promise<(RecordInfo & { readonly head: Uint8Array })[]> {
  const records = new Map<number, RecordInfo & { readonly head: Uint8Array }>();
  for (const copy of copies) {
    let [begin, window]: [number, Buffer] = [0, Buffer.alloc(0)];
    for (let offset = blockBytes; offset < Math.min(header.sizeBytes, copy.sizeBytes);) {
      if (offset + Math.max(recordHeaderBytes, recordNeedBytes(window, offset - begin)) > begin + window.length) {
        begin = offset - (offset % blockBytes);
        window = await copy.read(begin, windowBytes);
      }
      const headAt = offset - begin + recordHeaderBytes;
      const info = decodeRecord(window, offset - begin, header, offset, crc32c);
      if (info !== null && !records.has(offset))
        records.set(offset, { ...info, head: Buffer.from(window.subarray(headAt, headAt + info.headBytes)) });
      const known = records.get(offset);
      offset = known === undefined ? roundUp(offset + 1, blockBytes) : offset + recordSpanBytes(known.headBytes, known.payloadBytes);
    }
  }
  return [...records.values()].sort((one, other) => one.index - other.index);
}
