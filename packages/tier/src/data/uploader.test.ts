/** What the uploader remembers must not outlast a shard. */
import { CfsError } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { expect, test, vi } from "vitest";
import { memoryTier } from "../testing/memory-tier.ts";
import { Uploader } from "./uploader.ts";

test("an unreadable segment whose shard has left fails only one upload", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const uploader = new Uploader(await memoryTier(bed));
  uploader.unreadable.add(7 as SegmentId);
  vi.spyOn(bed.engine.shards, "segment").mockImplementationOnce(() => {
    throw new CfsError("AGAIN", "the shard has left");
  });
  await expect(uploader.upload([...uploader.unreadable], { check: () => undefined })).rejects.toThrow("has left");
  expect(uploader.unreadable.size).toBe(0);
});
