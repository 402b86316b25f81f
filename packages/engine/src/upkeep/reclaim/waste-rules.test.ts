import type { Segment } from "@cfs/namespace";
import { Planner } from "@cfs/storage";
import { expect, test } from "vitest";
import {
  codeForGain,
  footprintOf,
  gradeMinOf,
  isCheaperAs,
  ownShareOf,
  planJoin,
  sumOfLive,
  thinGrade,
  untouchedBytesOf,
} from "./waste-rules.ts";

const segmentOf = (liveBytes: number, storedBytes = liveBytes): Segment =>
  ({ k: 4, m: 2, liveBytes, fragmentBytes: 4096 * Math.ceil(storedBytes / 16_384), chunks: [{ storedBytes }] }) as Segment;
const spaceOf = (availableBytes: number) => ({
  availableBytes,
  usedBytes: 100 - availableBytes,
  freeBytes: availableBytes + 2,
  reserveBytes: 2,
});

test("the less is free, the fuller are the segments that are copied", () => {
  expect([50, 25, 10, 0].map((free) => gradeMinOf(spaceOf(free), false))).toEqual([thinGrade, 8, 3, 1]);
  expect([10, 2, 0].map((free) => gradeMinOf(spaceOf(free), true))).toEqual([25, 5, 1]);
});

test("copies borrow half of the reserve, and only on full drives", () => {
  expect([40, 1, 0].map((free) => untouchedBytesOf(spaceOf(free)))).toEqual([12, 1, 1]);
});

test("a narrower code must not cost more than the garbage", () => {
  expect([4, 2].map((k) => isCheaperAs(segmentOf(900_000, 1_000_000), { k, m: 2 }, false))).toEqual([true, false]);
});

test("a copy keeps its code beside a full drive, while that has a reserve to lend", () => {
  const drive = { node: 1, weight: 1, presence: "here", isLeaving: false, isExpected: true } as const;
  const widthWith = (first: object): number => {
    const drives = Array.from({ length: 6 }, (_, index) => ({ ...drive, index, ...(index === 0 && first) }));
    return codeForGain(new Planner(drives, 6), segmentOf(1), { k: 3, m: 2 }).k;
  };
  expect([{ isFull: true }, { isFull: true, isSpent: true }, { presence: "away" }].map(widthWith)).toEqual([4, 3, 3]);
});

test.each([100, 1_500, 20_000, 100_000])("joins of appends of %i bytes waste little, and write little", (stepBytes) => {
  let segments: Segment[] = [];
  let copiedBytes = 0;
  for (let count = 1; count <= 3_000; count++) {
    segments.push(segmentOf(stepBytes));
    const joined = planJoin(segments.filter(({ liveBytes }) => liveBytes < 256 << 10));
    if (joined.length > 0) segments = [...segments.filter((one) => !joined.includes(one)), segmentOf(sumOfLive(joined))];
    copiedBytes += sumOfLive(joined);
    expect(segments.reduce((sum, one) => sum + footprintOf(one), 0)).toBeLessThanOrEqual(2 * footprintOf(segmentOf(count * stepBytes)));
  }
  expect(copiedBytes).toBeLessThan(2 * 3_000 * footprintOf(segmentOf(stepBytes)));
});

test("a node that returns without shards makes the file system look no fuller", () => {
  expect([2, 3].map((nodeCount) => ownShareOf(128, 256, nodeCount))).toEqual([0.5, 0.5]);
  expect(ownShareOf(0, 256, 4)).toBe(0.25);
});
