/**
 * The records of the redo log (redo-log.ts). Each is one frame.
 *
 *   | "cfsR" | version 1 | crc32c 4 | length 4 | log 16 | position 6 | record |          v = varint
 *   1 command  | as in the journal of a server |
 *   2 touch    | inode v | seconds 8 | nanoseconds 4 | mode v |
 *   3 write    | inode v | offset v | bytes |
 *   4 truncate | inode v | size v |
 *   5 allocate | inode v | action 1 | begin v | end v | keeps size 1 |
 */
import { ByteReader, ByteWriter, CfsError, type FrameLog, type InodeNumber } from "@cfs/core";
import { type Command, type Moment, readCommand, writeCommand } from "@cfs/namespace";

export const redoFormat = 1;
export const redoLayout: { mark: Uint8Array; fieldBytes: number } = {
  mark: Buffer.from([...Buffer.from("cfsR"), redoFormat]),
  fieldBytes: 22,
};
const tag = { command: 1, touch: 2, write: 3, truncate: 4, allocate: 5 } as const;
const actions = ["reserve", "punch", "zero"] as const;

export interface Allocation {
  readonly action: (typeof actions)[number];
  readonly beginBytes: number;
  readonly endBytes: number;
  readonly keepsSize: boolean;
}

export type RedoRecord =
  | { readonly type: "command"; readonly command: Command }
  | { readonly type: "touch"; readonly ino: InodeNumber; readonly time: Moment; readonly mode: number }
  | { readonly type: "write"; readonly ino: InodeNumber; readonly offsetBytes: number; readonly bytes: Uint8Array }
  | { readonly type: "truncate"; readonly ino: InodeNumber; readonly sizeBytes: number }
  | ({ readonly type: "allocate"; readonly ino: InodeNumber } & Allocation);

export interface RedoFrame {
  readonly logId: string;
  readonly position: number;
  readonly record: RedoRecord;
}

function writeRecord(writer: ByteWriter, record: RedoRecord): void {
  writer.u8(tag[record.type]);
  if (record.type === "command") return writeCommand(writer, record.command);
  writer.varint(record.ino);
  if (record.type === "touch") writer.i64(record.time.sec).u32(record.time.nsec).varint(record.mode);
  else if (record.type === "write") writer.varint(record.offsetBytes).bytes(record.bytes);
  else if (record.type === "truncate") writer.varint(record.sizeBytes);
  else writer.u8(actions.indexOf(record.action)).varint(record.beginBytes).varint(record.endBytes).u8(Number(record.keepsSize));
}

function readRecord(reader: ByteReader): RedoRecord {
  const kind = reader.u8();
  if (kind === tag.command) return { type: "command", command: readCommand(reader) };
  const ino = reader.varint() as InodeNumber;
  if (kind === tag.touch) return { type: "touch", ino, time: { sec: reader.i64(), nsec: reader.u32() }, mode: reader.varint() };
  if (kind === tag.write) return { type: "write", ino, offsetBytes: reader.varint(), bytes: reader.bytes() };
  if (kind === tag.truncate) return { type: "truncate", ino, sizeBytes: reader.varint() };
  const action = actions[reader.u8()];
  if (kind !== tag.allocate || action === undefined) throw new CfsError("CORRUPT", `the redo log has an unknown record of kind ${kind}`);
  return { type: "allocate", ino, action, beginBytes: reader.varint(), endBytes: reader.varint(), keepsSize: reader.u8() === 1 };
}

/** The result has a copy of the bytes of a write. */
export function encodeRedoFrame(log: FrameLog, { logId, position, record }: RedoFrame): Buffer {
  const writer = new ByteWriter(256 + (record.type === "write" ? record.bytes.length : 0)).raw(new Uint8Array(log.headerBytes));
  writeRecord(writer, record);
  const frame = writer.lend() as Buffer;
  frame.write(logId, log.fieldsAt, "hex");
  frame.writeUIntLE(position, log.fieldsAt + 16, 6);
  return log.seal(frame);
}

/** The frames of a file, up to the first one that is not whole. */
export function* decodeRedoFrames(log: FrameLog, file: Buffer): Generator<RedoFrame> {
  for (let at = 0, frame = log.first(file); frame !== null; frame = log.first(file.subarray((at += frame.length)))) {
    const [logId, position] = [frame.toString("hex", log.fieldsAt, log.fieldsAt + 16), frame.readUIntLE(log.fieldsAt + 16, 6)];
    yield { logId, position, record: readRecord(new ByteReader(log.firstPart(frame), "the redo log")) };
  }
}
