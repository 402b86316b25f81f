/** What a person types into a form, and the command line that says the same. */
import { shellWord } from "@cfs/core/shown-text";
import { UsageError } from "@cfs/core/typed-changes";

/** Either a value, or the reason why there is none. */
export interface Reading<Value> {
  readonly value?: Value;
  readonly problem: string;
}

const pathCharsMax = 4096;

export function reading<Value>(read: () => Value): Reading<Value> {
  try {
    return { value: read(), problem: "" };
  } catch (reason) {
    if (reason instanceof UsageError) return { problem: reason.message };
    throw reason;
  }
}

/** As a command resolves it. A browser has no working directory, and no home. */
export function absolutePath(text: string): string {
  if (!text.startsWith("/")) throw new UsageError("a path begins with /");
  if (text.length > pathCharsMax) throw new UsageError(`a path has at most ${pathCharsMax} bytes`);
  const names: string[] = [];
  for (const name of text.toWellFormed().split("/")) {
    if (name === "..") names.pop();
    else if (name !== "" && name !== ".") names.push(name);
  }
  return `/${names.join("/")}`;
}

/** Replies spell a byte as \xNN, and so do the fields. This is for calls that take it literally. */
export function literalPath(text: string): string {
  const encoded = encodeURIComponent(absolutePath(text)).replaceAll(/%5Cx([\da-f]{2})/g, "%$1");
  try {
    return decodeURIComponent(encoded);
  } catch {
    throw new UsageError("this path is no UTF-8; rename the directory, or choose the one above it");
  }
}

export function commandLine(verbs: string, ...words: readonly (string | number)[]): string {
  return ["cfs", verbs, ...words.map((word) => shellWord(String(word)))].join(" ");
}

/** A flag whose field is empty is left out. */
export function flagWords(flags: Readonly<Record<string, string>>): string[] {
  return Object.entries(flags).flatMap(([name, text]) => (text.trim() === "" ? [] : [`--${name}`, text.trim()]));
}
