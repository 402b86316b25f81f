import { UsageError } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { parseYaml } from "./config-file.ts";

const read = (text: string): unknown => parseYaml(text, "f", "").value;
const lines = (count: number, lineOf: (at: number) => string): string => Array.from({ length: count }, (_, at) => lineOf(at)).join("\n");

test.each([
  ["levels deep", `a: ${"[".repeat(500_000)}`],
  ["levels deep", "- ".repeat(500_000)],
  ["signs at most", `[${",".repeat(1_000_000)}]`],
  ["aliases stand for", `a0: &a0 {}\n${lines(40, (at) => `a${at + 1}: &a${at + 1} {<<: [*a${at}, *a${at}]}`)}`],
  ["aliases stand for", `a: &a ${"x".repeat(100_000)}\nb: [${"*a,".repeat(200)}]`],
  ["no complete anchor", "a: &a [*a]"],
  ["f:3: Map keys must be unique", "a: 1\nb: 2\n'a': 3"],
  ["plain text", "a: {{ name }}"],
  ["multiple documents", "a: 1\n---\nb: 2"],
])("a file is refused with: %s", (message, text) => expect(() => read(text)).toThrow(message));

test("any text is refused with a reason, or means what it means to the library", () => {
  const piece = fc.constantFrom(
    "a: ",
    "\nb: ",
    "\nc: ",
    "\n  d: ",
    "&x ",
    "*x ",
    "{<<: *x}",
    "&x {e: 1}",
    "[",
    "]",
    ", ",
    "- ",
    "? ",
    "1",
    "#",
    "'",
  );
  fc.assert(
    fc.property(fc.array(piece), (pieces) => {
      let value: unknown;
      try {
        value = read(pieces.join(""));
      } catch (reason) {
        if (reason instanceof UsageError) return;
        throw reason;
      }
      expect(value).toEqual(parse(pieces.join(""), { merge: true, logLevel: "error" }));
    }),
    { seed: 1, numRuns: 400, examples: [[["a: ", "&x {e: 1}", "\nb: ", "{<<: *x}"]]] },
  );
});
