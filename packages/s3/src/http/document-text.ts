/**
 * The text of an XML or JSON body. Editors and shells on Windows begin a file with a byte order
 * mark, and some write UTF-16. The result has no mark, so it can be stored and sent as UTF-8.
 */

function encodingOf(bytes: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return "utf-16le";
  return bytes[0] === 0xfe && bytes[1] === 0xff ? "utf-16be" : "utf-8";
}

/** Null if the bytes are neither UTF-8 nor UTF-16 with a mark. */
export function documentText(bytes: Uint8Array): string | null {
  const encoding = encodingOf(bytes);
  let text: string;
  try {
    // The decoder drops the mark.
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return null;
  }
  // The declaration would name an encoding that the stored text does not have.
  return encoding === "utf-8" ? text : text.replace(/^<\?xml\s[^>]*\?>/, "");
}
