/** Which inode counts sessions get from a real engine. */
import { inodeCountMax, unusedCount } from "@cfs/namespace";
import type { CountRange } from "@cfs/namespace";
import { expect, test } from "vitest";
import { EngineBed } from "../testing/engine-bed.ts";

const stripe = 65_536;

function skipTo(bed: EngineBed, shard: number, nextInodeCount: number): Promise<void> {
  return bed.run({ type: "mend", items: [{ kind: "counters", nextInodeCount, nextSegment: 0 }] }, shard);
}

async function takeGrants(bed: EngineBed, shard: number, count: number): Promise<CountRange[]> {
  const [client, ranges] = [await bed.connect(), [] as CountRange[]];
  while (ranges.length < count) ranges.push(await client.takeGrant(shard));
  return ranges;
}

test("a short session gets few counts, and a busy one many", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const sizesOf = async (count: number) => (await takeGrants(bed, 1, count)).map(({ begin, end }) => end - begin);
  expect([await sizesOf(4), await sizesOf(1)]).toEqual([[256, 2_048, 8_192, 8_192], [256]]);
});

test("a shard that has used its first stripe borrows the lowest counts", async () => {
  await using bed = await EngineBed.start({ shardCount: 4 });
  await skipTo(bed, 2, 3 * stripe - 10);
  await takeGrants(bed, 2, 1);
  await expect.poll(() => bed.engine.shards.at(2).state.superblock()?.loan).toEqual({ begin: 1_002, end: stripe });
  expect(await takeGrants(bed, 2, 1)).toEqual([{ begin: 1_002, end: 1_258 }]);
});

test("shards without counts of their own work on, and no count is given twice", async () => {
  await using bed = await EngineBed.start({ shardCount: 4 });
  for (const shard of [0, 1]) await skipTo(bed, shard, inodeCountMax);
  const ranges = (await Promise.all([0, 0, 1, 1, 2].map((shard) => takeGrants(bed, shard, 30)))).flat();
  ranges.sort((one, other) => one.begin - other.begin);
  expect(ranges.filter(({ begin }, at) => begin < (ranges[at - 1]?.end ?? 0))).toEqual([]);
  expect(ranges.at(-1)?.end).toBeLessThan(64 * stripe);
  expect(await bed.check()).toEqual([]);
});

test("ENOSPC comes only when no shard has counts left", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  await skipTo(bed, 0, 2 ** 37 - stripe - 300);
  await skipTo(bed, 1, inodeCountMax);
  expect(bed.engine.shards.list.map(({ state }) => unusedCount(state.superblock()!))).toEqual([300, 0]);
  expect((await takeGrants(bed, 1, 2)).map(({ begin, end }) => end - begin)).toEqual([256, 44]);
  await expect(takeGrants(bed, 1, 1)).rejects.toMatchObject({ code: "NO_SPACE" });
});
