/** The reader of keytabs finds the realm, and survives damage. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { realmOfKeytab } from "./keytab-format.ts";

function entry(...texts: string[]): number[] {
  const body = [0, texts.length - 1, ...texts.flatMap((text) => [0, text.length, ...Buffer.from(text)])];
  return [0, 0, 0, body.length, ...body];
}

const hole = [255, 255, 255, 253, 0, 0, 0];
const keytab = Uint8Array.from([5, 2, ...entry("ONE", "nfs", "host"), ...hole, ...entry("TWO", "cifs", "host")]);

test("it passes other services and holes, and takes no part of an entry", () => {
  expect(realmOfKeytab(keytab)).toBe("TWO");
  for (const length of keytab.keys()) expect(realmOfKeytab(keytab.subarray(0, length))).toBeNull();
});

test("no damage makes it throw", () => {
  const place = fc.nat(keytab.length - 1);
  fc.assert(
    fc.property(fc.array(fc.tuple(place, fc.nat(255))), place, (changes, cut) => {
      const bytes = changes.reduce((damaged, [at, byte]) => damaged.with(at, byte), keytab);
      expect(() => [bytes, bytes.subarray(0, cut)].map(realmOfKeytab)).not.toThrow();
    }),
    { numRuns: 500 },
  );
});
