/** The packer, with a write that later changes have cut into many pieces. */
import { randomBytes } from "node:crypto";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

test("a write with more pieces than one segment holds is packed", async () => {
  await using bed = await EngineBed.start();
  const shard = bed.engine.shards.first;
  const [ino, bytes] = [await bed.create(), randomBytes(11_000)];
  const range = { ino, offsetBytes: 0, lengthBytes: bytes.length };
  const flags = { setTimes: true, killSetId: false, spill: false };
  const command = { type: "write", ...range, source: { kind: "payload" }, ...flags, ...change } as const;
  await shard.propose({ clientId: null, seq: 0, seqCount: 0, command, payload: bytes });
  bed.files.set(ino, Buffer.from(bytes));
  const written = [...(shard.state.region(ino, 0)?.extents ?? [])];
  await Promise.all(Array.from({ length: 1_100 }, (_, at) => bed.punch(ino, 10 * at, 1)));
  bed.engine.packQueue.addPlaced(ino, written);

  await vi.waitFor(() => expect(shard.state.usage().journalLiveBytes).toBe(0), { timeout: 20_000, interval: 50 });
  expect(await bed.segments()).toHaveLength(2);
  expect(await bed.check()).toEqual([]);
}, 60_000);
