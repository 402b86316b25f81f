/**
 * Keeps the files of the state until the journal has accepted that state.
 *
 * A start deletes files: RocksDB drops tables that a damaged MANIFEST does not name, and the store
 * empties a copy that does not open. If the start then fails, these files may be the last way to
 * the data. RocksDB never overwrites a file that it has found, so hard links preserve them.
 */
import { existsSync } from "node:fs";
import { link, mkdir, readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { CfsError, inParallel } from "@cfs/core";
import type { Logger } from "@cfs/core";

const keptOf = (directory: string): string => `${directory}-before-start`;

/** Returns the function that frees the files. A drive that cannot keep them stops no start. */
export async function keepStateFiles(logger: Logger, directories: readonly string[]): Promise<() => Promise<void>> {
  const onEach = async (what: string, step: (directory: string) => Promise<void>): Promise<void> => {
    const attempt = (directory: string): Promise<void> =>
      step(directory).catch((reason: unknown) => logger.info(what, { directory, reason: CfsError.from(reason).message }));
    await Promise.all(directories.map(attempt));
  };
  await onEach("the start cannot keep the old files of the state", keep);
  return () => onEach("the start cannot free the old files of the state", (directory) => remove(keptOf(directory)));
}

/** The files from before the first of several failed starts are the complete ones. */
async function keep(directory: string): Promise<void> {
  const kept = keptOf(directory);
  if (!existsSync(directory) || existsSync(kept)) return;
  const draft = `${kept}.new`;
  await remove(draft);
  await mkdir(draft);
  try {
    await inParallel(await readdir(directory), 8, (name) => link(join(directory, name), join(draft, name)));
    await rename(draft, kept);
  } finally {
    await remove(draft);
  }
}

function remove(directory: string): Promise<void> {
  return rm(directory, { recursive: true, force: true });
}
