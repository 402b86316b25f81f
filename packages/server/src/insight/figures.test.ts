/** Traffic of several nodes, the trend of the space, and its parts. */
import type { SpaceSample } from "@cfs/api";
import { ManualClock } from "@cfs/core/testing";
import fc from "fast-check";
import { expect, test } from "vitest";
import { spaceParts } from "./space-parts.ts";
import { spaceTrend } from "./space-trend.ts";
import { Traffic } from "./traffic.ts";

const [hourMs, dayMs, GiB] = [3_600_000, 86_400_000, 2 ** 30];

test("the traffic of two nodes adds up once, stays when one is lost, and is fetched only for a reader", async () => {
  const clock = new ManualClock({ startMs: 0 });
  const idle = { operations: 0, readBytes: 0, writtenBytes: 0, readSeconds: 0, commitSeconds: 0, readCounts: [0], commitCounts: [0] };
  const [sums, peer] = [[idle, idle], { isUp: true, fetchCount: 0 }];
  const open = (at: number, fetch: () => Traffic): Traffic =>
    new Traffic({
      clock,
      nowMs: () => 1_000_000 + clock.monotonicMs(),
      sums: () => sums[at] ?? idle,
      others: () => [{ number: 2, isUp: peer.isUp }],
      fetch: async (_, afterMs) => (peer.fetchCount++, fetch().stepsAfter(afterMs)),
    });
  const other = open(1, () => expect.unreachable("nobody asks it"));
  const one = open(0, () => other);
  sums[0] = { ...idle, operations: 10, writtenBytes: 4_000 };
  sums[1] = { ...idle, operations: 100, readSeconds: 0.2, readCounts: [0, 0, 0, 0, 98, 0, 0, 0, 0, 2] };
  await clock.run(6_500);
  expect([peer.fetchCount, other.stepsAfter(0).length]).toEqual([0, 1]);
  for (const isUp of [true, true, false]) {
    peer.isUp = isUp;
    const { steps, silentNodes } = await one.figures(0);
    expect([steps.map(({ operations }) => operations), silentNodes]).toEqual([[55, 0, 0], isUp ? [] : [2]]);
    expect(steps[0]).toMatchObject({ timeMs: 1_002_000, writtenBytes: 2_000, readMeanMs: 2, readP99Ms: 50, commitP99Ms: 0 });
  }
  clock.advance(hourMs);
  expect((await one.figures(0)).steps).toHaveLength(450);
  expect((await one.figures(Number.MAX_SAFE_INTEGER)).steps).toEqual([]);
});

test("all ranges have the same rate, and the readers of 200 nodes share their questions", async () => {
  const clock = new ManualClock({ startMs: 0 });
  const rest = { readBytes: 0, writtenBytes: 0, readSeconds: 0, commitSeconds: 0, readCounts: [], commitCounts: [] };
  let fetchCount = 0;
  const traffic: Traffic = new Traffic({
    clock,
    nowMs: () => clock.monotonicMs(),
    sums: () => ({ ...rest, operations: Math.floor(clock.monotonicMs() / 1000) }),
    others: () => Array.from({ length: 199 }, (_, at) => ({ number: at + 2, isUp: true })),
    fetch: async (_, afterMs, rangeMs) => (fetchCount++, traffic.stepsAfter(afterMs, rangeMs)),
  });
  const pass = async (timeMs: number): Promise<void> => {
    for (let ms = 0; ms < timeMs; ms += 20) await clock.run(20);
  };
  clock.advance(500);
  for (let ms = 0; ms < 4 * hourMs; ms += 2_000) clock.advance(2_000);
  for (const [rangeMs, length] of [
    [hourMs, 360],
    [dayMs, 48],
    [2 * dayMs, 8],
    [30 * dayMs, 2],
    [0, 450],
  ] as const) {
    const [early] = await Promise.all([traffic.figures(0, rangeMs), pass(2_000)]);
    expect(early.silentNodes.length).toBeGreaterThan(0);
    const { steps } = await traffic.figures(0, rangeMs);
    expect(steps.map(({ operations }) => operations)).toEqual(Array.from({ length }, () => 200));
  }
  fetchCount = 0;
  for (let second = 0; second < 20; second++) {
    const [{ steps, silentNodes }] = await Promise.all([traffic.figures(0), traffic.figures(0), pass(1_000)]);
    expect([steps.at(-1)?.operations, silentNodes]).toEqual([200, []]);
  }
  expect(fetchCount).toBe(2 * 199);
});

function trendOf(spanMs: number, usedAt: (days: number) => number): ReturnType<typeof spaceTrend> {
  const sampleAt = (timeMs: number): SpaceSample => ({
    timeMs,
    usedBytes: usedAt(timeMs / dayMs),
    availableBytes: 1_000 * GiB - usedAt(timeMs / dayMs),
  });
  return spaceTrend(
    Array.from({ length: spanMs / 600_000 }, (_, at) => sampleAt(at * 600_000)),
    sampleAt(spanMs),
  );
}

test("the trend says what its history bears", () => {
  expect(trendOf(0, () => 0)).toMatchObject({ state: "unknown", fullMs: 0 });
  expect(trendOf(5 * hourMs, (days) => 500 * GiB * days)).toMatchObject({ state: "unknown", fullMs: 0 });
  expect(trendOf(10 * dayMs, (days) => 20 * GiB * days)).toMatchObject({ state: "growing", bytesPerDay: 20 * GiB, fullMs: 50 * dayMs });
  expect(trendOf(dayMs, (days) => 20 * GiB * days)).toMatchObject({
    fullMs: 0,
    text: expect.stringContaining("not full within 10 days") as string,
  });
  expect(trendOf(10 * dayMs, (days) => (days > 9 ? 800 * GiB : GiB)).state, "one large copy").toBe("steady");
  expect(trendOf(10 * dayMs, (days) => (500 - days) * GiB).state).toBe("shrinking");
});

test("the parts of the space add up, whatever was measured at different moments", () => {
  const names = "rawTotal live dead parity journal journalLive state other absent prepared reserve free".split(" ");
  const space = fc.record(
    Object.fromEntries(names.map((name) => [`${name}Bytes`, fc.integer({ min: name === "parity" ? -99 : 0, max: 999 })])),
  );
  fc.assert(
    fc.property(space, fc.nat(), fc.nat(), (report, snapshots, trash) => {
      const sizes = spaceParts(report as unknown as Parameters<typeof spaceParts>[0], { snapshots, trash }).map(({ bytes }) => bytes);
      expect([sizes.reduce((sum, bytes) => sum + bytes), Math.min(...sizes) >= 0]).toEqual([report["rawTotalBytes"], true]);
    }),
  );
});

test("files that share their data with the trash keep a part of it", () => {
  const none = { deadBytes: 0, parityBytes: 0, absentBytes: 0, journalBytes: 0, stateBytes: 0, otherBytes: 0, reserveBytes: 0 };
  const report = { ...none, rawTotalBytes: 1000, liveBytes: 100 } as Parameters<typeof spaceParts>[0];
  expect(spaceParts(report, { snapshots: 0, trash: 100, files: 100 }).slice(0, 3)).toMatchObject([
    { bytes: 50 },
    { bytes: 0 },
    { bytes: 50 },
  ]);
});
