import type { SegmentId } from "@cfs/core";
import { readSegmentTable } from "@cfs/storage";
import { expect, test } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { describeSegment } from "./segment-writer.ts";

const segment = { id: 1 as SegmentId, k: 4, m: 2, fragmentBytes: 1 << 20, segmentBytes: 4 << 20, places: [] };

/** Takes piece, stored offset, size and codec. Gives the extents of each piece. All is in KiB. */
function extentsOf(...chunks: [number, number, number, number][]): number[][] {
  const packed = chunks.map(([piece, at, size, codec]) => ({
    piece,
    storedOffsetBytes: at << 10,
    storedBytes: size << 10,
    rawBytes: size << 10,
    codec,
  }));
  const stored = describeSegment(segment, packed, (packed.at(-1)?.piece ?? 0) + 1);
  expect(stored.segment.chunks.map(({ storedBytes }) => storedBytes)).toEqual(stored.extents.flat().map(({ lengthBytes }) => lengthBytes));
  return stored.extents.map((extents) => extents.map(({ lengthBytes }) => lengthBytes >> 10));
}

test("raw neighbours of one piece become one chunk of the record, up to 1 MiB", () => {
  expect(extentsOf([0, 0, 64, 0], [0, 64, 32, 0], [0, 96, 4, 0], [1, 100, 16, 0])).toEqual([[100], [16]]);
  expect(extentsOf([0, 0, 512, 0], [0, 512, 512, 0], [0, 1024, 16, 0])).toEqual([[1024, 16]]);
});

test("compressed chunks, and chunks with a gap between them, stay apart", () => {
  expect(extentsOf([0, 0, 64, 0], [0, 64, 16, 1], [0, 80, 16, 1], [0, 96, 32, 0], [0, 132, 8, 0])).toEqual([[64, 16, 16, 32, 8]]);
});

test("chunks of large writes have fixed sizes and no hash, and the compactor hashes them", async () => {
  await using bed = await EngineBed.start();
  const chunksOfNewest = async () => {
    const { pieces } = await readSegmentTable(bed.engine.segments, (await bed.segments()).at(-1) ?? expect.unreachable());
    return pieces.flatMap(({ chunks }) => chunks).map(({ rawBytes, hash }) => ({ rawBytes, isHashed: hash.some((byte) => byte !== 0) }));
  };
  await bed.write({ ino: await bed.create(), offsetBytes: 5, lengthBytes: 140_000 });
  expect(await chunksOfNewest()).toEqual([65_536, 65_536, 8_928].map((rawBytes) => ({ rawBytes, isHashed: false })));
  await bed.work.compactor.compact(await bed.segments());
  expect(new Set((await chunksOfNewest()).map(({ isHashed }) => isHashed))).toEqual(new Set([true]));
  expect(await bed.check()).toEqual([]);
});
