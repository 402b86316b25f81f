/** What many quotas cost a real engine with many shards, counted in reads of sums. */
import type { Account } from "@cfs/namespace";
import { beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

const shardCount = 64;
/** Four pages. The first two can be read without a turn in between, as the pause is a timer. */
const accounts = Array.from({ length: 256 }, (_, at): Account => ({ kind: "user", id: 1000 + at }));
let bed: EngineBed;

beforeAll(async () => {
  bed = await EngineBed.start({ shardCount, driveCount: 1 });
  const limit = { hard: 2 ** 40, soft: 0, overSinceSec: 0 };
  for (const account of accounts)
    await bed.engine.quotas.set(account, "", () => ({ ...account, bytes: limit, inodes: limit, graceSec: 1 }));
  await bed.engine.quotas.round();
  return () => bed[Symbol.asyncDispose]();
});

test("a round reads 512 sums that have not changed, and in time all of them", async () => {
  const { quotas, shards } = bed.engine;
  using rounds = vi.spyOn(quotas, "round");
  using reads = vi.spyOn(shards.first.state.quotas, "usage");
  for (let count = 0; count < 50; count++) await quotas.round();
  // The worker has rounds too, and one of them may have begun earlier.
  expect(reads.mock.calls.length * shardCount).toBeLessThanOrEqual(512 * (rounds.mock.calls.length + 1));
  expect(new Set(reads.mock.calls.map(([{ id }]) => id)).size).toBe(accounts.length);
});

test("other work gets a turn while many sums are read", async () => {
  const { quotas, shards } = bed.engine;
  using reads = vi.spyOn(shards.first.state.quotas, "usage");
  let [countMax, immediate] = [0, setImmediate(look)];
  function look(): void {
    countMax = Math.max(countMax, reads.mock.calls.length);
    reads.mockClear();
    immediate = setImmediate(look);
  }
  onTestFinished(() => clearImmediate(immediate));
  expect(await quotas.report(accounts)).toHaveLength(accounts.length);
  expect(Math.max(countMax, reads.mock.calls.length)).toBeLessThan(accounts.length);
});
