/** Busy shards are parted, the numbers stay even, and the leaders come to rest. */
import { seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { spreadLeaders } from "./leader-plan.ts";
import { shareLoad } from "./load-plan.ts";
import type { LoadedShard } from "./load-plan.ts";

const nodes = [1, 2, 3];
const withLoads = (...loads: number[]): LoadedShard[] => loads.map((load, shard) => ({ leader: 1 + (shard % 3), fit: nodes, load }));
const leadersOf = (shards: readonly LoadedShard[]): number[] => shards.map(({ leader }) => leader);

test("three busy shards of one node get a node each", () => {
  const owners = shareLoad(withLoads(900, 0, 0, 900, 0, 0, 900, 0, 0));
  expect(new Set([owners[0], owners[3], owners[6]]).size).toBe(3);
  expect(owners.toSorted((one, other) => one - other)).toEqual([1, 1, 1, 2, 2, 2, 3, 3, 3]);
});

test.each([
  ["one busy shard", [9_000, 0, 0, 0, 0, 0]],
  ["a small load", [200, 0, 0, 200, 0, 0]],
  ["a small gain", [9_000, 0, 0, 1_500, 0, 0]],
  ["nodes that are all busy", [900, 900, 900, 900, 900, 900]],
])("nothing moves for %s", (_, loads) => {
  expect(shareLoad(withLoads(...loads))).toEqual(leadersOf(withLoads(...loads)));
});

test("a plan names only fit nodes, and neither rule takes it back", () => {
  let changedCount = 0;
  for (let seed = 1; seed <= 200; seed++) {
    const random = seededRandom(seed);
    const below = (count: number): number => Math.floor(count * random.next());
    const nodeCount = 2 + below(12);
    const drawn = Array.from({ length: 1 + below(64) }, () => ({
      leader: 1,
      fit: [...new Set(Array.from({ length: 5 }, () => 1 + below(nodeCount)))],
      load: below(4) === 0 ? below(5_000) : 0,
    }));
    const led = (owners: readonly number[]): LoadedShard[] => drawn.map((one, shard) => ({ ...one, leader: owners[shard] ?? 0 }));
    const before = spreadLeaders(drawn);
    const owners = shareLoad(led(before));
    expect(owners.every((node, shard) => drawn[shard]?.fit.includes(node))).toBe(true);
    expect(spreadLeaders(led(owners))).toEqual(owners);
    expect(shareLoad(led(owners))).toEqual(owners);
    if (owners.join() !== before.join()) changedCount++;
  }
  expect(changedCount).toBeGreaterThan(50);
});
