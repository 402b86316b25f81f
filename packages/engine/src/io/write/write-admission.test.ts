/** Writers that are faster than the packer. */
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { WriteAdmission } from "./write-admission.ts";

const [mebi, writeBytes] = [2 ** 20, 100_000];

function open(waitingBytes: number) {
  const [clock, queue] = [new ManualClock(), { bytes: waitingBytes }];
  const shards = { offer: () => null, team: { present: [1] } };
  const parts = { shards, journal: { pace: () => null }, collector: { isBehind: false }, capacity: {}, queue, clock };
  return { admission: new WriteAdmission(parts as never), clock, queue };
}

test.each([20_000, 200_000])("the debt settles when the packer takes %i bytes in a ms, and no write waits long", async (packedBytes) => {
  const { admission, clock, queue } = open(0);
  let [isWaiting, waitedMs, longestMs] = [false, 0, 0];
  const debts: number[] = [];
  for (let atMs = 1; atMs <= 80_000; atMs++) {
    clock.advance(1);
    queue.bytes = Math.max(0, queue.bytes - packedBytes);
    for (let turn = 0; turn < 2; turn++) await Promise.resolve();
    waitedMs = isWaiting ? waitedMs + 1 : 0;
    longestMs = Math.max(longestMs, waitedMs);
    for (let count = 0; count < 5 && !isWaiting; count++) {
      queue.bytes += writeBytes;
      isWaiting = admission.pace(writeBytes, true)?.then(() => (isWaiting = false)) !== undefined;
    }
    if (atMs % 40_000 === 0) debts.push(queue.bytes / mebi);
  }
  expect(Math.max(...debts)).toBeLessThan(2_048);
  expect(Math.max(...debts) - Math.min(...debts)).toBeLessThan(32);
  expect(longestMs).toBeLessThan(30);
});

test.each([
  ["a small debt", 512 * mebi, true],
  ["writes that skip the journal", 3_000 * mebi, false],
])("there is no delay for %s", (_, waitingBytes, isLogged) => {
  const { admission } = open(waitingBytes);
  expect([admission.pace(100 * mebi, isLogged), admission.pace(mebi, isLogged)]).toEqual([null, null]);
});
