/** A context survives in front of any head, and nonsense is refused in one way. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { traceOf, withoutTrace, withTrace } from "./trace-format.ts";

const context = fc.uint8Array({ minLength: 24, maxLength: 24 });
const head = fc.uint8Array({ minLength: 1, maxLength: 40 }).filter((bytes) => bytes[0] !== 0);

test("a head comes back with its context, and one without is left alone", () => {
  fc.assert(
    fc.property(head, context, (plain, ids) => {
      const traced = withTrace(plain, ids);
      expect([[...(traceOf(traced) ?? [])], [...withoutTrace(traced)]]).toEqual([[...ids], [...plain]]);
      expect(traceOf(plain)).toBeNull();
      expect(withoutTrace(withTrace(plain, null))).toBe(plain);
    }),
  );
});

test("a prefix that is cut short, or has no request behind it, is corrupt", () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 24 }), (rest) => {
      expect(() => withoutTrace(Uint8Array.of(0, ...rest))).toThrow(/^CORRUPT/);
    }),
  );
});
