/**
 * Stamps tell apart the segments that two histories of a cluster have made under one number.
 *
 * The salt of a shard stands in for the stamps that its segments of older rules lack. A history
 * that begins from a state with the salt makes only stamped segments. Any other draws its own salt.
 *
 * Invariant: the number of a segment and its stamp, or else the salt, stand for one content.
 */
import { assert } from "@cfs/core";
import type { ByteReader, ByteWriter, Random } from "@cfs/core";
import { recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { rulesWithStamps } from "../rules-version.ts";

const stampBytes: number = 16;

/** 32 hex digits. Undefined under rules that know no stamps. */
export function drawStamp(random: Random, rulesVersion: number): string | undefined {
  if (rulesVersion < rulesWithStamps) return undefined;
  return Buffer.from(random.bytes(new Uint8Array(stampBytes))).toString("hex");
}

export function writeStamp(writer: ByteWriter, stamp: string): ByteWriter {
  const bytes = Buffer.from(stamp, "hex");
  assert(bytes.length === stampBytes, "a stamp has 128 bits");
  return writer.raw(bytes);
}

export function readStamp(reader: ByteReader): string {
  return Buffer.from(reader.raw(stampBytes)).toString("hex");
}

/** It is no part of the superblock, which older releases must read to say why they stop. */
export const saltCodec: RecordCodec<string> = recordCodec("the salt of a shard", writeStamp, readStamp);
