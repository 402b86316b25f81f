/** The directory of `cfs mount --subdir`, and of a source SERVERS:/DIRECTORY. */
import { resolve } from "node:path";
import { shownText } from "@cfs/core";
import { parsePath, UsageError } from "../input/parse.ts";

/** It becomes part of the source of the mount, for which the kernel has one page. */
const subdirBytesMax = 1_024;

export function parseSubdir(text: string): string {
  if (!parsePath(text).startsWith("/"))
    throw new UsageError(`${shownText(text)} is no path from the root of the file system; such a path begins with /`);
  if (Buffer.byteLength(text) > subdirBytesMax) throw new UsageError(`the path of the directory has more than ${subdirBytesMax} bytes`);
  return resolve(text);
}
