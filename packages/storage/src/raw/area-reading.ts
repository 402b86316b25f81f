/** Reads the tables of a raw device from the better of their two copies. It writes nothing. */
import { CfsError, inParallel } from "@cfs/core";
import { blockBytes } from "../device/io.ts";
import type { Copy, Layout } from "./label-format.ts";
import { blockCountOf, decodeSummary, decodeTable } from "./area-format.ts";
import type { AreaSummary, AreaTable } from "./area-format.ts";

export interface BlockReader {
  /** The bytes are borrowed until `use` returns. */
  read<T>(block: number, count: number, use: (bytes: Buffer) => T): Promise<T>;
}

export interface FoundArea {
  /** Null if both copies are damaged. */
  readonly table: AreaTable | null;
  /** The sequence of each copy; -1 for one that is damaged. */
  readonly copies: [number, number];
  readonly blockCount: number;
}

const areasPerRead = 128;
const readsMax = 4;
const copyOf = (bytes: Buffer): Buffer => Buffer.from(bytes);

async function bytesOf(reader: BlockReader, layout: Layout, area: number, copy: Copy): Promise<Buffer> {
  const first = await reader.read(layout.firstBlockOf(area, copy), 1, copyOf);
  const count = blockCountOf(layout, area, first);
  return count <= 1 ? first : reader.read(layout.secondBlockOf(area, copy), count - 1, (rest) => Buffer.concat([first, rest]));
}

/** An error of the device counts only if no copy is whole. It may pass, so the area is not lost. */
export async function readArea(reader: BlockReader, layout: Layout, area: number): Promise<FoundArea> {
  const results = await Promise.allSettled([bytesOf(reader, layout, area, 0), bytesOf(reader, layout, area, 1)]);
  const [one = null, other = null] = results.map((result) => (result.status === "fulfilled" ? result.value : null));
  const first = one && decodeTable(layout, area, one);
  const second = other && (one?.equals(other) === true ? first : decodeTable(layout, area, other));
  const copies: [number, number] = [first?.sequence ?? -1, second?.sequence ?? -1];
  const [table, bytes] = copies[0] >= copies[1] ? [first, one] : [second, other];
  for (const result of results) if (result.status === "rejected" && table === null) throw CfsError.from(result.reason);
  return { table, copies, blockCount: (bytes?.length ?? 0) / blockBytes };
}

/** Tells the summary of each area whose copies begin alike. Returns the others. */
export async function surveyAreas(
  reader: BlockReader,
  layout: Layout,
  onArea: (area: number, summary: AreaSummary) => void,
): Promise<number[]> {
  const isKnown = new Uint8Array(layout.areaCount);
  await inParallel(layout.groups(areasPerRead), readsMax, async ({ begin, count }) => {
    const compare = (one: Buffer, other: Buffer): void => {
      for (let at = 0; at < count; at++) {
        const first = one.subarray(at * blockBytes, (at + 1) * blockBytes);
        const isSame = first.compare(other, at * blockBytes, (at + 1) * blockBytes) === 0;
        const summary = isSame ? decodeSummary(layout, begin + at, first) : null;
        if (summary === null) continue;
        onArea(begin + at, summary);
        isKnown[begin + at] = 1;
      }
    };
    try {
      const one = await reader.read(layout.firstBlockOf(begin, 0), count, copyOf);
      await reader.read(layout.firstBlockOf(begin, 1), count, (other) => compare(one, other));
    } catch (reason) {
      // One bad sector must not hide its neighbours, so these areas are read one by one.
      if (!(reason instanceof CfsError)) throw reason;
    }
  });
  return [...isKnown.keys()].filter((area) => isKnown[area] === 0);
}
