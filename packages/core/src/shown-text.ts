/**
 * Names of files and mount points in messages: any byte but NUL may be in them, and a line stays a
 * line, a terminal is not told to do things, and a command that is suggested works when it is
 * copied.
 */

const named: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/**
 * Controls give a terminal orders. Format characters turn the direction of writing or are
 * invisible, so one name could look like another.
 */
const unsafe = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

function hex(number: number, digitCount: number): string {
  return number.toString(16).padStart(digitCount, "0");
}

function escapeOf(letter: string): string {
  const code = letter.codePointAt(0) ?? 0;
  if (code > 0xff) return code > 0xffff ? `\\U${hex(code, 8)}` : `\\u${hex(code, 4)}`;
  return named[letter] ?? `\\x${hex(code, 2)}`;
}

/** Control and format characters as escapes: `\n`, `\x1b`, `\u202e`. */
export function shownText(text: string): string {
  return text.replaceAll(unsafe, escapeOf);
}

/** As `shownText`, for a text of several lines, such as a stack. */
export function shownLines(text: string): string {
  return text.split("\n").map(shownText).join("\n");
}

/** JSON has no bigint; ids and counters past 2^53 become strings. */
function jsonValue(_key: string, value: unknown): unknown {
  return typeof value === "bigint" ? String(value) : value;
}

/** JSON with the same characters as `\u` escapes, so a program reads the exact text. */
export function jsonText(value: unknown, indent = 0): string {
  const unitsOf = (letter: string): string => letter.replaceAll(/[^]/g, (unit) => `\\u${hex(unit.charCodeAt(0), 4)}`);
  // A raw line end can only be a part of the indentation.
  return JSON.stringify(value, jsonValue, indent).replaceAll(unsafe, (letter) => (letter === "\n" ? letter : unitsOf(letter)));
}

/** As one word of a shell: as it is where that is safe, else quoted. */
export function shellWord(text: string): string {
  if (/^[\w./:@%+,=-]+$/.test(text)) return text;
  if (shownText(text) === text) return `'${text.replaceAll("'", `'\\''`)}'`;
  // This is a form of bash. It gets bytes, because its \u depends on the locale.
  const bytesOf = (letter: string): string =>
    named[letter] ?? [...new TextEncoder().encode(letter)].map((byte) => `\\x${hex(byte, 2)}`).join("");
  return `$'${text.replaceAll("\\", "\\\\").replaceAll("'", "\\'").replaceAll(unsafe, bytesOf)}'`;
}

/** To follow "the mount". A server has no name for a mount that has been away since its start. */
export function mountName({ clientId, host, mountpoint }: Readonly<Record<"clientId" | "host" | "mountpoint", string>>): string {
  return host === "" ? `with the session ${clientId.slice(0, 8)}` : `${host}:${mountpoint}`;
}

/** What the session of the replicator gives as its mount point. */
export const replicatorMountpoint = "replication with other sites";
