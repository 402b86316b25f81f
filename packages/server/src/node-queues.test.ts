import { WorkWatches } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { EngineBed } from "@cfs/engine/testing";
import { expect, test, vi } from "vitest";
import { nodeQueues } from "./node-queues.ts";

/** `minutes` returns the queues that are stuck after that time. */
function watchesOf(bed: EngineBed) {
  const clock = new ManualClock();
  const watches = new WorkWatches(clock);
  const none = { waiting: [] };
  const parts = { log: bed.engine.log, replicas: bed.replicas, shards: () => bed.engine.shards, catalog: none, sites: none };
  for (const plan of nodeQueues(parts)) watches.add(plan);
  const stuck = (): string[] => watches.waits.flatMap(({ name, isStuck }) => (isStuck ? name : []));
  return (minutes: number): string[] => {
    clock.advance(5_000);
    stuck();
    clock.advance(minutes * 60_000);
    return stuck();
  };
}

test("a full journal is stuck only while none of its files becomes free", async () => {
  await using bed = await EngineBed.start();
  const [after, { log }] = [watchesOf(bed), bed.engine];
  expect(after(10)).toEqual([]);
  using _full = vi.spyOn(log, "isFull", "get").mockReturnValue(true);
  const { statistics } = log;
  let reclaimedFiles = 0;
  using figures = vi.spyOn(log, "statistics", "get").mockImplementation(() => ({ ...statistics, reclaimedFiles: ++reclaimedFiles }));
  expect(after(10)).toEqual([]);
  figures.mockReturnValue(statistics);
  expect(after(3)).toEqual(["journal"]);
});

test("a checkpoint that hangs is stuck", async () => {
  await using bed = await EngineBed.start();
  const [after, hang] = [watchesOf(bed), Promise.withResolvers<void>()];
  using _ = vi.spyOn(bed.engine.shards.first.machine.space, "flush").mockReturnValue(hang.promise);
  bed.replicas.driver.compact(1);
  const stuck = after(3);
  hang.resolve();
  expect(stuck).toEqual(["checkpoints"]);
  await expect.poll(() => after(3)).toEqual([]);
});

test("committed entries that are not applied are stuck", async () => {
  await using bed = await EngineBed.start();
  const [after, { driver }] = [watchesOf(bed), bed.replicas];
  const status = driver.status(1);
  using _awake = vi.spyOn(driver, "awakeGroups", "get").mockReturnValue([1]);
  using _status = vi.spyOn(driver, "status").mockReturnValue({ ...status, commit: status.appliedIndex + 1 });
  expect(after(3)).toEqual(["applier"]);
});

test("a transaction that stays open is stuck", async () => {
  await using bed = await EngineBed.start();
  const after = watchesOf(bed);
  const decisions = [{ id: { shard: 0, term: 1, number: 1 }, participants: [] }];
  using _ = vi.spyOn(bed.engine.shards.first.state, "transactions").mockReturnValue({ prepared: [], decisions });
  expect(after(3)).toEqual(["transactions"]);
});
