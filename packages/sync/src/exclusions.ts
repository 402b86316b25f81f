/** The rules of `--exclude` and `--exclude-from`, with the meaning that they have in rsync. */
import { UsageError } from "@cfs/core";
import { parsePattern } from "./patterns.ts";
import type { Matcher } from "./patterns.ts";

/** `path` begins below the top. */
export type Exclusions = (path: string, isDirectory: boolean) => boolean;

const rulesMax = 10_000;

/** The rules of a file. rsync takes a blank at the end of a line for a part of the pattern. */
export function rulesOfList(text: string): string[] {
  const rules = text.split(/[\r\n]/).filter((line) => !/^(?:$|[#;])/.test(line));
  const unclear = rules.find((rule) => /\S[ \t]+$/.test(rule));
  if (unclear === undefined) return rules;
  throw new UsageError(`the pattern "${unclear}" ends with a blank`, "remove it from the list; for a name that has one, write [ ]");
}

/**
 * The first rule that matches decides. "+ " before a pattern keeps what it matches, "- " changes
 * nothing, and "!" drops the rules before it.
 */
export function parseExclusions(texts: readonly string[]): Exclusions {
  if (texts.length > rulesMax) throw new UsageError(`there are ${texts.length} patterns, and a sync takes ${rulesMax} at most`);
  const rules: { readonly matches: Matcher; readonly excludes: boolean }[] = texts
    .slice(texts.lastIndexOf("!") + 1)
    .map((text) => ({ matches: parsePattern(text.replace(/^[-+] /, "")), excludes: !text.startsWith("+ ") }));
  if (rules.length === 0) return () => false;
  return (path, isDirectory) => rules.find(({ matches }) => matches(path, isDirectory))?.excludes ?? false;
}
