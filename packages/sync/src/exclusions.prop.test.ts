/** rsync is the judge of what a pattern means. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { readConfigText, UsageError } from "@cfs/core";
import fc from "fast-check";
import { afterAll, expect, test } from "vitest";
import { parseExclusions, rulesOfList } from "./exclusions.ts";
import { byteStringOf } from "./folder.ts";

const base = mkdtempSync(join(tmpdir(), "cfs-patterns-"));
const top = join(base, "top");
afterAll(() => rmSync(base, { recursive: true }));
for (const directory of ["", "a", "a/a", "a/b/a", "b", "b/a/b", "ab"]) {
  mkdirSync(join(top, directory), { recursive: true });
  for (const name of ["x", "a.x", "ä", "1", "-", "]", "*", "\\", "a\\x", "- a", "!"]) writeFileSync(join(top, directory, name), "");
}
const paths = readdirSync(top, { recursive: true, encoding: "utf8" }).toSorted();
const directories = new Set(paths.filter((path) => statSync(join(top, path)).isDirectory()));

function ofRsync(flags: readonly string[]): string[] {
  const lines = execFileSync("rsync", ["-rn8", "--out-format=%n", ...flags, `${top}/`, join(base, "none")], { encoding: "utf8" });
  const copied = new Set(lines.split("\n").map((line) => line.replace(/\/$/, "")));
  return paths.filter((path) => copied.has(path));
}

function ofCfs(rules: readonly string[]): string[] {
  const isExcluded = parseExclusions(rules);
  const isCopied = (path: string): boolean =>
    path === "." || (isCopied(dirname(path)) && !isExcluded(byteStringOf(path), directories.has(path)));
  return paths.filter(isCopied);
}

function expectAgreement(rules: readonly string[]): void {
  expect(ofCfs(rules), JSON.stringify(rules)).toEqual(ofRsync(rules.map((rule) => `--exclude=${rule}`)));
}

test.each([
  ...["a", "/a/", "a/***", "/**/a", "**/a/**/b/*.x", "- a", "a/**/x", "?", "??", "[]-]", "[[:digit:]]", "a\\x", "\\*", "**/"].map((one) => [
    [one],
  ]),
  [["+ */", "+ *.x", "*"]],
  [["x", "!", "1"]],
])("%j means what it does in rsync", (rules) => {
  expect(ofCfs(rules)).toEqual(ofRsync(rules.map((rule) => `--exclude=${rule}`)));
});

test.each(["./a", "a//x", "[a", "*\\", "[z-a]", "[[:nope:]]", "/", "", "- ", "*a*a*a*a*"])("%j is refused", (pattern) => {
  expect(() => parseExclusions([pattern])).toThrow(UsageError);
});

test("random rules mean what they do in rsync, or are refused", () => {
  const parts = [
    "a",
    "b",
    "x",
    "/",
    "/",
    "*",
    "**",
    "***",
    "?",
    ".",
    "\\",
    "[a-b]",
    "[!a]",
    "[]a]",
    "[[:punct:]]",
    "[\\]-]",
    "[",
    "]",
    "ä",
    "!",
  ];
  const pattern = fc.string({ unit: fc.constantFrom(...parts), minLength: 1, maxLength: 5, size: "max" });
  const rule = fc.tuple(fc.constantFrom("", "", "- ", "+ "), pattern).map((two) => two.join(""));
  const isTaken = (text: string): boolean => {
    try {
      return Boolean(parseExclusions([text]));
    } catch (reason) {
      if (reason instanceof UsageError) return false;
      throw reason;
    }
  };
  // Most patterns match nothing, so each run of rsync judges several.
  fc.assert(fc.property(fc.array(rule.filter(isTaken), { minLength: 1, maxLength: 4 }), expectAgreement), {
    numRuns: 100,
  });
});

test("a list may have comments, CRLF and a byte order mark", () => {
  const text = "a.x\r\n# x\r\n; 1\r\n\r\n+ /b/x\r\nx\r\n";
  writeFileSync(join(base, "plain"), text);
  writeFileSync(join(base, "marked"), `\uFEFF${text}`, "utf16le");
  expect(ofCfs(rulesOfList(readConfigText(join(base, "marked"))))).toEqual(ofRsync([`--exclude-from=${join(base, "plain")}`]));
  expect(() => rulesOfList("*.tmp \n")).toThrow("ends with a blank");
});
