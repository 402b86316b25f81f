/** The sums of shared chunks, against a count of single bytes. */
import type { SegmentId } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { several, SharedChunks } from "./shared-chunks.ts";

const sourceAt = (rawOffsetBytes: number, segment = 1, chunkIndex = 0) =>
  ({ kind: "chunk", segment: segment as SegmentId, chunkIndex, rawOffsetBytes }) as const;

test("a byte counts once, and for a cut only if no other one reads it", () => {
  const extents = fc.array(fc.tuple(fc.nat(30), fc.integer({ min: 1, max: 10 }), fc.nat(3)), { minLength: 1 });
  const property = fc.property(extents, (all) => {
    const [chunks, cuts] = [new SharedChunks(), new Map<number, number>()];
    for (const [begin, lengthBytes, cut] of all) {
      chunks.add(sourceAt(begin), lengthBytes, cut);
      for (let at = begin; at < begin + lengthBytes; at++) cuts.set(at, (cuts.get(at) ?? cut) === cut ? cut : several);
    }
    const [freed] = chunks.freed(() => ({ extentBytes: all.reduce((sum, [, lengthBytes]) => sum + lengthBytes, 0) }));
    const own = [...Map.groupBy(cuts.values(), (cut) => cut)].flatMap(([cut, bytes]) =>
      cut === several ? [] : [[cut, bytes.length] as const],
    );
    expect([freed?.totalBytes, new Map(freed?.ownBytes)]).toEqual([cuts.size, new Map(own)]);
  });
  fc.assert(property);
});

test("beyond the limit, a sample gives the sum", () => {
  const chunks = new SharedChunks(4_096);
  for (const cut of [1, 2])
    for (let index = 0; index < 50_000; index++) chunks.add(sourceAt(0, (index >> 4) * 65_536, index % 16), 10, cut);
  const freed = [...chunks.freed(() => ({ extentBytes: 20 }))];
  expect(freed.length).toBeLessThanOrEqual(4_096);
  expect(freed.reduce((sum, { totalBytes }) => sum + totalBytes, 0) / 500_000).toBeCloseTo(1, 1);
});
