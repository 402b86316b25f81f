/** What the status says about a store that is slow but not down. */
import { systemClock } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { MemoryStore } from "@cfs/object-store";
import { expect, onTestFinished, test, vi } from "vitest";
import { memoryTier } from "./testing/memory-tier.ts";
import { TierContext } from "./tier-context.ts";
import { TierLead } from "./tier-lead.ts";
import { TierNode } from "./tier-node.ts";

test("the status warns when changes wait and no upload has ended for a minute, and of a key without a copy", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const store = new MemoryStore();
  const { host, settings, bucket } = await memoryTier(bed, systemClock(), store);
  let nowMs = Date.now();
  vi.spyOn(TierContext.prototype, "nowMs", "get").mockImplementation(() => nowMs);
  const node = TierNode.open(host, bucket, settings, async () => {});
  const lead = new TierLead(node);
  onTestFinished(() => void vi.restoreAllMocks());
  const warningsAfter = async (passedMs: number): Promise<readonly string[]> => {
    nowMs += passedMs;
    return (await lead.currentStatus()).warnings;
  };
  try {
    await lead.sets.sync();
    expect(await warningsAfter(0)).toEqual([]);
    expect(await warningsAfter(600_000)).toEqual([]);
    await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 1 << 20 });
    expect(await warningsAfter(59_000)).toEqual([]);
    expect(await warningsAfter(2_000)).toEqual([expect.stringContaining("no upload to the bucket has ended")]);
    await node.tier.bucket.put("other", new Uint8Array(9));
    expect(await warningsAfter(1_000)).toEqual([]);
    expect(await warningsAfter(61_000)).toHaveLength(1);
    await lead.sets.sync();
    expect(await warningsAfter(0)).toEqual([]);
    node.tier.settings = { ...settings, keyUnsavedSinceMs: nowMs };
    expect((await warningsAfter(600_000)).join()).not.toContain("--key-saved");
    expect((await warningsAfter(600_000)).join()).toContain("--key-saved");
  } finally {
    await lead.close();
    await node.close();
  }
});
