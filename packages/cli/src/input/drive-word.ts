/** How a command line names a drive. Servers know only ids and absolute directories. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { parseHexId } from "./parse.ts";

/** An id stays, and so does an empty word, which must not mean the working directory. */
export function parseDrive(text: string): string {
  const word = parseHexId(text);
  return /^(?:[\da-f]{4,}|[\da-f]{8}[\da-f-]*|\s*)$/.test(word) ? word : resolve(word);
}

export function parseDriveOrSerial(text: string): string {
  return text.includes("/") || existsSync(text) ? parseDrive(text) : parseHexId(text);
}
