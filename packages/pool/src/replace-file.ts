/** Writes the small files that a pool keeps beside its configuration. */
import { open, rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";

/** The text appears whole or not at all, and only its owner can read it. */
export async function replaceFile(file: string, text: string): Promise<void> {
  await writeFile(`${file}.new`, text, { mode: 0o600, flush: true });
  await rename(`${file}.new`, file);
  await using directory = await open(dirname(file));
  await directory.sync();
}
