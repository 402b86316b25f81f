import { silentLogger, systemClock } from "@cfs/core";
import { expect, test } from "vitest";
import { Capacity, computeCapacity, logFileBytes, reserveOf } from "./capacity.ts";

const gib = 1 << 30;
const space = (drive: number, device: number, total: number, free: number, prepared = 0, node = 1) => ({
  drive,
  node,
  device,
  totalBytes: total * gib,
  freeBytes: free * gib,
  preparedBytes: prepared * gib,
});

test("the reserve is 2 %, at least 1 GiB, and at most a tenth of a small drive", () => {
  expect(reserveOf(1000 * gib)).toBe(20 * gib);
  expect(reserveOf(20 * gib)).toBe(gib);
  expect(reserveOf(5 * gib)).toBe(gib / 2);
});

test("six drives of their own give four sixths of what is free above the reserve", () => {
  const report = computeCapacity([0, 1, 2, 3, 4, 5].map((drive) => space(drive, drive, 1000, 500)));
  expect(report.availableBytes).toBe(4 * 480 * gib);
  expect(report.rawTotalBytes).toBe(6000 * gib);
});

test("drives that share a file system count its free space once", () => {
  const report = computeCapacity([0, 1, 2, 3, 4, 5].map((drive) => space(drive, 7, 1000, 500)));
  expect(report.rawFreeBytes).toBe(500 * gib);
  // Rounded down, drive by drive.
  expect(Math.abs(report.availableBytes - (480 * gib * 4) / 6)).toBeLessThan(16);
});

test("when the fullest of k+m drives is full, the others take a narrower code", () => {
  const report = computeCapacity([500, 500, 500, 500, 500, 30].map((free, drive) => space(drive, drive, 1000, free)));
  expect(report.availableBytes).toBe((4 * 10 + 3 * 470) * gib);
});

test("with more drives than k+m a full one is passed over", () => {
  const report = computeCapacity([500, 500, 500, 500, 500, 500, 20].map((free, drive) => space(drive, drive, 1000, free)));
  expect(report.availableBytes).toBe(4 * 480 * gib);
});

test("drives of one node are lost together: a node takes only its share of a segment", () => {
  const over = (counts: readonly number[], free = 500): number => {
    const nodes = counts.flatMap((count, node) => Array.from({ length: count }, () => node + 1));
    return computeCapacity(nodes.map((node, drive) => space(drive, drive, 1000, free, 0, node))).availableBytes;
  };
  // 2+2 on two nodes, 2+1 where two of three nodes have one drive.
  expect(over([3, 3])).toBe((2 / 4) * 6 * 480 * gib);
  expect(over([4, 1, 1])).toBe(2 * 480 * gib);
});

test("six nodes with a drive each are as six drives", () => {
  const report = computeCapacity([1, 2, 3, 4, 5, 6].map((node) => space(node, 0, 1000, 500, 0, node)));
  expect(report.availableBytes).toBe(4 * 480 * gib);
  expect(report.rawFreeBytes).toBe(3000 * gib);
});

test("below the reserve nothing is available", () => {
  expect(computeCapacity([space(0, 0, 100, 1)]).availableBytes).toBe(0);
  expect(computeCapacity([]).availableBytes).toBe(0);
});

test("what is prepared on a drive counts as free there, and once where drives share a file system", () => {
  const apart = computeCapacity([0, 1, 2, 3, 4, 5].map((drive) => space(drive, drive, 1000, 30, drive === 0 ? 10 : 40)));
  expect(apart.availableBytes).toBe((4 * 20 + 3 * 30) * gib);
  expect(apart.preparedBytes).toBe(210 * gib);
  const shared = computeCapacity([0, 1, 2, 3, 4, 5].map((drive) => space(drive, 7, 1000, 120, 10)));
  expect(shared.rawFreeBytes).toBe(180 * gib);
  expect(Math.abs(shared.availableBytes - (160 * gib * 4) / 6)).toBeLessThan(16);
});

test("log files are a thirty-second part of the smallest drive, from 4 to 32 MiB", () => {
  const mib = 2 ** -10;
  expect(logFileBytes([space(0, 0, 100, 1), space(1, 1, 300 * mib, 0)])).toBe(8 << 20);
  expect(logFileBytes([0, 1, 2, 3, 4, 5].map((drive) => space(drive, 7, 3, 1)))).toBe(16 << 20);
  expect(logFileBytes([space(0, 0, 128 * mib, 0)])).toBe(4 << 20);
  expect(logFileBytes([space(0, 0, 1000, 1)])).toBe(32 << 20);
  expect(logFileBytes([])).toBe(32 << 20);
});

test("what is written is taken off until the drives are measured again", async () => {
  let freeBytes = 4 * gib;
  let promised = 0;
  const measure = async () => [{ drive: 3, node: 1, device: 1, totalBytes: 10 * gib, freeBytes, preparedBytes: 0 }];
  const capacity = await Capacity.open({ measure, promisedBytes: () => promised, clock: systemClock(), logger: silentLogger }, 1 << 30);
  expect(capacity.availableBytes).toBe(3 * gib);
  promised = gib;
  expect(capacity.availableBytes).toBe(2 * gib - gib / 32);
  promised = 3 * gib;
  expect(capacity.availableBytes).toBe(0);
  promised = 0;
  capacity.spend(gib);
  expect([capacity.availableBytes, capacity.isVague]).toEqual([2 * gib, false]);
  capacity.spend(gib);
  expect([capacity.availableBytes, capacity.isVague]).toEqual([gib, true]);
  freeBytes = gib / 2;
  await capacity.refresh();
  expect([capacity.availableBytes, capacity.isVague]).toEqual([0, false]);
  await capacity.close();
});
