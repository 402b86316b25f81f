import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { StreamSyncs } from "./stream-syncs.ts";

test("writes share a sync that begins after them, and all of them hear of its failure", async () => {
  const [clock, file, late] = [new ManualClock(), {}, Promise.withResolvers<void>()];
  const sync = vi.fn<() => Promise<void>>().mockRejectedValueOnce(new Error("failed")).mockResolvedValue(undefined);
  const syncs = new StreamSyncs(clock, sync);
  const results = Promise.allSettled([Promise.resolve(), Promise.resolve(), late.promise].map((write) => syncs.after(write, file, 1)));
  await clock.run(1_000);
  late.resolve();
  await clock.run(100);
  expect((await results).map(({ status }) => status)).toEqual(["rejected", "rejected", "fulfilled"]);
  expect(sync).toHaveBeenCalledTimes(2);
});
