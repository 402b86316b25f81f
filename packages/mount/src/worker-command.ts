/** How this release starts a worker. */
import { fileURLToPath } from "node:url";

/**
 * A mount stays below 300 MiB, buffers included, also while a million files are walked. The
 * collector is left in peace until the heap and the buffers that hang on it reach the initial size:
 * it would otherwise mark the whole heap for every few MiB that pass through.
 * The worker raises the maximum if it must.
 */
const workerHeap = ["--initial-old-space-size=128", "--max-old-space-size=192"];

export const writeBehindWord = "--write-behind";

/** `addsWriteBehind`: for a worker that takes over a mount which lacks that option. */
export function workerCommand(addsWriteBehind = false): string[] {
  const program = fileURLToPath(new URL("./worker-main.ts", import.meta.url));
  return [process.execPath, ...process.execArgv, ...workerHeap, program, ...(addsWriteBehind ? [writeBehindWord] : [])];
}
