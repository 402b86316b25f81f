/**
 * Labels, tables and lists of extents: round trips, the worst sizes, and damaged or forged bytes.
 */
import { CfsError } from "@cfs/core";
import { crc32c } from "@cfs/native";
import fc from "fast-check";
import { expect, test } from "vitest";
import { blockBytes } from "../device/io.ts";
import { cut, extentsOf, gapsIn, hole, listOf, piecesOf } from "./extents.ts";
import { decodeLabel, encodeLabel, guardBlocks, Layout, shareBlocksMax } from "./label-format.ts";
import { containerBlocksMax, decodeSummary, decodeTable, encodeTable, summaryOf } from "./area-format.ts";
import type { AreaRecord } from "./area-format.ts";

const label = { deviceId: "12".repeat(16), clusterId: "ab".repeat(16), blockCount: 2 ** 33, shareBlocks: shareBlocksMax };
const layout = new Layout(label, crc32c);
const { block: base } = layout.runOf(5);
const extents = [0, base + 9, 3, 7, base, 2];
const sample = { sequence: 9, records: new Map([4, 700].map((key, at) => [key, { sizeBlocks: 20, extents: at === 0 ? extents : [] }])) };

test("the parts of a device lie apart and within its guards, and areas get 0.99 of a large one", () => {
  const sizes = fc.integer({ min: 1 << 16, max: 1 << 24 });
  fc.assert(
    fc.property(sizes, fc.array(fc.integer({ min: 1, max: 9 }), { maxLength: 3 }), (blockCount, addedAreas) => {
      const one = new Layout({ ...label, blockCount, addedAreas }, crc32c);
      const runs = Array.from({ length: one.areaCount }, (_, area) => [
        one.runOf(area),
        ...([0, 1] as const).flatMap((copy) => [
          { block: one.firstBlockOf(area, copy), count: 1 },
          { block: one.secondBlockOf(area, copy), count: one.tableBlocks - 1 },
        ]),
      ]);
      const firstEnd = addedAreas.length > 0 ? [{ block: blockCount - guardBlocks, count: guardBlocks }] : [];
      expect(gapsIn({ block: guardBlocks, count: one.blocksMin - 2 * guardBlocks }, [...runs.flat(), ...firstEnd])).not.toBeNull();
      expect(runs.map(([own]) => [one.areaOf(own!.block), one.areaOf(own!.block + own!.count - 1)])).toEqual(runs.map((_, at) => [at, at]));
    }),
  );
  expect((layout.areaCount * layout.areaBlocks) / label.blockCount).toBeGreaterThan(0.99);
});

test("the worst table fits its place, and a start reads all of it", () => {
  const perRecord = Math.floor(layout.areaBlocks / layout.recordsMax);
  const records = new Map<number, AreaRecord>();
  for (let at = 0; at < layout.recordsMax; at++) {
    const pieces = Array.from({ length: perRecord }, (_, one) => [(one + 1) * 20_000, base + at * perRecord + one, 1]);
    records.set(at * 2 ** 36, { sizeBlocks: containerBlocksMax, extents: pieces.flat() });
  }
  const bytes = encodeTable(layout, 5, { sequence: 1, records });
  expect(decodeSummary(layout, 5, bytes.subarray(0, blockBytes))).toBeNull();
  expect(summaryOf(decodeTable(layout, 5, bytes)!)).toEqual({ usedBlocks: perRecord * layout.recordsMax, keys: [...records.keys()] });
});

test("each flipped bit of a label or a table is noticed, and so is a table in another place", () => {
  const [table, block] = [encodeTable(layout, 5, sample), Buffer.from(encodeLabel(label, crc32c))];
  expect([decodeTable(layout, 5, table), decodeLabel(block, "d", crc32c)]).toEqual([sample, label]);
  expect(decodeSummary(layout, 5, table)).toEqual({ usedBlocks: 5, keys: [4, 700] });
  const survivors = (bytes: Buffer, decode: () => unknown): number[] =>
    Array.from({ length: bytes.length * 8 }, (_, bit) => bit).filter((bit) => {
      bytes[bit >> 3]! ^= 1 << (bit & 7);
      const decoded = decode();
      bytes[bit >> 3]! ^= 1 << (bit & 7);
      return decoded !== null;
    });
  expect(survivors(table, () => decodeTable(layout, 5, table) ?? decodeSummary(layout, 5, table))).toEqual([]);
  expect(survivors(block, () => decodeLabel(block, "d", crc32c))).toEqual([]);
  const grown = Buffer.from(encodeLabel({ ...label, addedAreas: [3, 70_000] }, crc32c));
  expect(decodeLabel(grown, "d", crc32c)).toEqual({ ...label, addedAreas: [3, 70_000] });
  expect(survivors(grown, () => decodeLabel(grown, "d", crc32c))).toEqual([]);
  expect([decodeTable(layout, 6, table), decodeTable(new Layout({ ...label, deviceId: "13".repeat(16) }, crc32c), 5, table)]).toEqual([
    null,
    null,
  ]);
});

test("forged bytes with right checksums give nothing, or blocks of their own area with one owner", () => {
  const changes = fc.array(fc.tuple(fc.nat(45), fc.nat(255)), { minLength: 1, maxLength: 4 });
  const forge = (changed: [number, number][]): void => {
    const [table, block] = [encodeTable(layout, 5, sample), Buffer.from(encodeLabel(label, crc32c))];
    for (const [at, byte] of changed) table[24 + at] = block[8 + at] = byte;
    table.writeUInt32LE(crc32c(table.subarray(40, 40 + table.readUInt32LE(32))), 36);
    table.writeUInt32LE(crc32c(table.subarray(4)), 0);
    block.writeUInt32LE(crc32c(block.subarray(0, 56)), 56);
    decodeSummary(layout, 5, table);
    const owned = [...(decodeTable(layout, 5, table)?.records.values() ?? [])].flatMap((record) => listOf(record.extents));
    expect(gapsIn(layout.runOf(5), owned)).not.toBeNull();
    try {
      expect(new Layout(decodeLabel(block, "d", crc32c) ?? label, crc32c).areaBlocks).toBeGreaterThan(0);
    } catch (reason) {
      expect(reason).toMatchObject({ name: CfsError.name, code: "NOT_SUPPORTED" });
    }
  };
  fc.assert(fc.property(changes, forge), { numRuns: 5000 });
});

test("pieces and cuts agree with a place for each block", () => {
  const places = fc
    .array(fc.constantFrom(hole, 100, 200), { maxLength: 20 })
    .map((all) => all.map((one, at) => (one < 0 ? one : one + at)));
  const flat = (list: readonly number[], begin: number, end: number): number[] =>
    piecesOf(list, begin, end).flatMap(({ block, count }) => Array.from({ length: count }, (_, at) => (block < 0 ? block : block + at)));
  fc.assert(
    fc.property(places, fc.nat(20), fc.nat(20), (all, begin, count) => {
      const list = extentsOf(all.map((block, logical) => ({ logical, block, count: 1 })));
      const padded = Array.from({ length: 40 }, (_, at) => all[at] ?? hole);
      const { kept, freed } = cut(list, begin, begin + count);
      expect(flat(list, begin, begin + count)).toEqual(padded.slice(begin, begin + count));
      expect(flat(kept, 0, 40)).toEqual([...padded].fill(hole, begin, begin + count));
      expect(freed.reduce((sum, run) => sum + run.count, 0)).toBe(padded.slice(begin, begin + count).filter((one) => one >= 0).length);
    }),
    { numRuns: 1000 },
  );
});
