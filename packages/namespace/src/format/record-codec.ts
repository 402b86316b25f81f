/** Encoder and decoder of a record that begins with its version, 1. */
import { ByteReader, ByteWriter } from "@cfs/core";
import type { RecordKind } from "../state/record-cache.ts";
import { corrupt } from "./record-format.ts";

export type RecordCodec<Value> = Pick<RecordKind<never, Value>, "encode" | "decode">;

export const recordVersion = 1;
const shared = new ByteWriter(1024);

export function recordCodec<Value>(
  what: string,
  write: (writer: ByteWriter, value: Value) => unknown,
  read: (reader: ByteReader) => Value,
): RecordCodec<Value> {
  return {
    encode(value) {
      write(shared.begin().u8(recordVersion), value);
      return shared.take();
    },
    decode(bytes) {
      const reader = new ByteReader(bytes, what);
      if (reader.u8() !== recordVersion) corrupt(`${what} has an unknown version`);
      const value = read(reader);
      reader.end();
      return value;
    },
  };
}

export function readList<T>(reader: ByteReader, count: number, read: (reader: ByteReader) => T): T[] {
  const list: T[] = [];
  for (let index = 0; index < count; index++) list.push(read(reader));
  return list;
}

/** Reads a count, and so many items. */
export function readUpTo<Item>(reader: ByteReader, countMax: number, read: (reader: ByteReader) => Item): Item[] {
  const count = reader.varint();
  return count > countMax ? corrupt(`a list has ${count} items, and may have ${countMax}`) : readList(reader, count, read);
}

/** 2n for n >= 0, and -2n-1 below. */
export function writeSigned(writer: ByteWriter, value: number): ByteWriter {
  return writer.varint(value < 0 ? -2 * value - 1 : 2 * value);
}

export function readSigned(reader: ByteReader): number {
  const value = reader.varint();
  return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
}

export function writeOptional<Value>(writer: ByteWriter, value: Value | null, write: (writer: ByteWriter, value: Value) => unknown): void {
  writer.u8(Number(value !== null));
  if (value !== null) write(writer, value);
}

export function readOptional<Value>(reader: ByteReader, read: (reader: ByteReader) => Value): Value | null {
  const flag = reader.u8();
  return flag === 0 ? null : flag === 1 ? read(reader) : corrupt("a flag is neither 0 nor 1");
}
