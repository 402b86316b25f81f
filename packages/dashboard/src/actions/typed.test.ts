import { resolve } from "node:path";
import fc from "fast-check";
import { expect, test } from "vitest";
import { lossesOf } from "./setting-changes.ts";
import { absolutePath, literalPath, reading } from "./typed.ts";

const texts = fc.string({ unit: fc.constantFrom("/", ".", "..", "a", " ", "%41", "é", "\\", "\\xff", "\\x0a") });

test("a path means what it means to a command, and no text is a defect", () => {
  fc.assert(
    fc.property(texts, (text) => {
      expect(absolutePath(`/${text}`)).toBe(resolve(`/${text}`));
      expect(() => reading(() => literalPath(`/${text}\ud800`))).not.toThrow();
    }),
    { seed: 1 },
  );
  expect(literalPath(String.raw`/%41\x0a\x5cx41\xe2\x80\xae`)).toBe("/%41\n\\x41\u202e");
  expect(() => literalPath(String.raw`/\xff`)).toThrow("no UTF-8");
});

test.each([
  ["trash", "7d", "12h", 1],
  ["trash", "7d", "30d", 0],
  ["cache.ttl", "", "1h", 1],
  ["retention", "", "7y", 1],
  ["quota.bytes", "2G", "1G", 0],
  ["snapshots.keep", "5", "", 0],
])("%s from '%s' to '%s' has %i losses", (name, before, after, count) => {
  expect(lossesOf([{ path: "/a", changes: [{ name, before, after }] }])).toHaveLength(count);
});
