/** The table of names against a Map. */
import { hash } from "node:crypto";
import type { InodeNumber } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { NameTable } from "./name-table.ts";

const nameOf = (text: string) => hash("md5", text, "buffer").toString("latin1");
const fileOf = (ino: number, cut = 0, version = 0) => ({ ino: ino as InodeNumber, cut, version: cut > 0 ? 0 : version });

test("gives a name only for the cut, inode, version and block that it was set for", () => {
  const place = fc.tuple(fc.constantFrom(1, 2, 2 ** 32 + 1, 2 ** 52), fc.nat(2), fc.nat(2), fc.nat(3));
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.boolean(), place), { minLength: 200, maxLength: 400 }), (steps) => {
      const table = new NameTable(1 << 20);
      const versions = new Map<string, number>();
      for (const [isSet, [ino, cut, version, block]] of steps) {
        const file = fileOf(ino, cut, version);
        const key = `${ino}/${cut}/${block}`;
        const name = nameOf(`${key}/${file.version}`);
        if (isSet) table.set(file, block, name);
        if (isSet) versions.set(key, file.version);
        expect(table.get(file, block)).toBe(versions.get(key) === file.version ? name : null);
      }
    }),
    { numRuns: 30 },
  );
});

test.for([
  { bytesMax: 1 << 21, keptMin: 19_900 },
  { bytesMax: 400_000, keptMin: 9_500 },
])("keeps $keptMin of 20,000 names in $bytesMax bytes, and no wrong one", ({ bytesMax, keptMin }) => {
  const table = new NameTable(bytesMax);
  const files = Array.from({ length: 20_000 }, (_, index) => fileOf((index + 1) * 65_536 + 7, 3));
  for (const file of files) table.set(file, 0, nameOf(String(file.ino)));
  const kept = files.filter((file) => table.get(file, 0) !== null);
  expect(kept.filter((file) => table.get(file, 0) !== nameOf(String(file.ino)))).toEqual([]);
  expect(kept.length).toBeGreaterThan(keptMin);
  expect(table.sizeBytes).toBeLessThanOrEqual(bytesMax);
});
