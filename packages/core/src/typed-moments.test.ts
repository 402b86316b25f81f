import fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { shownMoment } from "./format.ts";
import { nameByTime } from "./snapshot-names.ts";
import { parseMoment, parseMomentOrAge } from "./typed-moments.ts";
import { UsageError } from "./typed-values.ts";

const parseSince = (text: string, options = {}): number => parseMomentOrAge(text, 1e7, options);

test.each([
  "2026-03-01T14:30",
  "2026-03-01 14:30:00 UTC",
  "2026-03-01T15:30+01:00",
  "2026-03-01 15:30:00.000000000 +0100",
  "2026-03-01T09:00:00,000000000-05:30",
  "Sun Mar 1 15:30:00 2026 +0100",
  "Sun Mar  1 14:30:00 UTC 2026",
  "Sun Mar  1 02:30:00 PM UTC 2026",
  "Sun, 01 Mar 2026 14:30:00 GMT",
  "1 March 2026, 14:30",
  "1.3.2026 14:30",
  "20260301T143000Z",
  "@1772375400\r",
])("moment %j", (text) => {
  expect([parseMoment(text), parseSince(text)]).toEqual([Date.UTC(2026, 2, 1, 14, 30), Date.UTC(2026, 2, 1, 14, 30)]);
});

test.each(["2026-02-30", "2026-13-01", "2026-03-01T25:00", "2026-", "yesterday", "", "2026-03-01 14:30 CST", "2026-03-01T14:30+99"])(
  "%j is refused",
  (text) => expect(() => parseSince(text)).toThrow(/is not a/),
);

test("a day with two readings gets a spelling for each", () => {
  expect(() => parseSince("01/02/2026")).toThrow("2026-01-02 or 2026-02-01");
});

test("a duration counts back from now", () => {
  expect(["2h", "2 hours ago", "9999w", "now"].map((text) => parseSince(text))).toEqual([2_800_000, 2_800_000, 0, 1e7]);
});

test("where an earlier release read local time, a moment without a zone stays local", () => {
  vi.stubEnv("TZ", "Asia/Kolkata");
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(parseSince("2026-03-01 14:30")).toBe(parseSince("2026-03-01 14:30 UTC", { wasLocal: true }));
  expect(parseSince("2026-03-01 14:30", { wasLocal: true })).toBe(Date.parse("2026-03-01T09:00Z"));
});

test("each moment that cfs prints reads back", () => {
  fc.assert(
    fc.property(fc.integer({ min: 0, max: 2 ** 32 }), (seconds) => {
      const date = new Date(seconds * 1000);
      for (const text of [shownMoment(seconds * 1000), date.toISOString(), date.toUTCString(), nameByTime("", seconds * 1000, [])])
        expect(parseSince(text), text).toBe(seconds * 1000);
    }),
  );
});

test("any text is a moment or a UsageError", () => {
  const unit = fc.constantFrom(
    "2026-03-01",
    "0000-00-00",
    "T",
    " ",
    "14:30",
    ":61",
    "+01",
    "-",
    "Z",
    "Mar",
    "1",
    "2026",
    "@",
    ".",
    "pm",
    "h",
  );
  fc.assert(
    fc.property(fc.string({ unit, maxLength: 6 }), (text) => {
      try {
        expect(Number.isSafeInteger(parseSince(text, { wasLocal: true }))).toBe(true);
      } catch (reason) {
        expect(reason).toBeInstanceOf(UsageError);
      }
    }),
    { numRuns: 3000 },
  );
});
