import fc from "fast-check";
import { expect, test } from "vitest";
import { parseMembership } from "./membership.ts";

const ids = { kind: "rid", first: 1_000_000, last: 2_000_000 };
const good = { version: 1, realm: "CORP.TEST", workgroup: "CORP", guid: "1", computer: "FILES", ids, passwordAtMs: 1 };

test("a membership is read back, unless it is of a later version or has the id of root", () => {
  expect(parseMembership(JSON.stringify(good))).toEqual(good);
  expect(parseMembership(JSON.stringify({ ...good, version: 2 }))).toBeNull();
  expect(parseMembership(JSON.stringify({ ...good, ids: { ...ids, first: 0 } }))).toBeNull();
});

test("no damage causes an exception, or changes the type of a field", () => {
  const keys = fc.constantFrom(...(Object.keys(good) as (keyof typeof good)[]));
  fc.assert(fc.property(fc.oneof(fc.string(), fc.json()), (text) => parseMembership(text) === null));
  fc.assert(
    fc.property(keys, fc.jsonValue(), (key, value) => {
      const read = parseMembership(JSON.stringify({ ...good, [key]: value }));
      expect(typeof (read ?? good)[key]).toBe(typeof good[key]);
    }),
  );
});
