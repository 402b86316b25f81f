/** The period of a lock. */
import { expect, test } from "vitest";
import { parsePeriod } from "./admin-retention.ts";

test("a period of years reaches at least the same day of the calendar, whenever it begins", () => {
  for (const years of [1, 4, 7, 10, 100]) {
    const spans = [2027, 2028, 2029, 2030].map((year) => Date.UTC(year + years, 1, 1) - Date.UTC(year, 1, 1));
    expect(parsePeriod(`${years}y`) - Math.max(...spans)).toBeOneOf([0, 86_400_000]);
  }
  expect(parsePeriod("90d")).toBe(90 * 86_400_000);
  expect(() => parsePeriod("0y")).toThrow("less than one second");
  expect(() => parsePeriod("7")).toThrow("not a duration");
});
