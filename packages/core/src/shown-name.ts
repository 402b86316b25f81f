/** The text of a name or a path, for people. */

/** Names are bytes; what is no UTF-8 is shown as `\xNN`. */
export function shownName(name: string): string {
  const bytes = Buffer.from(name, "latin1");
  const text = bytes.toString("utf8");
  // oxlint-disable-next-line no-control-regex -- they are what is escaped
  if (Buffer.compare(Buffer.from(text, "utf8"), bytes) === 0) return text.replace(/[\0-\x1f\x7f]/g, escaped);
  // oxlint-disable-next-line no-control-regex -- they are what is escaped
  return name.replace(/[\0-\x1f\x7f-\xff]/g, escaped);
}

function escaped(character: string): string {
  return `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
}
