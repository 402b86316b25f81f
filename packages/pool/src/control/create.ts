/** Writes the configuration of a new pool, and labels its drives. */
import { existsSync, mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { scrubPeriodText } from "@cfs/core";
import { driveLine, levelOfName, parityName, parseConfig } from "../config.ts";
import { realPath } from "../paths.ts";
import { refusal } from "../refusal.ts";
import { askRunning, defaultLogPath, type Listener, startWorker } from "./client.ts";
import type { Answer } from "./messages.ts";

/** People name the directory of a parity disk, or a file on it. */
export function drivePath(name: string, given: string): string {
  const path = realPath(resolve(given));
  const status = statSync(path, { throwIfNoEntry: false });
  if (levelOfName(name) === null || status?.isFile() === true || (status === undefined && path.endsWith("parity") && /\.[^/]*$/.test(path)))
    return path;
  // A mistyped directory must not become a parity file on the system disk.
  if (status?.isDirectory() !== true)
    throw refusal("NOT_FOUND", `${path} is not a directory`, "name the directory of a mounted disk, or a file NAME.parity on it");
  return `${path}/cfs.parity`;
}

export interface NewPool {
  readonly data: readonly string[];
  readonly parity: readonly string[];
  /** Without it, the configuration has no such line. */
  readonly scrubPeriodMs?: number | undefined;
}

export async function createPool(file: string, { data, parity, scrubPeriodMs }: NewPool, listener: Listener): Promise<Answer> {
  const path = realPath(resolve(file));
  if (existsSync(path)) throw refusal("EXISTS", `${path} exists already`, "mount that pool, or name another file: -c FILE");
  const line = (name: string, given: string): string => driveLine(name, drivePath(name, given));
  const text = [
    "# A pool of cfs. See: cfs pool --help",
    ...data.map((given, index) => line(`d${index + 1}`, given)),
    ...parity.map((given, level) => line(parityName(level), given)),
    "# Each parity file has one more copy beside it.",
    `content ${realPath(resolve(data[0] as string))}/cfs.content`,
    ...(scrubPeriodMs === undefined ? [] : [`scrub_every ${scrubPeriodText(scrubPeriodMs)}`]),
    "placement mostfree\n",
  ].join("\n");
  const config = parseConfig(path, text);
  if ((await askRunning(config, { command: "status" }, listener)) !== null)
    throw refusal("BUSY", "a pool is running on these drives", "use other drives");
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { flag: "wx", flush: true });
  try {
    return (await startWorker(config, { request: { command: "create" }, logPath: defaultLogPath(config) }, listener)).answer;
  } catch (reason) {
    rmSync(path);
    throw reason;
  }
}
