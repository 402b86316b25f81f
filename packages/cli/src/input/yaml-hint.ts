/** Some ordinary values are syntax in YAML. The library's message does not name the cure. */

/** Words to append to the message about an error at `offset`. */
export function yamlHint(text: string, offset: number): string {
  const line = text.slice(text.lastIndexOf("\n", offset - 1) + 1).split("\n", 1)[0] ?? "";
  const [value] = /\[[\da-f.]{0,4}:[\da-f:.]{0,45}\]:\d+|\*(?![\w"'])/i.exec(line) ?? [];
  return value === undefined ? "" : `; put ${value} in quotes: "${value}"`;
}
