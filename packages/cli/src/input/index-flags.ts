/** The flags of a server about its index of all files. */
import { homedir } from "node:os";
import { isAbsolute, join, resolve } from "node:path";
import { withinMemory } from "@cfs/core";
import type { ServerOptions } from "@cfs/server";
import type { Command } from "commander";
import { flag, parsePath, parseSize, within } from "./parse.ts";

export interface ServerIndexFlags {
  readonly index?: boolean | undefined;
  readonly indexDir?: string | undefined;
  readonly indexMemory?: number | undefined;
}

export const parseIndexMemory: (text: string) => number = within(parseSize, "512M");

export function withServerIndexFlags(command: Command): Command {
  return command
    .option(
      "--index-dir <dir>",
      "where the index of all files is kept (default: ~/.cache/cfs/index; with a drive key, in memory)",
      flag(parsePath),
    )
    .option("--index-memory <size>", "the memory limit of the indexer (default: 1G, or half of less than 2G)", flag(parseIndexMemory))
    .option("--no-index", "never start the indexer; cfs du and cfs admin query then fail");
}

/** systemd names the cache of a unit, and a desktop that of a user. */
function cacheDirectory(): string {
  const { CACHE_DIRECTORY: ofUnit = "", XDG_CACHE_HOME: ofUser = "" } = process.env;
  if (isAbsolute(ofUnit)) return ofUnit.split(":")[0] ?? ofUnit;
  return join(isAbsolute(ofUser) ? ofUser : join(homedir(), ".cache"), "cfs");
}

/** The server needs the other half. */
function indexBytesDefault(): number {
  return Math.max(parseSize("512M"), withinMemory(2 ** 30, 1 / 2));
}

/** `inFile` resolves a path of the configuration file. */
export function indexOptions(flags: ServerIndexFlags, file: ServerIndexFlags, inFile: (text: string) => string): ServerOptions["index"] {
  if (flags.index === false || file.index === false) return undefined;
  const directory = flags.indexDir ?? (file.indexDir === undefined ? join(cacheDirectory(), "index") : inFile(file.indexDir));
  const isDefault = (flags.indexDir ?? file.indexDir) === undefined;
  return { directory: resolve(directory), isDefault, memoryBytes: flags.indexMemory ?? file.indexMemory ?? indexBytesDefault() };
}
