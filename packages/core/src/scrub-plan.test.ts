import fc from "fast-check";
import { expect, test } from "vitest";
import {
  isScrubOverdue,
  parseScrubPeriod,
  scrubDueMs,
  scrubPeriodMsDefault as periodMs,
  scrubPeriodText,
  scrubRate,
} from "./scrub-plan.ts";
import { UsageError } from "./typed-values.ts";

test("a period is a duration, or off", () => {
  expect(["14d", "2w", "1s", " OFF ", "0"].map(parseScrubPeriod)).toEqual([periodMs, periodMs, 1_000, 0, 0]);
  for (const text of ["14d", "36h", "90s", "1500ms", "off"]) expect(scrubPeriodText(parseScrubPeriod(text))).toBe(text);
  for (const text of ["", "14", "999ms", "366d", "-1d", "on"]) expect(() => parseScrubPeriod(text), text).toThrow(UsageError);
});

test("work that begins when it is due ends within the period, and is never due at once", () => {
  const parts = fc.record({ checkedMs: fc.nat(periodMs), bytes: fc.integer({ min: 1, max: 2 ** 45 }) });
  const holds = fc.property(fc.array(parts, { minLength: 1 }), (drawn) => {
    const work = drawn.toSorted((one, other) => one.checkedMs - other.checkedMs);
    const totalBytes = work.reduce((sum, { bytes }) => sum + bytes, 0);
    const rate = scrubRate(totalBytes, periodMs);
    let nowMs = scrubDueMs(work, periodMs, rate);
    expect(nowMs - (work[0]?.checkedMs ?? 0)).toBeGreaterThan(periodMs / 2);
    for (const { checkedMs, bytes } of work) {
      nowMs += (bytes * 1000) / rate;
      expect(nowMs - checkedMs).toBeLessThan(periodMs);
    }
  });
  fc.assert(holds, { seed: 1 });
});

test("nothing is due without data, and nothing is overdue without a period", () => {
  expect(scrubDueMs([], periodMs, 1)).toBe(Number.POSITIVE_INFINITY);
  expect([isScrubOverdue(periodMs * 1.4, periodMs), isScrubOverdue(periodMs * 1.6, periodMs)]).toEqual([false, true]);
  expect(isScrubOverdue(periodMs * 100, 0)).toBe(false);
});
