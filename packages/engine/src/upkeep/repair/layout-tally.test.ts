import type { SegmentId } from "@cfs/core";
import type { Segment } from "@cfs/namespace";
import { Planner } from "@cfs/storage";
import { expect, test } from "vitest";
import { LayoutTally } from "./layout-tally.ts";

const planner = new Planner(
  [0, 1, 2, 3].map((index) => ({ index, node: 1, weight: 1, presence: index < 2 ? "here" : "lost", isLeaving: false, isExpected: true })),
  4,
);

/** A file of one extent in a mirrored segment on these drives. Null: the segment has no record. */
function tallied(drives: readonly number[] | null, isInBucket: boolean): unknown {
  const id = 1 as SegmentId;
  const segment: Segment = {
    id, generation: 0, k: 1, m: 1, fragmentBytes: 4096, segmentBytes: 4096, liveBytes: 100, isShared: false,
    places: (drives ?? []).map((drive) => ({ drive, container: 1, offsetBytes: 0 })),
    chunks: [{ storedOffsetBytes: 0, storedBytes: 100, rawBytes: 400, codec: 1, refs: 1, extentBytes: 400 }],
    ...(isInBucket ? { copy: { blob: "0".repeat(32), offsetBytes: 0, tableBytes: 0 } } : {}),
  }; // prettier-ignore
  const tally = new LayoutTally(() => drives && segment);
  tally.add({ offsetBytes: 0, lengthBytes: 400, source: { kind: "chunk", segment: id, chunkIndex: 0, rawOffsetBytes: 0 } }, 0);
  return tally.result(planner);
}

test("data on the drives is judged by them, also when the bucket has it", () => {
  const bytes = { drivesBytes: 400, uploadedBytes: 400, compressedBytes: 100, fragmentBytes: 2 * 8192 };
  expect(tallied([0, 1], true)).toMatchObject({ tolerance: { drives: 1 }, bytes });
});

test("data that is evicted, or has lost its fragments, depends on the bucket and on no drive", () => {
  for (const drives of [[], [2, 3]])
    expect(tallied(drives, true)).toMatchObject({ tolerance: null, bytes: { bucketOnlyBytes: 400, unreadableBytes: 0, uploadedBytes: 0 } });
});

test("without the bucket such data is unreadable, as is an extent without its segment", () => {
  for (const drives of [[], [2, 3], null])
    expect(tallied(drives, false)).toMatchObject({ tolerance: { drives: -1 }, bytes: { bucketOnlyBytes: 0, unreadableBytes: 400 } });
});
