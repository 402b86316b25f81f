/** Space is promised to one mount only, and what was promised is not refused later. */
import type { ClientId } from "@cfs/core";
import { noAmount } from "@cfs/namespace";
import type { Amount, CreditWish, Quota } from "@cfs/namespace";
import { expect, test } from "vitest";
import { QuotaCredits } from "./quota-credits.ts";
import { QuotaLedger } from "./quota-ledger.ts";

const [one, other] = ["1" as ClientId, "2" as ClientId];
const limit = { hard: 100_000, soft: 0, overSinceSec: 0 };
const quota: Quota = { kind: "user", id: 1, bytes: limit, inodes: limit, graceSec: 0 };
const files = (inodes: number): Amount => ({ bytes: 0, inodes });
const wishOf = (count: number): CreditWish => ({ ...quota, need: files(count), pending: noAmount, left: noAmount, wantsMore: false });
const at = (sec: number) => ({ sec, monotonicMs: sec * 1000 });

test.each([
  [9, true, 0],
  [10, true, 60_000],
  [0, false, 60_000],
])("%i s after a mount got all (its session lives: %s), another one gets %i", async (sec, hasSession, count) => {
  const ledger = new QuotaLedger(quota);
  expect(ledger.answer(one, wishOf(limit.hard), at(0))).toEqual({ credit: files(limit.hard), isFull: false });
  const parts = { ledgerOf: () => ledger, hasSession: () => hasSession, now: () => at(sec) };
  const credits = new QuotaCredits({ ...parts, withUsage: async (_ledgers, work) => work() });
  expect(await credits.ask(other, [wishOf(60_000)])).toEqual([{ credit: files(count), isFull: false }]);
});

test("a wish is answered from a reading that began behind the last answer", async () => {
  const ledger = new QuotaLedger(quota);
  const steps: string[] = [];
  const withUsage = async (_ledgers: unknown, work: () => void): Promise<void> => {
    await Promise.resolve(steps.push("read"));
    steps.push("answer");
    work();
  };
  const credits = new QuotaCredits({ ledgerOf: () => ledger, hasSession: () => true, now: () => at(0), withUsage });
  await Promise.all([one, other].map((client) => credits.ask(client, [wishOf(1)])));
  expect(steps).toEqual(["read", "answer", "read", "answer"]);
});

test("a lower limit does not bar the writes that a mount has confirmed under the old one", () => {
  const ledger = new QuotaLedger(quota);
  ledger.isOverdrawn("inodes", at(0), true);
  ledger.answer(one, wishOf(50_000), at(20));
  ledger.quota = { ...quota, inodes: { ...limit, hard: 10 } };
  ledger.isOverdrawn("inodes", at(20), true);
  ledger.used = files(50_000);
  expect(ledger.isOverdrawn("inodes", at(40), true)).toBe(false);
  ledger.used = files(60_000);
  expect(ledger.isOverdrawn("inodes", at(41), true)).toBe(true);
  expect(ledger.isOverdrawn("inodes", at(42), false), "a count that finds old files is no growth").toBe(false);
});

test("a quota whose bytes are overdrawn refuses only what needs bytes, and is full at its limit", () => {
  const ledger = new QuotaLedger(quota);
  const stateWith = (bytes: number): string => {
    ledger.used = { bytes, inodes: 0 };
    return ledger.stateAt(1);
  };
  expect([limit.hard - 1, limit.hard, 2 * limit.hard].map(stateWith)).toEqual(["ok", "full", "full"]);
  expect(ledger.answer(one, wishOf(1), at(1))).toEqual({ credit: files(1), isFull: false });
});
