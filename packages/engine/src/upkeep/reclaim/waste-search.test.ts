import { expect, test } from "vitest";
import type { Offer, ShardWaste } from "./shard-waste.ts";
import { WasteSearch } from "./waste-search.ts";

/** Each shard has full pages. A round gives the numbers of those that were asked. */
function roundsOf(gainOf: (shard: number) => number): (nowMs: number, isShort?: boolean) => Promise<number[]> {
  const [search, shards] = [new WasteSearch(), Array.from({ length: 256 }, () => ({ readCount: 0 }) as ShardWaste)];
  const offerOf = (shard: ShardWaste): Offer => {
    const gainShare = gainOf(shards.indexOf(shard));
    shard.readCount += 64;
    return { shard, list: 4, gainShare, segments: gainShare > 0 ? [{} as never] : [] };
  };
  return async (nowMs, isShort = false) => {
    const offers = await search.next(shards, async (some) => some.map(offerOf), { nowMs, isShort });
    return offers.map(({ shard }) => shards.indexOf(shard));
  };
}

test("a round reads few pages, all shards get a turn, and the best one stays", async () => {
  const round = roundsOf((shard) => (shard === 20 ? 0.4 : 0.1));
  const rounds = [];
  for (let count = 0; count < 32; count++) rounds.push(await round(0));
  expect(Math.max(...rounds.map(({ length }) => length))).toBe(9);
  expect(new Set(rounds.flat()).size).toBe(256);
  expect(rounds.filter((asked) => asked.includes(20))).toHaveLength(30);
});

test("it pauses while no copy pays, unless space is short", async () => {
  const round = roundsOf(() => 0);
  const rounds = [await round(0), await round(500), await round(500, true), await round(11_000)];
  expect(rounds.map(([first]) => first)).toEqual([0, undefined, 8, 16]);
});
