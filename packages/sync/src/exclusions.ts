/** The patterns of `--exclude`, with the meaning that they have in rsync. */
import { UsageError } from "@cfs/core";
import { textOf } from "./folder.ts";

/** `path` begins below the top. */
export type Exclusions = (path: string, isDirectory: boolean) => boolean;

const patternsMax = 1000;
const patternLengthMax = 1024;
/** The time of a match can grow with the length of a name to this power. */
const starsMax = 4;

function literal(text: string): string {
  return text.replaceAll(/./gsu, (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`);
}

function sourceOf(token: string): string {
  if (token.startsWith("**")) return token.endsWith("/") ? "(?:.*/)?" : ".*";
  if (token === "*") return "[^/]*";
  if (token === "?") return "[^/]";
  const [, not, members] = /^\[([!^]?)(.+)\]$/su.exec(token) ?? [];
  if (members === undefined) return literal(token.replace(/^\\(?=.)/su, ""));
  return `(?!/)[${not === "" ? "" : "^"}${members.split("-").map(literal).join("-")}]`;
}

function ruleOf(pattern: string): RegExp {
  if (pattern.length > patternLengthMax) throw new UsageError(`a pattern has at most ${patternLengthMax} characters`);
  const isAnchored = /^\.?\//.test(pattern);
  const tokens = pattern
    .replace(/^\.?\/+/, "")
    .replace(/\/+$/, "")
    .match(/(?<=^|\/)\*\*+\/|\*+|\[[^\]]+\]|\\?./gsu);
  if (tokens === null) throw new UsageError(`the pattern "${pattern}" names nothing`, "write a name, such as '*.tmp' or /cache");
  if (tokens.filter((token) => token.startsWith("*")).length > starsMax) throw new UsageError(`a pattern has at most ${starsMax} stars`);
  if (pattern.includes("[[:")) throw new UsageError(`the pattern "${pattern}" has a named class`, "write a range, such as [0-9]");
  try {
    return new RegExp(`${isAnchored ? "^" : "(?:^|/)"}${tokens.map(sourceOf).join("")}$`, "su");
  } catch {
    throw new UsageError(`the pattern "${pattern}" has a range that runs backwards`, "write it as [a-z]");
  }
}

export function parseExclusions(patterns: readonly string[]): Exclusions {
  if (patterns.length > patternsMax) throw new UsageError(`--exclude may be given at most ${patternsMax} times`);
  const rules = patterns.map((pattern) => ({ rule: ruleOf(pattern), needsDirectory: pattern.endsWith("/") }));
  return (path, isDirectory) => rules.some(({ rule, needsDirectory }) => (isDirectory || !needsDirectory) && rule.test(textOf(path)));
}
