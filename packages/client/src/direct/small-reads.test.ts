import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { SmallReads } from "./small-reads.ts";

const result = (lengthBytes: number) => setImmediate({ lengthBytes, parts: [], release: () => undefined });

/** Of 1,024 reads: how many have asked for a plan, and how many the nodes have answered. */
async function counts(reads: SmallReads, atOnce: number, isPlanned = (_count: number) => true) {
  let [planCount, directCount] = [0, 0];
  const direct = async () => (isPlanned(planCount++) ? result(1) : null);
  const reader = async () => {
    for (let count = 0; count < 1024 / atOnce; count++) {
      const { lengthBytes } = await reads.read(direct, () => result(0));
      directCount += lengthBytes;
    }
  };
  await Promise.all(Array.from({ length: atOnce }, reader));
  return [planCount, directCount];
}

test("only many reads at once ask for plans, and only on a near cluster", async () => {
  const remote = { shortestTripMs: 1 };
  const reads = new SmallReads(remote);
  expect(await counts(reads, 4)).toEqual([0, 0]);
  const [first] = await counts(reads, 64);
  const [later] = await counts(reads, 64);
  expect([later > 1000, later - first]).toEqual([true, 128]);
  remote.shortestTripMs = 20;
  expect(await counts(reads, 64)).toEqual([0, 0]);
});

test("a client that gets no plans rarely asks, until it gets them again", async () => {
  const reads = new SmallReads({ shortestTripMs: 1 });
  await counts(reads, 64, () => false);
  expect((await counts(reads, 64, () => false))[0]).toBeLessThanOrEqual(32);
  await counts(reads, 64);
  expect((await counts(reads, 64, (count) => count % 4 !== 0))[1]).toBeGreaterThan(700);
});
