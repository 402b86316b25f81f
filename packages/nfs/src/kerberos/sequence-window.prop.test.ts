import fc from "fast-check";
import { expect, test } from "vitest";
import { SequenceWindow, windowSize } from "./sequence-window.ts";

test("a number passes exactly if it is new and inside the window", () => {
  const number = fc.tuple(fc.nat(3), fc.nat(2)).map(([turns, rest]) => turns * windowSize + rest);
  fc.assert(
    fc.property(fc.constantFrom(0, 2 ** 31 - 4 * windowSize), fc.array(number, { maxLength: 40 }), (base, numbers) => {
      const window = new SequenceWindow();
      const expected = numbers.map((one, at) => numbers.slice(0, at).every((earlier) => earlier !== one && earlier - one < windowSize));
      expect(numbers.map((one) => window.admit(base + one))).toEqual(expected);
    }),
    { numRuns: 500 },
  );
});
