/**
 * The table of an area: which container has which of its blocks. Each block of a device has its
 * owner in one table, so no damage can give it two.
 *
 *   head     | crc32c of the first block 4 | device id 16 | area 4 | sequence 8 | body bytes 4 | crc32c of the body 4 |
 *   body     | used blocks | count | keys, each less the one before | a record for each key |
 *   record   | size of the container | count | extents |
 *   extent   | gap to the one before, in the container | block in the area | blocks |
 *
 * The body has only varints. An extent takes at most 7 bytes for each of its blocks, and a record
 * 15 more, so a table always fits its place, and a punch never needs space. A start reads only the
 * first block, which has the keys unless there are very many.
 */
import { assert, ByteReader, ByteWriter, CfsError } from "@cfs/core";
import { gapsIn, listOf } from "./extents.ts";
import type { Extents } from "./extents.ts";
import { blockBytes } from "./label-format.ts";
import type { Layout } from "./label-format.ts";

/** The part of a container in one area. Of the sizes in its records, the largest counts. */
export interface AreaRecord {
  readonly sizeBlocks: number;
  readonly extents: Extents;
}

export interface AreaTable {
  /** It rises with each change. */
  readonly sequence: number;
  /** By key. Those below 0 have lost their names, and are not stored. */
  readonly records: Map<number, AreaRecord>;
}

export interface AreaSummary {
  readonly usedBlocks: number;
  readonly keys: readonly number[];
}

/** Just under 8 GiB, so that a gap has three bytes. */
export const containerBlocksMax: number = 2 ** 21 - 1;

const offsets = { deviceId: 4, area: 20, sequence: 24, bodyBytes: 32, bodyCrc: 36, body: 40 } as const;
const writer = new ByteWriter(blockBytes);

/** A container is plain or encrypted, and while it is converted it is both. */
export function keyOf(container: number, isEncrypted: boolean): number {
  return 2 * container + Number(isEncrypted);
}

/** The containers of one kind among these keys. */
export function containersIn(keys: readonly number[], isEncrypted: boolean): number[] {
  return keys.filter((key) => key % 2 === Number(isEncrypted)).map((key) => Math.floor(key / 2));
}

export function summaryOf({ records }: AreaTable): AreaSummary {
  const keys = [...records.keys()].filter((key) => key >= 0).sort((one, other) => one - other);
  let usedBlocks = 0;
  for (const key of keys) {
    const { extents } = records.get(key) as AreaRecord;
    for (let at = 2; at < extents.length; at += 3) usedBlocks += extents[at] as number;
  }
  return { usedBlocks, keys };
}

/** Whole blocks. Both copies have the same bytes. */
export function encodeTable(layout: Layout, area: number, table: AreaTable): Buffer {
  const [{ usedBlocks, keys }, base] = [summaryOf(table), layout.runOf(area).block];
  writer.begin().varint(usedBlocks).varint(keys.length);
  keys.forEach((key, at) => writer.varint(key - (keys[at - 1] ?? 0)));
  for (const key of keys) {
    const { sizeBlocks, extents } = table.records.get(key) as AreaRecord;
    writer.varint(sizeBlocks).varint(extents.length / 3);
    for (let at = 0, end = 0; at < extents.length; at += 3) {
      const [logical, block, count] = [extents[at] as number, extents[at + 1] as number, extents[at + 2] as number];
      writer.varint(logical - end);
      writer.varint(block - base).varint(count);
      end = logical + count;
    }
  }
  const body = writer.lend();
  const bytes = Buffer.allocUnsafe(Math.ceil((offsets.body + body.length) / blockBytes) * blockBytes).fill(0);
  assert(bytes.length <= layout.tableBlocks * blockBytes, "a table fits its place");
  bytes.set(layout.deviceId, offsets.deviceId);
  bytes.writeUInt32LE(area, offsets.area);
  bytes.writeBigUInt64LE(BigInt(table.sequence), offsets.sequence);
  bytes.writeUInt32LE(body.length, offsets.bodyBytes);
  bytes.writeUInt32LE(layout.crc32c(body), offsets.bodyCrc);
  bytes.set(body, offsets.body);
  bytes.writeUInt32LE(layout.crc32c(bytes.subarray(offsets.deviceId, blockBytes)), 0);
  return bytes;
}

/** How many blocks the table has; 0 if this is not the whole first block of this area's table. */
export function blockCountOf(layout: Layout, area: number, first: Buffer): number {
  if (layout.crc32c(first.subarray(offsets.deviceId, blockBytes)) !== first.readUInt32LE(0)) return 0;
  if (layout.deviceId.compare(first, offsets.deviceId, offsets.area) !== 0 || first.readUInt32LE(offsets.area) !== area) return 0;
  const count = Math.ceil((offsets.body + first.readUInt32LE(offsets.bodyBytes)) / blockBytes);
  return count <= layout.tableBlocks ? count : 0;
}

function nullIfCorrupt<T>(decode: () => T): T | null {
  try {
    return decode();
  } catch (reason) {
    if (CfsError.from(reason).code !== "CORRUPT") throw reason;
    return null;
  }
}

function mustHold(isTrue: boolean): void {
  if (!isTrue) throw new CfsError("CORRUPT", "the table of an area contradicts itself");
}

function readSummary(layout: Layout, reader: ByteReader): AreaSummary {
  const [usedBlocks, keys] = [reader.varint(), reader.varints()];
  for (let at = 1; at < keys.length; at++) {
    mustHold(keys[at] !== 0);
    keys[at] = (keys[at] as number) + (keys[at - 1] as number);
  }
  mustHold(usedBlocks <= layout.areaBlocks && Number.isSafeInteger(keys.at(-1) ?? 0));
  return { usedBlocks, keys };
}

function bodyOf(bytes: Buffer): Buffer {
  return bytes.subarray(offsets.body, offsets.body + bytes.readUInt32LE(offsets.bodyBytes));
}

/** Null if the block is damaged, or does not have all keys. */
export function decodeSummary(layout: Layout, area: number, first: Buffer): AreaSummary | null {
  if (blockCountOf(layout, area, first) === 0) return null;
  return nullIfCorrupt(() => readSummary(layout, new ByteReader(bodyOf(first), "the table of an area")));
}

function readRecord(reader: ByteReader, base: number): AreaRecord {
  const [sizeBlocks, extents] = [reader.varint(), new Array<number>()];
  let end = 0;
  for (let left = reader.varint(); left > 0; left--) {
    const [logical, block, count] = [end + reader.varint(), base + reader.varint(), reader.varint()];
    mustHold(count > 0);
    extents.push(logical, block, count);
    end = logical + count;
  }
  mustHold(end <= sizeBlocks && sizeBlocks <= containerBlocksMax);
  return { sizeBlocks, extents };
}

/** Null if it is damaged or torn. */
export function decodeTable(layout: Layout, area: number, bytes: Buffer): AreaTable | null {
  if (blockCountOf(layout, area, bytes) === 0 || layout.crc32c(bodyOf(bytes)) !== bytes.readUInt32LE(offsets.bodyCrc)) return null;
  return nullIfCorrupt(() => {
    const [reader, whole] = [new ByteReader(bodyOf(bytes), "the table of an area"), layout.runOf(area)];
    const { usedBlocks, keys } = readSummary(layout, reader);
    const records = new Map(keys.map((key) => [key, readRecord(reader, whole.block)]));
    const table = { sequence: Number(bytes.readBigUInt64LE(offsets.sequence)), records };
    reader.end();
    const used = [...records.values()].flatMap(({ extents }) => listOf(extents));
    mustHold(Number.isSafeInteger(table.sequence) && gapsIn(whole, used) !== null && summaryOf(table).usedBlocks === usedBlocks);
    return table;
  });
}
