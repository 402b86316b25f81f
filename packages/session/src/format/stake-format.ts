/**
 * Requests about stakes, and their answers (docs/internals/stakes.md). v = varint.
 *
 *     stake    | ino v | offset v | length v | number v | record bytes v | stride v | count v |
 *     collect  | ino v | offset v | length v |
 *     unstake  | ino v | number v | count of writes v |
 *     answer   | 0 granted | count v | inode |     | 1 ended |     | 2 refused | rest in ms v |
 */
import { ByteReader, ByteWriter, CfsError, isSlotKey } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { readInode, writeInode } from "@cfs/namespace";
import type { StakeAnswer, StakeRequest } from "@cfs/namespace";

const answerKinds = ["granted", "ended", "refused"] as const;
const shared = new ByteWriter(1024);

export function isStakeRequest(request: { readonly kind: string }): request is StakeRequest {
  return isStakeKind(request.kind);
}

export function isStakeKind(kind: string | undefined): kind is StakeRequest["kind"] {
  return kind === "stake" || kind === "collect" || kind === "unstake";
}

export function writeStakeRequest(writer: ByteWriter, request: StakeRequest): void {
  writer.varint(request.ino);
  if (request.kind === "unstake") writer.varint(request.number).varint(request.writeCount);
  else writer.varint(request.offsetBytes).varint(request.lengthBytes);
  if (request.kind === "stake") writer.varint(request.number).varint(request.recordBytes).varint(request.strideBytes).varint(request.count);
}

export function readStakeRequest(reader: ByteReader, kind: StakeRequest["kind"]): StakeRequest {
  const ino = reader.varint() as InodeNumber;
  if (isSlotKey(ino)) throw new CfsError("CORRUPT", `session message with a stake in slot ${ino}`);
  if (kind === "unstake") return { kind, ino, number: reader.varint(), writeCount: reader.varint() };
  const range = { ino, offsetBytes: reader.varint(), lengthBytes: reader.varint() };
  if (range.lengthBytes === 0 || !Number.isSafeInteger(range.offsetBytes + range.lengthBytes))
    throw new CfsError("CORRUPT", `session message with a stake of ${range.lengthBytes} bytes at ${range.offsetBytes}`);
  if (kind === "collect") return { kind, ...range };
  return { kind, ...range, number: reader.varint(), recordBytes: reader.varint(), strideBytes: reader.varint(), count: reader.varint() };
}

export function encodeStakeAnswer(answer: StakeAnswer): Uint8Array {
  const writer = shared.begin().u8(answerKinds.indexOf(answer.kind));
  if (answer.kind === "granted") writeInode(writer.varint(answer.count), answer.inode, false);
  if (answer.kind === "refused") writer.varint(answer.restMs);
  return writer.take();
}

export function decodeStakeAnswer(body: Uint8Array): StakeAnswer {
  const reader = new ByteReader(body, "answer about a stake");
  const answer = readAnswer(reader);
  reader.end();
  return answer;
}

function readAnswer(reader: ByteReader): StakeAnswer {
  const kind = answerKinds[reader.u8()];
  if (kind === undefined) throw new CfsError("CORRUPT", "an answer about a stake has an unknown kind");
  if (kind === "granted") return { kind, count: reader.varint(), inode: readInode(reader) };
  return kind === "refused" ? { kind, restMs: reader.varint() } : { kind };
}
