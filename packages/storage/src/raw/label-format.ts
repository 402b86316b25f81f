/**
 * The label of a raw device, and the layout that follows from it (docs/internals/raw-devices.md).
 *
 *   device   | guard | stretch | guard |   and after each growth   | stretch |
 *   stretch  | tables A | area | area | … | tables B |
 *   tables   | first block of each area's table | the other blocks of each area's table |
 *   label    | "CFSRAWDV" | format 4 | device id 16 | cluster id 16 | blocks 8 | share 4 | crc32c 4 |
 *   format 2 goes on with | count 4 | areas of an added stretch 4 | … | crc32c of all 4 |
 *
 * The labels are the first and the last block that the device had when it was formatted. Other
 * programs look for signatures and partition tables near both ends, so the guards keep the data of
 * users away from there.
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
  /** For each time that the device has grown, the areas that it got. Absent before the first. */
  readonly addedAreas?: readonly number[];
}

interface Stretch {
  readonly firstArea: number;
  readonly areaCount: number;
  readonly block: number;
}

export type Copy = 0 | 1;
type Crc32c = (bytes: Uint8Array) => number;

export const blockBytes = 4096;

/** Only a device that has grown gets this one. Release 0.5.0 reads only the plain one. */
export const rawDeviceFormat = 2;
const plainFormat = 1;
/** So the label ends before the signature (signature-format.ts). */
export const growthsMax = 200;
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
  /** The device must have so many blocks. */
  readonly blocksMin: number;
  readonly #stretches: readonly Stretch[];
  /** Where a further stretch would begin. */
  readonly #endBlock: number;

  constructor({ deviceId, blockCount, shareBlocks, addedAreas = [] }: Label, crc32c: Crc32c) {
    this.crc32c = crc32c;
    const innerBlocks = blockCount - 2 * guardBlocks;
    this.deviceId = Buffer.from(deviceId, "hex");
    let areaCount = Math.ceil(innerBlocks / shareBlocks);
    const ownBlocks = Math.floor(innerBlocks / areaCount);
    this.tableBlocks = Math.ceil((ownBlocks * tableBytesPerBlock) / blockBytes);
    this.areaBlocks = ownBlocks - 2 * this.tableBlocks;
    this.recordsMax = Math.floor(this.areaBlocks / 8);
    const stretches: Stretch[] = [{ firstArea: 0, areaCount, block: guardBlocks }];
    let block = blockCount;
    for (const addedCount of addedAreas) {
      stretches.push({ firstArea: areaCount, areaCount: addedCount, block });
      areaCount += addedCount;
      block += addedCount * ownBlocks;
    }
    this.areaCount = areaCount;
    this.blocksMin = addedAreas.length === 0 ? block : block + guardBlocks;
    this.#stretches = stretches;
    this.#endBlock = block;
  }

  /** How many areas a device with so many blocks can get in a further stretch. */
  areasToAdd(blockCount: number): number {
    const fitCount = Math.floor((blockCount - guardBlocks - this.#endBlock) / (this.areaBlocks + 2 * this.tableBlocks));
    return this.#stretches.length > growthsMax ? 0 : Math.max(0, Math.min(fitCount, areaCountMax - this.areaCount));
  }

  /** All areas from `firstArea` on, in groups whose first blocks lie side by side. */
  groups(countMax: number, firstArea = 0): { readonly begin: number; readonly count: number }[] {
    return this.#stretches
      .filter((stretch) => stretch.firstArea >= firstArea)
      .flatMap(({ firstArea: first, areaCount }) =>
        Array.from({ length: Math.ceil(areaCount / countMax) }, (_, at) => ({
          begin: first + at * countMax,
          count: Math.min(countMax, areaCount - at * countMax),
        })),
      );
  }

  #stretchOf(area: number): Stretch {
    return this.#stretches.findLast(({ firstArea }) => firstArea <= area) as Stretch;
  }

  #tablesAt({ block, areaCount }: Stretch, copy: Copy): number {
    return block + copy * areaCount * (this.tableBlocks + this.areaBlocks);
  }

  #areasAt({ block, areaCount }: Stretch): number {
    return block + areaCount * this.tableBlocks;
  }

  /** These lie side by side, so that a start needs few reads. */
  firstBlockOf(area: number, copy: Copy): number {
    const stretch = this.#stretchOf(area);
    return this.#tablesAt(stretch, copy) + area - stretch.firstArea;
  }

  secondBlockOf(area: number, copy: Copy): number {
    const stretch = this.#stretchOf(area);
    return this.#tablesAt(stretch, copy) + stretch.areaCount + (area - stretch.firstArea) * (this.tableBlocks - 1);
  }

  runOf(area: number): Run {
    const stretch = this.#stretchOf(area);
    return { block: this.#areasAt(stretch) + (area - stretch.firstArea) * this.areaBlocks, count: this.areaBlocks };
  }

  areaOf(block: number): number {
    const stretch = this.#stretches.findLast((one) => one.block <= block) as Stretch;
    return stretch.firstArea + Math.floor((block - this.#areasAt(stretch)) / this.areaBlocks);
  }
}

/** A power cut during a growth can leave one label behind the other. */
export function newestOf(labels: readonly Label[]): Label | undefined {
  return labels.toSorted((one, other) => (other.addedAreas?.length ?? 0) - (one.addedAreas?.length ?? 0))[0];
}

export function encodeLabel({ deviceId, clusterId, blockCount, shareBlocks, addedAreas }: Label, crc32c: Crc32c): Uint8Array {
  const writer = new ByteWriter()
    .raw(magic)
    .u32(addedAreas === undefined ? plainFormat : rawDeviceFormat)
    .raw(Buffer.from(deviceId + clusterId, "hex"));
  const fields = writer.i64(blockCount).u32(shareBlocks).take();
  writer.raw(fields).u32(crc32c(fields));
  if (addedAreas === undefined) return writer.take();
  for (const number of [addedAreas.length, ...addedAreas]) writer.u32(number);
  const all = writer.take();
  return writer.raw(all).u32(crc32c(all)).take();
}

/** Null if they are damaged. */
function addedAreasIn(block: Buffer, crc32c: Crc32c): number[] | null {
  const listAt = fieldBytes + 8;
  const count = block.length < listAt ? 0 : block.readUInt32LE(listAt - 4);
  const end = listAt + 4 * count;
  if (count === 0 || count > growthsMax || block.length < end + 4 || crc32c(block.subarray(0, end)) !== block.readUInt32LE(end))
    return null;
  const addedAreas = Array.from({ length: count }, (_, at) => block.readUInt32LE(listAt + 4 * at));
  return addedAreas.includes(0) ? null : addedAreas;
}

/** Null if the block is no whole label. `device` names it in the error of a later format. */
export function decodeLabel(block: Buffer, device: string, crc32c: Crc32c): Label | null {
  if (block.length < fieldBytes + 4 || !block.subarray(0, magic.length).equals(magic)) return null;
  if (crc32c(block.subarray(0, fieldBytes)) !== block.readUInt32LE(fieldBytes)) return null;
  const reader = new ByteReader(block.subarray(magic.length), `the label of ${device}`);
  const format = reader.u32();
  if (format !== plainFormat && format !== rawDeviceFormat)
    throw new CfsError("NOT_SUPPORTED", `${device} has format ${format}, and this cfs reads formats up to ${rawDeviceFormat}`, {
      details: { next: "start the cfs that wrote it, or a newer one" },
    });
  const [deviceId, clusterId] = [Buffer.from(reader.raw(16)).toString("hex"), Buffer.from(reader.raw(16)).toString("hex")];
  const [blockCount, shareBlocks] = [reader.u32() + reader.u32() * 2 ** 32, reader.u32()];
  const innerBlocks = blockCount - 2 * guardBlocks;
  const isPossible = shareBlocks >= shareBlocksMin && shareBlocks <= shareBlocksMax && innerBlocks >= shareBlocksMin;
  const addedAreas = format === plainFormat ? undefined : addedAreasIn(block, crc32c);
  if (!isPossible || addedAreas === null) return null;
  const label = { deviceId, clusterId, blockCount, shareBlocks, ...(addedAreas && { addedAreas }) };
  return new Layout(label, crc32c).areaCount <= areaCountMax ? label : null;
}
