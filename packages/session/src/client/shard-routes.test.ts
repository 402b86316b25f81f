/** When a mount pauses before it opens a lane again, and which shards it claims. */
import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { ShardRoutes } from "./shard-routes.ts";

const routesOf = (epoch: number) => ({ map: { epoch, servers: [0, 1], others: ["other:1"] }, coordinator: "first:1", served: [] });

/** The pauses of a mount whose lane to the other server ends four times. */
async function pausesMs(nextEpoch: (count: number) => number): Promise<number[]> {
  const [found, joined] = [[] as number[], [] as unknown[]];
  const newLane = () => ({ shards: new Map(), told: { served: new Set() } });
  const dark = { has: () => false, follow: () => undefined };
  const parts = {
    lanes: { dark, route: () => undefined, remove: () => undefined, overtaking: () => [], of: () => null },
    events: { used: new Set([1]), isFixed: () => false, onLaneEnded: () => undefined, onRoutes: () => undefined },
    clock: { after: (ms: number, run: () => void) => (found.push(ms), run(), () => undefined) },
    join: () => Promise.resolve(joined[joined.push(newLane()) - 1]),
    signal: new AbortController().signal,
  };
  const routes = new ShardRoutes(parts as never, routesOf(1), new Map([["first:1", newLane() as never]]), 0);
  for (let count = 1; count <= 4; count++) {
    await setImmediate();
    routes.follow(routesOf(nextEpoch(count)));
    routes.ended(joined.at(-1) as never);
  }
  await setImmediate();
  expect(joined.length).toBe(5);
  return found;
}

test("only many claims in a row make a mount claim all shards of a server", async () => {
  const [served, claimed] = [Array.from({ length: 32 }, (_, shard) => shard), [] as number[]];
  const lane = { shards: new Map(), told: { served: new Set(served) }, firstClaims: 0 };
  const parts = {
    lanes: { dark: { has: () => false }, route: () => undefined, overtaking: () => [], of: () => lane },
    events: { used: new Set(), claim: (_: unknown, { length }: number[]) => claimed.push(length) },
    signal: new AbortController().signal,
  };
  const map = { epoch: 1, servers: served.map(() => 0), others: [] };
  const routes = new ShardRoutes(parts as never, { map, coordinator: "first:1", served }, new Map([["first:1", lane as never]]), 0);
  for (const shard of served) {
    routes.need(shard);
    if (shard >= 15) await setImmediate();
  }
  expect(claimed).toEqual([16, 1, 1, 1, 1, 1, 1, 1, 9]);
});

test("a server that ends each lane is asked after longer and longer pauses", async () => {
  expect(await pausesMs(() => 1)).toEqual([4, 8, 16, 32]);
});

test("a server that gives its shards away roster by roster is asked again at once", async () => {
  expect(await pausesMs((count) => 1 + count)).toEqual([]);
});
