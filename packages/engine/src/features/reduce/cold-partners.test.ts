/** What a new leader reads to find the partners of its batches. */
import { CfsError } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { listSegments } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { SegmentStore } from "@cfs/storage";
import { expect, test } from "vitest";
import { FreeingBed } from "../../testing/freeing-bed.ts";
import { ColdPartners } from "./cold-partners.ts";

const zstd = 2;

test.each([300, 1_200])("a batch reads the newest 256 of %i tables, and later ones read each other table once", async (count) => {
  const bed = new FreeingBed();
  bed.file(count);
  for (const segment of await listSegments(bed.state, 0, count))
    bed.state.setSegment(segment.id, { ...segment, chunks: segment.chunks.map((chunk) => ({ ...chunk, codec: zstd })) });
  bed.restart();
  const read: SegmentId[] = [];
  const tableBytes = ({ id }: Segment): Promise<number> => Promise.reject(new CfsError("IO", `table ${read.push(id)} is missing`));
  const partners = new ColdPartners({ tableBytes } as SegmentStore, () => false);
  await partners.of(bed.state, []);
  expect([read.length, read[0], bed.readCount]).toEqual([256, count, 257]);
  for (let batch = 0; batch < 6; batch++) await partners.of(bed.state, []);
  expect([read.length, new Set(read).size]).toEqual([count, count]);
});
