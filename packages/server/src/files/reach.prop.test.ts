import { CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { entryIdOf, parseEntryId } from "./deleted-entries.ts";
import { parsePath, spelled } from "./reach.ts";

const textOf = (...pieces: string[]) => fc.string({ unit: fc.constantFrom(...pieces), minLength: 1 });

function unlessInvalid(check: () => void): void {
  try {
    check();
  } catch (reason) {
    if (!(reason instanceof CfsError) || reason.code !== "INVALID") throw reason;
  }
}

test("a listed name behind the path of its directory means the same bytes again", () => {
  const names = textOf("a", "\\", "x41", "x5c", "\n", "\xff", "\xc3\xa9", "\xe2\x80\xae", "\xef\xbb\xbf", " ");
  fc.assert(
    fc.property(names, names, (directory, name) => {
      expect(parsePath(`${spelled(`/${directory}`)}/${spelled(name)}`)).toBe(`/${directory}/${name}`);
    }),
  );
});

test("no text gives a path with a second spelling", () => {
  fc.assert(
    fc.property(textOf("/", ".", "a", "\\x2e", "\\x2f", "\\x00"), (text) => {
      unlessInvalid(() => expect(`${parsePath(`/${text}`)}/`).not.toMatch(/\/\.{0,2}\//));
    }),
  );
});

test("the id of an entry is refused, or read exactly", () => {
  const part = textOf("1", "z", "zzz");
  fc.assert(
    fc.property(fc.array(part, { minLength: 2, maxLength: 4 }), (parts) => {
      unlessInvalid(() => expect(entryIdOf(parseEntryId(parts.join("-"), "a" as Name))).toBe(parts.join("-")));
    }),
  );
});
