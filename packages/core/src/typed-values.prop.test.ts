import fc from "fast-check";
import { expect, test } from "vitest";
import { formatBytes, formatCount, formatDuration, formatThroughput } from "./format.ts";
import { parseDuration, parsePeriod } from "./typed-durations.ts";
import { parseCount, parseRate, parseSize } from "./typed-numbers.ts";
import { UsageError } from "./typed-values.ts";

const blank = fc.constantFrom("", " ", "\t", "\r");

test("case, blanks and the spelling of a binary unit do not change a size", () => {
  fc.assert(
    fc.property(fc.nat(4000), fc.nat(3), fc.constantFrom("", "i", "iB"), blank, (count, unit, suffix, gap) => {
      const text = `${gap}${count}${gap}${"KMGT"[unit]}${suffix}`;
      const bytes = count * 1024 ** (unit + 1);
      expect([parseSize(text + gap), parseSize(text.toLowerCase()), parseRate(`${text}/s`)]).toEqual([bytes, bytes, bytes]);
    }),
  );
});

test("a duration is the sum of its parts", () => {
  fc.assert(
    fc.property(fc.nat(99), fc.nat(99), fc.nat(99), blank, (days, hours, minutes, gap) => {
      expect(parseDuration(`${days}${gap}days${gap}${hours}H${gap}${minutes}m${gap}`)).toBe(((days * 24 + hours) * 60 + minutes) * 60_000);
    }),
  );
});

test("any text is a whole number or a UsageError", () => {
  const texts = fc.string({
    unit: fc.constantFrom("1", "999999999", ".", ",", "-", " ", "k", "M", "h", "s", "B", "/", "e", "000", "b", "mo"),
  });
  fc.assert(
    fc.property(texts, fc.constantFrom(parseSize, parseRate, parseCount, parseDuration, parsePeriod), (text, parse) => {
      let isSound: boolean;
      try {
        isSound = Number.isSafeInteger(parse(text)) && !/-/.test(text);
      } catch (reason) {
        isSound = reason instanceof UsageError;
      }
      expect(isSound).toBe(true);
    }),
  );
});

test("the numbers that cfs prints read back, within the digits that they show", () => {
  fc.assert(
    fc.property(fc.integer({ min: 1e6, max: 2 ** 31 }), (number) => {
      expect(parseCount(formatCount(number))).toBe(number);
      expect(parseRate(formatThroughput(number * 10)) / (number * 10)).toBeCloseTo(1, 1);
      expect(parseRate(`${formatBytes(number)}/s`) / number).toBeCloseTo(1, 1);
      expect(parseDuration(formatDuration(number / 10)) / (number * 100)).toBeCloseTo(1, 1);
    }),
  );
});

test("eighths of a unit are a fraction, as in release 0.2.0", () => {
  expect(parseSize("1.125G")).toBe(1152 << 20);
  expect(() => parseSize("1.024G")).toThrow("two readings");
});
