/**
 * A second database that answers the reads of a copy while that copy is closed and opened again.
 *
 * It consists of hard links in a directory beside the copy. RocksDB never overwrites a file that it
 * has found, so neither database changes the content of the other. A standby takes no write, and no
 * start reads it.
 */
import { link, mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { CfsError } from "@cfs/core";

import { fromNodeError } from "../device/node-error.ts";
import type { Engine } from "./kv-options.ts";
import { dataFilePattern, logFilePattern } from "./rocks-engine.ts";

const standbyOf = (directory: string): string => `${directory}-standby`;
const isContent = (name: string): boolean => dataFilePattern.test(name) || logFilePattern.test(name);

/** A kill can leave one behind. What cannot be removed now goes with the next call. */
export function removeStandby(directory: string): Promise<void> {
  return rm(standbyOf(directory), { recursive: true, force: true }).catch(() => undefined);
}

/** Fails if it lacks `batchNumber`, as when a compaction has removed a file meanwhile. */
export async function openStandby(directory: string, batchNumber: number, open: (directory: string) => Promise<Engine>): Promise<Engine> {
  const path = standbyOf(directory);
  let engine: Engine | null = null;
  const close = async (): Promise<void> => {
    await engine?.close();
    await removeStandby(directory);
  };
  try {
    await removeStandby(directory);
    await mkdir(path, { mode: 0o700 });
    for (const name of await readdir(directory)) if (isContent(name)) await link(join(directory, name), join(path, name));
    engine = await open(path);
    if ((engine.marker()?.batchNumber ?? 0) < batchNumber) throw new CfsError("IO", `${path} lacks the last writes`);
    const write = (): Promise<void> => Promise.reject(new CfsError("NO_SPACE", `${directory} was not opened again`));
    return { ...engine, directory, write, close };
  } catch (reason) {
    await close();
    throw fromNodeError(reason, `make ${path}`);
  }
}
