/**
 * Release 0.4.0 compressed the whole head of some records of the journal. No later one does.
 *
 *     | 9 u8 | length of its records u32 | the records of group-record-format.ts, by zstd |
 */
import { zstdDecompressSync } from "node:zlib";
import { ByteReader, CfsError } from "@cfs/core";
import { headBytesMax } from "@cfs/storage";
import { decodeGroupRecords } from "../group-record-format.ts";
import type { GroupRecord } from "../group-record-format.ts";

const compressedMark = 9;

function expandRecords(head: Uint8Array): Uint8Array {
  const reader = new ByteReader(head.subarray(1), "compressed head of the group log");
  const lengthBytes = reader.u32();
  let records: Uint8Array;
  try {
    records = zstdDecompressSync(reader.raw(reader.remaining), { maxOutputLength: headBytesMax });
  } catch (cause) {
    throw new CfsError("CORRUPT", "a compressed head of the group log cannot be expanded", { cause });
  }
  if (records.length === lengthBytes) return records;
  throw new CfsError("CORRUPT", `a compressed head of the group log has ${records.length} of its ${lengthBytes} bytes`);
}

/** Visits the records of any head that a journal has. */
export function decodeHead(head: Uint8Array, visit: (record: GroupRecord) => void): void {
  decodeGroupRecords(head[0] === compressedMark ? expandRecords(head) : head, visit);
}
