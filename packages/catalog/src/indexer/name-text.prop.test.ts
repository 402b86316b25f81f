/** Any bytes become valid text, from which the bytes can be had again. */
import type { Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { nameText } from "./name-text.ts";

const bytesOf = (text: string): Name => Buffer.from(text).toString("latin1") as Name;
const pieces = fc.oneof(
  fc.constantFrom("\\", "x", "\\x", "5c", "ff", "\xff", "\xed\xa0\x80", "\xc0\x80", "\xf4\x90\x80\x80", bytesOf("é€😀")),
  fc.integer({ min: 1, max: 255 }).map((code) => String.fromCharCode(code)),
);

test("two names never get the same text", () => {
  const property = fc.property(fc.array(pieces), (all) => {
    const text = nameText(all.join("") as Name);
    const back = bytesOf(text).replaceAll(/\\x(5c|[89a-f][\da-f])/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
    expect([text.isWellFormed(), back]).toEqual([true, all.join("")]);
  });
  fc.assert(property, { numRuns: 3_000 });
});

test.each(["é€😀", "line\nbreak", "mnt-a\\x2db.mount", "\ufeffmark"])("%j stays as it is", (text) => {
  expect(nameText(bytesOf(text))).toBe(text);
});
