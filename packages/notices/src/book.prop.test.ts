/** Copies of the book agree, and no input makes a defect of its readers. */
import { CfsError } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeBook, encodeBook } from "./book-format.ts";
import { emptyBook, liveTargets, mergeBooks, withRows } from "./book.ts";
import type { Target, Trouble } from "./book.ts";
import { checkedTarget } from "./new-target.ts";
import { hookTarget } from "./testing/inbox.ts";

const outcome = { stamp: 1, sentMs: 0, error: "" };
const target: Target = { ...checkedTarget(hookTarget("a")), key: "a", id: 1, stamp: 1, outcome };
const texts = { code: "", subject: "", text: "", advice: "", command: "", manual: "", page: "" };
const trouble: Trouble = {
  ...texts,
  key: "a",
  stamp: 1,
  level: "warning",
  consequences: [],
  beganMs: 0,
  end: null,
  returnCount: 0,
  sentTo: [],
};

const stamped = { key: fc.constantFrom("a", "b"), stamp: fc.constantFrom(1, 2) };
const targets = fc.record({
  ...stamped,
  route: fc.constantFrom(target.route, "sealed", null),
  outcome: fc.constantFrom(outcome, { ...outcome, error: "no" }),
});
const troubles = fc.record({ ...stamped, end: fc.constantFrom(null, { timeMs: 1, text: "" }), sentTo: fc.subarray([1, 2]) });
const books = fc
  .record({
    targets: fc.array(targets.map((one) => ({ ...target, ...one }))),
    troubles: fc.array(troubles.map((one) => ({ ...trouble, ...one }))),
  })
  .map((rows) => withRows(emptyBook, rows));

function refusalOf(read: () => unknown): string {
  try {
    read();
    return "";
  } catch (reason) {
    if (reason instanceof CfsError) return reason.message;
    throw reason;
  }
}

test("the order of merges does not matter", () => {
  fc.assert(
    fc.property(books, books, books, (a, b, c) => {
      expect(mergeBooks(mergeBooks(a, b), c)).toEqual(mergeBooks(mergeBooks(c, a), mergeBooks(b, a)));
    }),
  );
});

test("an old copy brings back no target whose removal is forgotten", () => {
  const old = withRows(emptyBook, { targets: [target] });
  const removed = Array.from({ length: 250 }, (_, at) => ({ ...target, key: `a${at || ""}`, stamp: 2 + at, route: null }));
  const book = withRows(old, { targets: removed });
  expect([book.targets.rows.length, liveTargets(mergeBooks(old, book)), liveTargets(mergeBooks(book, old))]).toEqual([200, [], []]);
});

test("a damaged book is refused or usable", () => {
  const tokens = encodeBook(withRows(emptyBook, { targets: [target], troubles: [trouble] })).split(/([:,{}])/);
  for (const at of tokens.keys())
    for (const wrong of ["", "null", "-1", '"x"', "[[]]"]) {
      const text = tokens.with(at, wrong).join("");
      expect(refusalOf(() => mergeBooks(decodeBook(text), decodeBook(text)))).not.toContain("hidden");
    }
  expect(refusalOf(() => decodeBook('{"format":2}'))).toContain("format 2");
});

test("any target is refused or shown without its secret", () => {
  const junk = fc.string({ unit: fc.constantFrom("%", "@", ":", "/", "\n", " ", "<", ">", "a", "ü", "\ud800"), maxLength: 3 });
  const starts = fc.constantFrom("smtps://u:hidden@h", "https://h/hidden", "http://hidden@h", "https://hidden%@h", "hidden");
  fc.assert(
    fc.property(fc.constantFrom("mail", "", "ntfy", "x"), starts, junk, junk, (kind, start, end, to) => {
      let shown = "";
      const request = { ...hookTarget("a", kind, { url: start + end }), to: kind === "mail" ? [`a${to}@b`] : [] };
      expect(refusalOf(() => ({ shown } = checkedTarget(request))) + shown).not.toMatch(/hidden|\n/);
    }),
    { numRuns: 500 },
  );
});
