/**
 * The intent log of a store is a file of frames. Each frame begins at a multiple of 4096 bytes.
 *
 * Frame: | nonce 16 | crc32c of the rest 4 | length of the entries 4 | entries |
 * Entry: | seq | command | length of the payload | payload |
 * Mark:  | version 1 | nonce 16 | client id | seq |
 *
 * The mark is a record of the metadata. Each start draws a new nonce, which no client knows. So
 * neither an old frame nor file data can pass for a frame.
 */
import { ByteReader, ByteWriter, CfsError, FrameLog } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { readCommand, writeCommand } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";

type Checksum = (bytes: Uint8Array) => number;

export interface LogEntry {
  readonly seq: number;
  readonly command: Command;
  readonly payload: readonly Uint8Array[];
}

/** The metadata contains the commands of this session up to `seq`. The log may have more. */
export interface LogMark {
  readonly nonce: Uint8Array;
  readonly clientId: ClientId;
  readonly seq: number;
}

export const nonceBytes = 16;
export const version = 1;
const shared = new ByteWriter();

export function bytesOf(payload: readonly Uint8Array[]): number {
  return payload.reduce((sum, view) => sum + view.length, 0);
}

/** Returns the length of the frame, or null if it does not fit into the target. */
export function encodeFrame(nonce: Uint8Array, entries: Iterable<LogEntry>, target: Buffer, crc32c: Checksum): number | null {
  shared.begin().raw(nonce).i64(0);
  for (const { seq, command, payload } of entries) {
    writeCommand(shared.varint(seq), command);
    shared.varint(bytesOf(payload));
    for (const view of payload) shared.raw(view);
    if (shared.length > target.length) return null;
  }
  const { length } = shared;
  target.set(shared.lend());
  new FrameLog({ mark: nonce, checksum: crc32c }).seal(target.subarray(0, length));
  return length;
}

/** Returns no entries unless the bytes begin with a whole frame. The entries borrow the bytes. */
export function decodeFrame(nonce: Uint8Array, bytes: Buffer, crc32c: Checksum): LogEntry[] {
  const log = new FrameLog({ mark: nonce, checksum: crc32c });
  const frame = log.first(bytes);
  if (frame === null) return [];
  const reader = new ByteReader(log.firstPart(frame), "a frame of an intent log");
  const entries: LogEntry[] = [];
  while (reader.remaining > 0) {
    const [seq, command, data] = [reader.varint(), readCommand(reader), reader.bytes()];
    entries.push({ seq, command, payload: data.length > 0 ? [data] : [] });
  }
  return entries;
}

export function encodeMark({ nonce, clientId, seq }: LogMark): Uint8Array {
  return new ByteWriter().u8(version).raw(nonce).latin1(clientId).varint(seq).take();
}

export function decodeMark(bytes: Uint8Array): LogMark {
  const reader = new ByteReader(bytes, "the mark of an intent log");
  if (reader.u8() !== version) throw new CfsError("NOT_SUPPORTED", "a newer cfs has written this store; start that one");
  const mark = { nonce: new Uint8Array(reader.raw(nonceBytes)), clientId: reader.latin1() as ClientId, seq: reader.varint() };
  reader.end();
  return mark;
}
