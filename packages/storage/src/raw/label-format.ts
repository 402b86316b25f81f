/**
 * The label of a raw device, and the layout that follows from it (docs/internals/raw-devices.md).
 *
 *   device   | guard | tables A | area 0 | area 1 | … | tables B | guard |
 *   tables   | first block of each area's table | the other blocks of each area's table |
 *   label    | "CFSRAWDV" | format 4 | device id 16 | cluster id 16 | blocks 8 | share 4 | crc32c 4 |
 *
 * The labels are the first and the last block of the device. Other programs look for signatures and
 * partition tables near both ends, so the guards keep the data of users away from there.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { Run } from "./extents.ts";

export interface Label {
  /** Both have 32 hex digits. */
  readonly deviceId: string;
  readonly clusterId: string;
  /** Of the device, when it was formatted. */
  readonly blockCount: number;
  /** An area and its two tables have at most so many blocks together. */
  readonly shareBlocks: number;
}

export type Copy = 0 | 1;
type Crc32c = (bytes: Uint8Array) => number;

export const blockBytes = 4096;

export const rawDeviceFormat = 1;
/** 1 GiB. With larger areas each free writes more, and with smaller ones a start reads more. */
export const shareBlocksMax: number = 1 << 18;
export const guardBlocks = 2048;
/** The block that is written and read to see that the device works. */
export const probeBlock: number = guardBlocks - 1;
/** The index of containers has so many numbers for areas: 4 PiB. */
export const areaCountMax: number = 1 << 22;

const magic = Buffer.from("CFSRAWDV", "latin1");
const fieldBytes = 56;
const shareBlocksMin = 64;
/** Enough for an area in which each block is an extent (area-format.ts). */
const tableBytesPerBlock = 10;

export class Layout {
  readonly deviceId: Buffer;
  /** For the tables. */
  readonly crc32c: Crc32c;
  readonly areaCount: number;
  readonly areaBlocks: number;
  /** Of one copy of one table. */
  readonly tableBlocks: number;
  /** Containers that may have blocks in one area. */
  readonly recordsMax: number;

  constructor({ deviceId, blockCount, shareBlocks }: Label, crc32c: Crc32c) {
    this.crc32c = crc32c;
    const innerBlocks = blockCount - 2 * guardBlocks;
    this.deviceId = Buffer.from(deviceId, "hex");
    this.areaCount = Math.ceil(innerBlocks / shareBlocks);
    const ownBlocks = Math.floor(innerBlocks / this.areaCount);
    this.tableBlocks = Math.ceil((ownBlocks * tableBytesPerBlock) / blockBytes);
    this.areaBlocks = ownBlocks - 2 * this.tableBlocks;
    this.recordsMax = Math.floor(this.areaBlocks / 8);
  }

  #tablesAt(copy: Copy): number {
    return guardBlocks + copy * this.areaCount * (this.tableBlocks + this.areaBlocks);
  }

  /** These lie side by side, so that a start needs few reads. */
  firstBlockOf(area: number, copy: Copy): number {
    return this.#tablesAt(copy) + area;
  }

  secondBlockOf(area: number, copy: Copy): number {
    return this.#tablesAt(copy) + this.areaCount + area * (this.tableBlocks - 1);
  }

  runOf(area: number): Run {
    return { block: guardBlocks + this.areaCount * this.tableBlocks + area * this.areaBlocks, count: this.areaBlocks };
  }

  areaOf(block: number): number {
    return Math.floor((block - this.runOf(0).block) / this.areaBlocks);
  }
}

export function encodeLabel({ deviceId, clusterId, blockCount, shareBlocks }: Label, crc32c: Crc32c): Uint8Array {
  const writer = new ByteWriter()
    .raw(magic)
    .u32(rawDeviceFormat)
    .raw(Buffer.from(deviceId + clusterId, "hex"));
  const fields = writer.i64(blockCount).u32(shareBlocks).take();
  return writer.raw(fields).u32(crc32c(fields)).take();
}

/** Null if the block is no whole label. `device` names it in the error of a later format. */
export function decodeLabel(block: Buffer, device: string, crc32c: Crc32c): Label | null {
  if (block.length < fieldBytes + 4 || !block.subarray(0, magic.length).equals(magic)) return null;
  if (crc32c(block.subarray(0, fieldBytes)) !== block.readUInt32LE(fieldBytes)) return null;
  const reader = new ByteReader(block.subarray(magic.length), `the label of ${device}`);
  const format = reader.u32();
  if (format !== rawDeviceFormat)
    throw new CfsError("NOT_SUPPORTED", `${device} has format ${format}, and this cfs reads format ${rawDeviceFormat}`, {
      details: { next: "start the cfs that wrote it, or a newer one" },
    });
  const [deviceId, clusterId] = [Buffer.from(reader.raw(16)).toString("hex"), Buffer.from(reader.raw(16)).toString("hex")];
  const [blockCount, shareBlocks] = [reader.u32() + reader.u32() * 2 ** 32, reader.u32()];
  const innerBlocks = blockCount - 2 * guardBlocks;
  const isPossible = shareBlocks >= shareBlocksMin && shareBlocks <= shareBlocksMax && innerBlocks >= shareBlocksMin;
  return isPossible && innerBlocks <= shareBlocks * areaCountMax ? { deviceId, clusterId, blockCount, shareBlocks } : null;
}
