/** On drives that are nearly full, nothing but a set in the bucket acknowledges a change. */
import { CfsError, rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { expect, test, vi } from "vitest";
import { memoryTier } from "../testing/memory-tier.ts";
import { Admission } from "./admission.ts";

const soon = { timeout: 20_000, interval: 10 };

test("a reconnect and a failed set do not end the wait for the bucket", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const [tier, client] = [await memoryTier(bed), await bed.connect()];
  vi.spyOn(tier, "fullness", "get").mockReturnValue(0.96);
  const set = Promise.withResolvers<void>();
  const sync = vi.fn<() => Promise<void>>(() => set.promise).mockRejectedValueOnce(new CfsError("INTERRUPTED", "given up"));
  const admission = new Admission({ tier, sync, evictor: { isExhausted: false } });
  bed.engine.tier = Object.assign(admission, { needs: () => false, read: bed.engine.reads.read.bind(bed.engine.reads) });
  const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
  client.submit(1, { type: "unlink", parent: rootInode, name: "d1" as Name, directory: true, ...change }, [], null);
  await expect.poll(() => sync.mock.calls.length, soon).toBe(2);
  bed.cut();
  await expect.poll(() => client.state.kind, soon).toBe("connecting");
  bed.heal();
  await client.statistics();
  const early = client.durableSeq;
  set.resolve();
  await expect.poll(() => client.durableSeq, soon).toBe(1);
  expect([early, bed.rejections]).toEqual([0, []]);
});
