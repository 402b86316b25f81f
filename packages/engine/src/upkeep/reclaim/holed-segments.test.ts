/** When a large segment is copied. sim/space/large-segments.test.ts counts the space. */
import { mayBeHoled } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import { expect, test } from "vitest";
import { SettlingSegments } from "./settling-segments.ts";
import { hasThinPart } from "./waste-rules.ts";

const mebi = 1 << 20;

/** Each digit is a chunk of 1 MiB, of which so many quarters are used. */
function segmentOf(quarters: string, changes: object = {}, storedBytes = mebi): Segment {
  const chunks = Array.from(quarters, (digit) => ({ rawBytes: mebi, storedBytes, extentBytes: (Number(digit) * mebi) / 4 }));
  const liveBytes = chunks.reduce((sum, { extentBytes }) => sum + storedBytes * Math.min(1, extentBytes / mebi), 0);
  return { id: 1, chunks, liveBytes, segmentBytes: chunks.length * storedBytes, places: [{}], ...changes } as unknown as Segment;
}

test.each([
  ["a cut end", segmentOf("44444444444430"), true],
  ["a hole over a border of chunks", segmentOf("44442144444444"), true],
  ["a hole between shared chunks", segmentOf("88880388888888"), true],
  ["halves of small segments", segmentOf("40404040444444"), false],
  ["a thin segment", segmentOf("00000000444444"), false],
  ["compressed data", segmentOf("00444444444444", {}, mebi / 4), true],
  ["less garbage than the copies have headers", segmentOf("00444444444444", {}, mebi / 16), false],
  ["a seventh of what the bucket has", segmentOf("00444444444444", { copy: {} }), false],
  ["two sevenths of it", segmentOf("00004444444444", { copy: {} }), true],
  ["an evicted segment", segmentOf("00004444444444", { copy: {}, places: [] }), false],
])("holed or not: %s", (_name, segment, isHoled) => {
  expect(mayBeHoled(segment) && hasThinPart(segment)).toBe(isHoled);
});

test("a segment that never stops changing waits only so long", () => {
  const [settling, segment] = [new SettlingSegments({ quietMs: 10, waitMsMax: 30 }), segmentOf("0044444")];
  const counts = [0, 10, 20, 30].map((nowMs) => {
    settling.add(segment, nowMs);
    segment.liveBytes--;
    return settling.take({ segment: () => segment }, nowMs, 8).length;
  });
  expect(counts).toEqual([0, 0, 0, 1]);
});

test("at most 256 wait, and a turn takes them by their bytes", () => {
  const settling = new SettlingSegments({ quietMs: 10, waitMsMax: 30 });
  const segments = Array.from({ length: 300 }, (_, id) => segmentOf("0044444444", { id }));
  expect(segments.filter((one) => settling.add(one, 0))).toHaveLength(256);
  const state = { segment: (id: number) => (id === 0 ? null : (segments[id] ?? null)) };
  expect([9, 10, 10].map((nowMs) => settling.take(state, nowMs, 8).map(({ id }) => id))).toEqual([[], [1, 2], [3, 4]]);
});
