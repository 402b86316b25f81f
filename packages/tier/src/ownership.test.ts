/** Of two clusters on one prefix, only one writes. */
import { CfsError } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { EngineBed } from "@cfs/engine/testing";
import { MemoryStore } from "@cfs/object-store";
import { expect, test, vi } from "vitest";
import { knockWaitMs, writeLeaseMs } from "./bucket/owner.ts";
import { memoryTier, setOwner } from "./testing/memory-tier.ts";
import type { TierContext } from "./tier-context.ts";

async function writeHead({ bucket, ownership, settings: { options } }: TierContext, revision: number): Promise<void> {
  await bucket.writeHead("own", {
    ...(await ownership.stamp(revision)),
    epoch: 1,
    foreignSet: 0,
    shardCount: 1,
    options,
    sets: [],
    drill: null,
  });
}

test("a clone writes nothing while its original runs, and never after that has gone on", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  await using cloneBed = await EngineBed.start({ driveCount: 1 });
  const [clock, store] = [new ManualClock(), new MemoryStore()];
  const original = await memoryTier(bed, clock, store);
  await writeHead(original, 1);
  await cloneBed.run({
    type: "changeTier",
    changes: [{ kind: "stamps", stamps: bed.engine.shards.first.state.tierStamps() as Uint8Array }],
  });
  clock.advance(1_000);
  const clone = await memoryTier(cloneBed, clock, store);
  const failure = clone.bucket.put("blob", Uint8Array.of(1)).catch(String);
  await expect.poll(() => original.ownership.answerKnock(), { timeout: 20_000 }).toBe(true);
  await clock.run(knockWaitMs);
  expect(await failure).toContain("runs already");

  await writeHead(original, 2);
  await expect(clone.bucket.delete("owner")).rejects.toThrow("a state that these drives do not have");
  expect([await clone.bucket.has("blob"), await clone.bucket.has("owner")]).toEqual([false, true]);

  // A crash between a stamp and its head costs no ownership.
  await original.ownership.stamp(3);
  await (await memoryTier(bed, clock, store)).mustOwn();
});

test("an upload is not repeated after a take-over", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const clock = new ManualClock();
  const tier = await memoryTier(bed, clock);
  vi.spyOn(tier.bucket.store, "put").mockImplementationOnce(async () => {
    await setOwner(tier, "other");
    clock.advance(writeLeaseMs);
    throw new CfsError("UNREACHABLE", "down");
  });
  await expect(tier.bucket.put("blob", Uint8Array.of(1))).rejects.toThrow("was taken over");
});
