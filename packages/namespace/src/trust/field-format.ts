/** Binary form of the fields that several records of the trust book have (trust-format.ts). */
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readList } from "../format/record-codec.ts";
import { corrupt } from "../format/record-format.ts";
import type { AccessKeyRecord } from "./access-key-records.ts";

export const idBytes: number = 16;

export function writeHex(writer: ByteWriter, text: string): ByteWriter {
  return writer.raw(Buffer.from(text, "hex"));
}

export function readHex(reader: ByteReader, count: number): string {
  return Buffer.from(reader.raw(count)).toString("hex");
}

export function writeTexts(writer: ByteWriter, texts: readonly string[]): void {
  writer.varint(texts.length);
  for (const text of texts) writer.utf8(text);
}

export function readTexts(reader: ByteReader): string[] {
  return readList(reader, reader.varint(), () => reader.utf8());
}

/** Null as 0. */
export function readOptional<T>(reader: ByteReader, read: () => T): T | null {
  const flag = reader.u8();
  if (flag > 1) corrupt("a flag is neither 0 nor 1");
  return flag === 0 ? null : read();
}

export function writeKey(writer: ByteWriter, key: AccessKeyRecord): void {
  writer.utf8(key.id).utf8(key.name).varint(key.uid).varint(key.gid).varints(key.groups);
  writeHex(writer.u8(key.tenantId === "" ? 0 : 1), key.tenantId);
  writer.u8(Number(key.isReadOnly)).varint(key.createdSec).utf8(key.sealed);
}

export function readKey(reader: ByteReader): AccessKeyRecord {
  return {
    id: reader.utf8(),
    name: reader.utf8(),
    uid: reader.varint(),
    gid: reader.varint(),
    groups: reader.varints(),
    tenantId: readOptional(reader, () => readHex(reader, idBytes)) ?? "",
    isReadOnly: readOptional(reader, () => true) ?? false,
    createdSec: reader.varint(),
    sealed: reader.utf8(),
  };
}
