/** When a grace period of ten seconds ends. */
import { expect, test } from "vitest";
import { Grace } from "./grace.ts";

async function lengthSec(eachSecond: (grace: Grace, second: number) => unknown) {
  const grace = new Grace({ startCount: 2, clients: ["slow", "gone"], save: () => Promise.resolve() }, 10);
  let second = 0;
  for (; grace.secondsLeft > 0; second++) {
    await eachSecond(grace, second);
    await grace.tick();
  }
  expect(grace.admitReclaim("slow")).toBe(false);
  return second;
}

test("it waits for a client that is still reclaiming, until that is done", async () => {
  const length = await lengthSec(async (grace, second) => {
    if (second <= 20 && second % 4 === 0) expect(grace.admitReclaim("slow")).toBe(true);
    if (second === 21) await grace.complete("slow");
  });
  expect(length).toBe(22);
});

test("an early reclaim, or that of a stranger, does not stretch it", async () => {
  expect(await lengthSec((grace, second) => grace.admitReclaim(second === 0 ? "slow" : "stranger"))).toBe(10);
});

test("a client that never ends cannot hold the others for ever", async () => {
  expect(await lengthSec((grace) => grace.admitReclaim("slow"))).toBe(30);
});
