/** The flags by which mounts and gateways get a cache on a local disk. */
import { resolve } from "node:path";
import type { CacheOptions } from "@cfs/client";
import { type Command, Option } from "commander";
import { flag, parsePath, parseSize, UsageError } from "./parse.ts";

export interface CacheFlags {
  readonly cacheDir?: string | undefined;
  readonly cacheSize?: number | undefined;
  /** Only mounts have it. */
  readonly cachePassthrough?: boolean | undefined;
}

const sizeBytesMin = 16 * 2 ** 20;
const sizeBytesMax = 100 * 2 ** 40;
/** It suits a smaller disk too, because the cache leaves a reserve there. */
const defaultSizeBytes = 100 * 2 ** 30;

export function parseCacheSize(text: string): number {
  const sizeBytes = parseSize(text);
  if (sizeBytes >= sizeBytesMin && sizeBytes <= sizeBytesMax) return sizeBytes;
  throw new UsageError(`a cache has 16M to 100T, not "${text}"; write the size with its unit, such as 500G`);
}

/** With `variable`, the environment can give them too, as VARIABLE_DIR and VARIABLE_SIZE. */
export function withCacheFlags(command: Command, variable?: string): Command {
  const directory = new Option("--cache-dir <directory>", "keep file data that was read in this directory of a local disk");
  const size = new Option("--cache-size <size>", "the most that it holds, 16M to 100T (default: 100G)");
  if (variable !== undefined) {
    directory.env(`${variable}_DIR`);
    size.env(`${variable}_SIZE`);
  }
  return command.addOption(directory.argParser(flag(parsePath))).addOption(size.argParser(flag(parseCacheSize)));
}

/**
 * For commands that mount. Reads by passthrough verify no checksum, so a user must ask for them.
 */
export function mountCacheOf(flags: CacheFlags): CacheOptions | undefined {
  return cacheOptionsOf({ ...flags, cachePassthrough: flags.cachePassthrough === true });
}

export function withPassthroughFlags(command: Command): Command {
  return command
    .option("--cache-passthrough", "let the kernel read large files from that cache; these reads verify no checksum")
    .option("--no-cache-passthrough", "verify each read from that cache, which is the default");
}

/** `spelling` is how the user names the directory at this place. */
export function cacheOptionsOf(flags: CacheFlags, spelling: string = "--cache-dir DIR"): CacheOptions | undefined {
  const { cacheDir, cacheSize, cachePassthrough } = flags;
  if (cacheDir === undefined) {
    if (cacheSize !== undefined) throw new UsageError("the cache has a size, but no directory", `add ${spelling}`);
    return undefined;
  }
  return {
    directory: resolve(cacheDir),
    sizeBytes: cacheSize ?? defaultSizeBytes,
    ...(cachePassthrough === false && { hasPassthrough: false }),
  };
}
