/**
 * A name is bytes, and the index holds text.
 *
 * Invariant: two names never get the same text. A byte that is no part of UTF-8 becomes \xNN. A
 * backslash that would look like such an escape becomes \x5c. All else stays as it is.
 */
import { isUtf8 } from "node:buffer";
import type { Name } from "@cfs/core";

const plain = /^[^\\\x80-\xff]*$/;
/** What looks like an escape, and what looks like one character. */
const special = /\\(?=x(?:5c|[89a-f][\da-f]))|[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;

export function nameText(name: Name): string {
  if (plain.test(name)) return name;
  return name.replaceAll(special, (found) => {
    const bytes = Buffer.from(found, "latin1");
    return found !== "\\" && isUtf8(bytes) ? bytes.toString() : bytes.toString("hex").replaceAll(/../g, "\\x$&");
  });
}
