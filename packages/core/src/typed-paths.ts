/**
 * The paths that people type, and the text of their configuration files.
 *
 * Invariant: a path never leads away from data that an earlier release stored under the same text.
 */
import { closeSync, existsSync, openSync, readdirSync, readSync, realpathSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { resolve } from "node:path";
import { shellWord } from "./shown-text.ts";
import { UsageError } from "./typed-values.ts";

const pathBytesMax = 4095;
const fileBytesMax = 1 << 20;

function holdsData(path: string): boolean {
  try {
    return !statSync(path).isDirectory() || readdirSync(path).length > 0;
  } catch {
    // A directory that this user cannot list may hold data.
    return existsSync(path);
  }
}

/** Refuses `text` if it means `path` now, and there is data where cfs 0.1.0 looked for it. */
export function mustNotAbandon(text: string, path: string, oldPath: string): void {
  if (path === oldPath || !holdsData(oldPath) || (existsSync(path) && realpathSync(path) === realpathSync(oldPath))) return;
  throw new UsageError(
    `"${text}" means ${path}, but cfs 0.1.0 read it as ${oldPath}, which holds data; write the absolute path that you mean`,
    `to go on as before, write ${shellWord(oldPath)}`,
  );
}

/** Expands a leading "~". Other paths stay as typed; relative ones begin at `base`. */
export function typedPath(text: string, base: string): string {
  if (text === "") throw new UsageError("the path is empty");
  if (text.includes("\0")) throw new UsageError("a path cannot contain a NUL byte");
  if (Buffer.byteLength(text) > pathBytesMax) throw new UsageError(`a path has at most ${pathBytesMax} bytes`);
  // It would name the directory "cfs:".
  if (text.startsWith("cfs://"))
    throw new UsageError(`only Python takes a URL such as "${text}"; write the path, and give the host to --server`);
  if (!/^~(?:\/|$)/.test(text)) {
    if (/^~[a-z_][\w-]*\//.test(text) && !existsSync(resolve(base, text.slice(0, text.indexOf("/")))))
      throw new UsageError(`cfs does not expand ~USER in "${text}"; write the absolute path`);
    return text;
  }
  const path = resolve(homedir(), `.${text.slice(1)}`);
  mustNotAbandon(text, path, resolve(base, text));
  return path;
}

/** The limit also holds for pipes and devices. `what` is like "a key file". */
export function readSmallFile(path: string, what: string): Buffer {
  const bytes = Buffer.alloc(fileBytesMax + 1);
  const descriptor = openSync(path, "r");
  let length = 0;
  try {
    for (let count = 1; count > 0 && length < bytes.length; length += count)
      count = readSync(descriptor, bytes, length, bytes.length - length, null);
  } finally {
    closeSync(descriptor);
  }
  if (length > fileBytesMax) throw new UsageError(`${path} is larger than 1 MiB, the limit of ${what}`, "check the name");
  return bytes.subarray(0, length);
}

export function readConfigText(path: string, what = "a configuration file"): string {
  return decodeText(readSmallFile(path, what), path);
}

/** Reads UTF-8, or UTF-16 with a byte order mark, as editors and shells of Windows write it. */
export function decodeText(bytes: Buffer, source: string): string {
  const encoding = { fffe: "utf-16le", feff: "utf-16be" }[bytes.toString("hex", 0, 2)] ?? "utf-8";
  const text = new TextDecoder(encoding).decode(bytes);
  if (text.includes("\0")) throw new UsageError(`${source} contains NUL bytes, so it is no text or it is UTF-16`, "save it as UTF-8");
  return text.includes("\n") ? text : text.replaceAll("\r", "\n");
}
