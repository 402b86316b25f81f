/**
 * Plain data on a "Shards" stream. v = varint.
 *
 *     value   | tag u8 | 0 undefined, 1 null, 2 false, 3 true
 *                      | 4 v | 5 any other number, as text | 6 text | 7 bytes
 *                      | 8 count v, value … | 9 count v, name, value … |
 *
 * Fields have names, so a newer release can add some. Nothing that is read refers to the input.
 * This is not MessagePack, so no library can replace it while nodes of earlier releases speak it.
 */
import { assert, ByteReader, ByteWriter, CfsError } from "@cfs/core";
import { readList } from "@cfs/namespace";

const constants: readonly unknown[] = [undefined, null, false, true];
const depthMax = 16;
/** Most calls cost less than a new buffer. A writer that has grown beyond this is not kept. */
const keptBytesMax = 16 << 10;
let scratch = new ByteWriter();

export function encodeValue(value: unknown): Uint8Array {
  const writer = scratch.begin();
  write(writer, value);
  if (writer.length <= keptBytesMax) return writer.take();
  scratch = new ByteWriter();
  return writer.lend();
}

function write(writer: ByteWriter, value: unknown): void {
  if (typeof value === "number") {
    if (Number.isSafeInteger(value) && value >= 0) writer.u8(4).varint(value);
    else writer.u8(5).latin1(String(value));
  } else if (typeof value === "string") writer.u8(6).utf8(value);
  else if (constants.includes(value)) writer.u8(constants.indexOf(value));
  else if (value instanceof Uint8Array) writer.u8(7).bytes(value);
  else if (Array.isArray(value)) {
    writer.u8(8).varint(value.length);
    for (const item of value) write(writer, item);
  } else {
    assert(typeof value === "object" && value !== null && !(Symbol.iterator in value), "a call carries plain data");
    const fields = Object.entries(value);
    writer.u8(9).varint(fields.length);
    for (const [name, field] of fields) write(writer.utf8(name), field);
  }
}

/** Throws CORRUPT. */
export function decodeValue(bytes: Uint8Array): unknown {
  const reader = new ByteReader(bytes, "call of a node");
  const value = read(reader, 0);
  reader.end();
  return value;
}

function read(reader: ByteReader, depth: number): unknown {
  const tag = reader.u8();
  if (tag > 9 || depth > depthMax) throw new CfsError("CORRUPT", `a call of a node has tag ${tag} at depth ${depth}`);
  switch (tag) {
    case 4:
      return reader.varint();
    case 5:
      return Number(reader.latin1());
    case 6:
      return reader.utf8();
    case 7:
      return new Uint8Array(reader.bytes());
    case 8:
      return readList(reader, reader.varint(), () => read(reader, depth + 1));
    case 9:
      return Object.fromEntries(readList(reader, reader.varint(), () => [reader.utf8(), read(reader, depth + 1)] as const));
    default:
      return constants[tag];
  }
}
