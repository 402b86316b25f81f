/** Small codecs that combine into messages. Each reader has a limit, and fails with CORRUPT. */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import { readList } from "@cfs/namespace";

export interface Shape<Value> {
  write(writer: ByteWriter, value: Value): unknown;
  read(reader: ByteReader): Value;
}

export function malformed(what: string): never {
  throw new CfsError("CORRUPT", `a message between the sites has ${what}`);
}

export function checked<Value>(shape: Shape<Value>, isRight: (value: Value) => boolean, what: string): Shape<Value> {
  return {
    write: (writer, value) => shape.write(writer, value),
    read(reader) {
      const value = shape.read(reader);
      return isRight(value) ? value : malformed(what);
    },
  };
}

export const count: Shape<number> = { write: (writer, value) => writer.varint(value), read: (reader) => reader.varint() };
export const signed: Shape<number> = { write: (writer, value) => writer.i64(value), read: (reader) => reader.i64() };
export const bytes: Shape<Uint8Array> = { write: (writer, value) => writer.bytes(value), read: (reader) => reader.bytes() };
export const latin1: Shape<string> = { write: (writer, value) => writer.latin1(value), read: (reader) => reader.latin1() };
export const utf8: Shape<string> = { write: (writer, value) => writer.utf8(value), read: (reader) => reader.utf8() };
export const flag: Shape<boolean> = choice([false, true]);

export function upTo(max: number): Shape<number> {
  return checked(count, (value) => value <= max, `a number above ${max}`);
}

export function choice<const Value>(values: readonly Value[]): Shape<Value> {
  return {
    write: (writer, value) => writer.u8(values.indexOf(value)),
    read: (reader) => values[reader.u8()] ?? malformed("an unknown tag"),
  };
}

export function orNull<Value>(shape: Shape<Value>): Shape<Value | null> {
  return {
    write: (writer, value) => (value === null ? writer.u8(0) : shape.write(writer.u8(1), value)),
    read: (reader) => (flag.read(reader) ? shape.read(reader) : null),
  };
}

export function listOf<Value>(shape: Shape<Value>, lengthMax: number): Shape<readonly Value[]> {
  const length = upTo(lengthMax);
  return {
    write(writer, values) {
      writer.varint(values.length);
      for (const value of values) shape.write(writer, value);
    },
    read: (reader) => readList(reader, length.read(reader), () => shape.read(reader)),
  };
}

type Fields<Value> = { readonly [Key in keyof Value]: Shape<Value[Key]> };

/** The order of the fields is the format. */
export function record<Value>(fields: Fields<Value>): Shape<Value> {
  const keys = Object.keys(fields) as (keyof Value)[];
  return {
    write(writer, value) {
      for (const key of keys) fields[key].write(writer, value[key]);
    },
    read(reader) {
      const value = {} as Value;
      for (const key of keys) value[key] = fields[key].read(reader);
      return value;
    },
  };
}

/** The order of the cases is the format. */
export function union<Value extends { readonly type: string }>(cases: {
  readonly [Type in Value["type"]]: Fields<Omit<Extract<Value, { readonly type: Type }>, "type">>;
}): Shape<Value> {
  const tag = choice(Object.keys(cases));
  const shapes = new Map(Object.entries<Fields<Value>>(cases as never).map(([type, fields]) => [type, record(fields)]));
  return {
    write(writer, value) {
      tag.write(writer, value.type);
      shapes.get(value.type)?.write(writer, value);
    },
    read(reader) {
      const type = tag.read(reader);
      return Object.assign((shapes.get(type) as Shape<Value>).read(reader), { type });
    },
  };
}

const version = 1;

export function encode<Value>(shape: Shape<Value>, value: Value): Uint8Array {
  const writer = new ByteWriter().u8(version);
  shape.write(writer, value);
  return writer.take();
}

export function decode<Value>(shape: Shape<Value>, message: Uint8Array): Value {
  const reader = new ByteReader(message, "a message between the sites");
  const found = reader.u8();
  if (found !== version)
    throw new CfsError("NOT_SUPPORTED", `this release replicates with format ${version}, and has met format ${found}`, {
      details: { next: "run the same release on both sites" },
    });
  const value = shape.read(reader);
  reader.end();
  return value;
}
