import { randomBytes } from "node:crypto";
import { EngineBed } from "@cfs/engine/testing";
import { expect, test, vi } from "vitest";
import { usesPayloadsUpTo } from "./old-payloads.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 }, setTimes: true, killSetId: false, spill: false };

test("later writes in the same run neither hide an old payload nor count as one", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [shard, ino, lengthBytes] = [bed.engine.shards.first, await bed.create(), 11_000];
  const { packQueue, packer } = bed.work;
  bed.files.delete(ino);
  for (const offsetBytes of [0, 20_000, 40_000]) {
    const command = { type: "write", ino, offsetBytes, lengthBytes, source: { kind: "payload" }, ...change } as const;
    await shard.propose({ clientId: null, seq: 0, seqCount: 0, command, payload: randomBytes(lengthBytes) });
  }
  const [old, ...later] = shard.state.region(ino, 0)?.extents ?? [];
  const index = old?.source.kind === "log" ? old.source.entryIndex : 0;
  const stuck = Promise.withResolvers<void>();
  using _ = { [Symbol.dispose]: () => stuck.resolve() };
  const reading = vi.spyOn(bed.tenure(0).shard, "readPayloads").mockReturnValue(stuck.promise);
  packQueue.addPlaced(ino, later);
  const unpacked = packer.hurry();
  await expect.poll(() => reading.mock.calls.length).toBe(1);
  const isUsed = (upTo: number): Promise<boolean> => usesPayloadsUpTo(shard.state, upTo, () => unpacked(0));

  // The packer has never heard of the old write.
  expect(await isUsed(index)).toBe(true);
  await bed.punch(ino, 0, lengthBytes - 1);
  expect(await isUsed(index)).toBe(true);
  await bed.punch(ino, 0, lengthBytes);
  expect(await Promise.all([index, index + 1, index + 1024].map(isUsed))).toEqual([false, true, true]);
});
