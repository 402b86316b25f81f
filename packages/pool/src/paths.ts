/**
 * Names on drives need not be UTF-8. So a pool keeps paths as strings with one byte per character.
 */
import { isUtf8 } from "node:buffer";
import { realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";

export function bytePath(text: string): string {
  return Buffer.from(text).toString("latin1");
}

/**
 * A byte string as people read it. A byte that is not UTF-8 appears as `\xe9`, as bash takes it.
 */
export function shownPath(path: string): string {
  return path.replaceAll(/[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g, (letter) => {
    const bytes = Buffer.from(letter, "latin1");
    return isUtf8(bytes) ? bytes.toString() : bytes.toString("hex").replaceAll(/../g, "\\x$&");
  });
}

/** For Node's own calls. */
export function pathBelow(root: string, path: string): Buffer {
  return Buffer.from(`${root}/${path}`, "latin1");
}

export function childPath(directory: string, name: string): string {
  return directory === "" ? name : `${directory}/${name}`;
}

/** Resolves the symbolic links of an absolute path, as far as it can be reached. */
export function realPath(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return join(realPath(dirname(path)), basename(path));
  }
}
