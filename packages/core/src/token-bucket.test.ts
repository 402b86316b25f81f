import { expect, test } from "vitest";
import { TokenBucket } from "./token-bucket.ts";

test("a piece of any size passes, and a pause earns only the burst", () => {
  const bucket = new TokenBucket(100);
  bucket.set(1_000, 0);
  expect([100, 5_000, 1].map((amount) => bucket.reserve(amount, 0))).toEqual([0, 5_000, 5_001]);
  expect(bucket.waitMs(1, 2_000)).toBe(3_000);
  expect(bucket.reserve(150, 60_000)).toBe(50);
});

test("nothing waits without a limit, and the first limit begins with its burst", () => {
  const bucket = new TokenBucket(100);
  expect(bucket.reserve(1e12, 0)).toBe(0);
  bucket.changeRate(2_000, 0);
  expect(bucket.reserve(400, 0)).toBe(100);
  bucket.changeRate(0, 0);
  expect(bucket.reserve(1e12, 0)).toBe(0);
});

test.each([500, 4_000])("a change of the rate to %i keeps the end of a debt, and `set` forgives it", (perSecond) => {
  const bucket = new TokenBucket(100);
  bucket.set(1_000, 0, -3_000);
  bucket.changeRate(perSecond, 1_000);
  expect(bucket.reserve(perSecond, 1_000)).toBe(3_000);
  bucket.set(perSecond, 1_000);
  expect(bucket.waitMs(1_000)).toBe(0);
});

test("what is reported late is paid by the time since the last report", () => {
  const bucket = new TokenBucket(100);
  bucket.set(1_000, 0, 0);
  bucket.spendLate(950, 1_000);
  expect(bucket.balance(1_000)).toBe(50);
});
