/** Time limits follow the measured delays, within their bounds. */
import { expect, test } from "vitest";
import { Patience, patient } from "./patience.ts";

test("delays of others stretch three times at most, own ones eight times, and both fade", () => {
  let nowMs = 0;
  const patience = new Patience({ monotonicMs: () => nowMs });
  patience.noteRoundTrip(200);
  expect(patience.stretch).toBe(1);
  patience.noteRoundTrip(60_000);
  expect(patience.stretch).toBe(3);
  patience.noteLag(60_000);
  expect(patience.stretch).toBe(8);
  nowMs = 30_000;
  expect(patience.stretch).toBe(1);
});

test("a limit grows with load that begins during the wait", () => {
  const patience = new Patience({ monotonicMs: () => 0 });
  const [due, ends]: [(() => void)[], number[]] = [[], []];
  let waitedMs = 0;
  const after = (delayMs: number, callback: () => void): (() => void) => {
    waitedMs += delayMs;
    due.push(callback);
    return () => undefined;
  };
  patient({ patience, after }).after(1_000, () => ends.push(waitedMs));
  patience.noteLag(625);
  for (const callback of due) callback();
  expect(ends).toEqual([2_500]);
});
