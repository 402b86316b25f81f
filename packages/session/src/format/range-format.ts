/**
 * Requests about range leases, and their answers (docs/internals/shared-files.md). v = varint.
 *
 *     range        | ino v | offset v | length v | number v | record bytes v | stride v | count v |
 *     collect      | ino v | offset v | length v |
 *     releaseRange | ino v | number v | count of writes v |
 *     answer       | 0 granted | count v | inode |   | 1 ended |   | 2 refused | rest in ms v |
 */
import { ByteReader, ByteWriter, CfsError, isSlotKey } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { readInode, writeInode } from "@cfs/namespace";
import type { RangeAnswer, RangeRequest } from "@cfs/namespace";

const answerKinds = ["granted", "ended", "refused"] as const;
const shared = new ByteWriter(1024);

export function isRangeRequest(request: { readonly kind: string }): request is RangeRequest {
  return isRangeKind(request.kind);
}

export function isRangeKind(kind: string | undefined): kind is RangeRequest["kind"] {
  return kind === "range" || kind === "collect" || kind === "releaseRange";
}

export function writeRangeRequest(writer: ByteWriter, request: RangeRequest): void {
  writer.varint(request.ino);
  if (request.kind === "releaseRange") writer.varint(request.number).varint(request.writeCount);
  else writer.varint(request.offsetBytes).varint(request.lengthBytes);
  if (request.kind === "range") writer.varint(request.number).varint(request.recordBytes).varint(request.strideBytes).varint(request.count);
}

export function readRangeRequest(reader: ByteReader, kind: RangeRequest["kind"]): RangeRequest {
  const ino = reader.varint() as InodeNumber;
  if (isSlotKey(ino)) throw new CfsError("CORRUPT", `session message with a range lease in slot ${ino}`);
  if (kind === "releaseRange") return { kind, ino, number: reader.varint(), writeCount: reader.varint() };
  const range = { ino, offsetBytes: reader.varint(), lengthBytes: reader.varint() };
  if (range.lengthBytes === 0 || !Number.isSafeInteger(range.offsetBytes + range.lengthBytes))
    throw new CfsError("CORRUPT", `session message with a range lease of ${range.lengthBytes} bytes at ${range.offsetBytes}`);
  if (kind === "collect") return { kind, ...range };
  return { kind, ...range, number: reader.varint(), recordBytes: reader.varint(), strideBytes: reader.varint(), count: reader.varint() };
}

export function encodeRangeAnswer(answer: RangeAnswer): Uint8Array {
  const writer = shared.begin().u8(answerKinds.indexOf(answer.kind));
  if (answer.kind === "granted") writeInode(writer.varint(answer.count), answer.inode, false);
  if (answer.kind === "refused") writer.varint(answer.restMs);
  return writer.take();
}

export function decodeRangeAnswer(body: Uint8Array): RangeAnswer {
  const reader = new ByteReader(body, "answer about a range lease");
  const answer = readAnswer(reader);
  reader.end();
  return answer;
}

function readAnswer(reader: ByteReader): RangeAnswer {
  const kind = answerKinds[reader.u8()];
  if (kind === undefined) throw new CfsError("CORRUPT", "an answer about a range lease has an unknown kind");
  if (kind === "granted") return { kind, count: reader.varint(), inode: readInode(reader) };
  return kind === "refused" ? { kind, restMs: reader.varint() } : { kind };
}
