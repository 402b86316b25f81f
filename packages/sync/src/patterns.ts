/**
 * One pattern of `--exclude`, as the section PATTERN MATCHING RULES of rsync(1) defines it.
 *
 * Invariant: it matches the same names as in rsync, or it is refused. Like rsync it compares bytes,
 * so `?` is one byte.
 */
import { UsageError } from "@cfs/core";
import { byteStringOf } from "./folder.ts";

/** `path` is a byte string, and begins below the top. */
export type Matcher = (path: string, isDirectory: boolean) => boolean;

type Refuse = (problem: string, next: string) => never;

const patternLengthMax = 1024;
/** The time of a match can grow with the length of a name to this power. */
const starsMax = 4;

const namedClasses: ReadonlyMap<string, string> = new Map([
  ["alnum", "0-9A-Za-z"],
  ["alpha", "A-Za-z"],
  ["blank", " \\t"],
  ["cntrl", "\\x00-\\x1f\\x7f"],
  ["digit", "0-9"],
  ["graph", "!-~"],
  ["lower", "a-z"],
  ["print", " -~"],
  ["punct", "!-/:-@\\[-`{-~"],
  ["space", " \\t-\\r"],
  ["upper", "A-Z"],
  ["xdigit", "0-9A-Fa-f"],
]);

function literal(bytes: string): string {
  return bytes.replaceAll(/./gs, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
}

/** `text` begins with "[". Returns the class as a part of a RegExp, and its length in `text`. */
function classOf(text: string, refuse: Refuse): readonly [source: string, length: number] {
  const isNegated = /^\[[!^]/.test(text);
  const member = /\[:([^\]]*):\]|(\\.|[^\\])(?:-(\\.|[^\\\]]))?/sy;
  member.lastIndex = isNegated ? 2 : 1;
  let members = "";
  // A "]" in the first place is a member.
  do {
    const [, name, first = "", last = first] = member.exec(text) ?? refuse("has a [ without its ]", "for the character itself, write \\[");
    if (`${first}${last}`.includes("/")) refuse("has a slash between [ and ]", "leave it out; a class never matches a slash");
    if (last.slice(-1) < first.slice(-1)) refuse("has a range that runs backwards", "write it as [a-z]");
    if (name === undefined) members += `${literal(first.slice(-1))}-${literal(last.slice(-1))}`;
    else members += namedClasses.get(name) ?? refuse("has an unknown class", "write one such as [[:digit:]], or a range");
  } while (text[member.lastIndex] !== "]");
  return [`(?!/)[${isNegated ? "^" : ""}${members}]`, member.lastIndex + 1];
}

function wildcardSource(pattern: string, refuse: Refuse): string {
  let source = "";
  let starCount = 0;
  for (let rest = pattern; rest !== "";) {
    const [token = ""] = /^(?:\*+|\\.|[^\\])/s.exec(rest) ?? refuse("ends with a backslash", "for the character itself, write two");
    if (token.startsWith("*") && ++starCount > starsMax) refuse(`has more than ${starsMax} stars`, "write several patterns");
    const plain = token === "?" ? "[^/]" : token === "*" ? "[^/]*" : token.startsWith("**") ? ".*" : literal(token.slice(-1));
    const [part, length] = token === "[" ? classOf(rest, refuse) : [plain, token.length];
    source += part;
    rest = rest.slice(length);
  }
  return source;
}

export function parsePattern(text: string): Matcher {
  if (text.length > patternLengthMax) throw new UsageError(`a pattern has at most ${patternLengthMax} characters`);
  const refuse: Refuse = (problem, next) => {
    throw new UsageError(`the pattern "${text}" ${problem}`, next);
  };
  const pattern = byteStringOf(text).replace(/\/$/, "");
  const body = pattern.replace(/^\//, "");
  if (body === "") refuse("names nothing", "write a name, such as '*.tmp' or /cache");
  if (text.includes("\uFFFD")) refuse("is not UTF-8", "write ? in the place of such a byte");
  // rsync takes these without a word, and then copies what was meant to stay out.
  if (body.split("/").some((name) => /^\.{0,2}$/.test(name)))
    refuse("matches nothing, because no path has ./, ../ or // in it", "for a name at the top of the source, write /NAME");
  // Without a wildcard, a backslash is an ordinary character.
  const source = /[*?[]/.test(body) ? wildcardSource(body, refuse) : literal(body);
  const seesTop = pattern.startsWith("**");
  const rule = new RegExp(`${seesTop || pattern !== body ? "^" : "(?:^|/)"}${source}$`, "s");
  // So "**/a" also matches a at the top, and "a/***" also matches a itself.
  const before = seesTop ? "/" : "";
  const behindDirectory = pattern.endsWith("***") ? "/" : "";
  return (path, isDirectory) =>
    isDirectory ? rule.test(before + path + behindDirectory) : !text.endsWith("/") && rule.test(before + path);
}
