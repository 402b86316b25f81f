/**
 * The metadata of a tree as a file in a cluster: a head, and batches of changed records.
 *
 * Head:  | version 1 | writer 16 | offset of the first batch 8 |
 * Batch: | crc32c of the rest 4 | length of the records 4 | records |
 * Record: | key | has a value 1 | value |
 *
 * The cluster has checksums of its own. The one here shows a batch that was written only in part.
 */
import { ByteReader, ByteWriter, CfsError, FrameLog } from "@cfs/core";
import type { KvWrite } from "@cfs/namespace";

type Checksum = (bytes: Uint8Array) => number;

export interface Head {
  /** Each start of a gateway draws another one. */
  readonly writer: Uint8Array;
  readonly beginBytes: number;
}

export const writerBytes = 16;
export const headBytes = 25;
const batchHeaderBytes = 8;
export const version = 1;

export function encodeHead({ writer, beginBytes }: Head): Uint8Array {
  return new ByteWriter().u8(version).raw(writer).i64(beginBytes).take();
}

export function decodeHead(bytes: Uint8Array): Head {
  const reader = new ByteReader(bytes, "the head of the metadata of a share");
  if (reader.u8() !== version) throw new CfsError("NOT_SUPPORTED", "a newer cfs has written this store; start that one");
  return { writer: reader.raw(writerBytes), beginBytes: reader.i64() };
}

export function encodeBatch(records: readonly KvWrite[], crc32c: Checksum): Buffer {
  const writer = new ByteWriter().i64(0);
  for (const { key, value } of records) {
    writer.latin1(key).u8(value === null ? 0 : 1);
    if (value !== null) writer.bytes(value);
  }
  return batchLog(crc32c).seal(Buffer.from(writer.lend()));
}

export function batchLog(crc32c: Checksum): FrameLog {
  return new FrameLog({ checksum: crc32c });
}

/** The batch is a whole frame. The records borrow its bytes. */
export function decodeBatch(batch: Buffer): KvWrite[] {
  const reader = new ByteReader(batch.subarray(batchHeaderBytes), "a batch of the metadata of a share");
  const records: KvWrite[] = [];
  while (reader.remaining > 0) records.push({ key: reader.latin1(), value: reader.u8() === 0 ? null : reader.bytes() });
  return records;
}
