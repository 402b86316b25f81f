/**
 * Cold reads and slow closes wait on the threads of libuv, which the whole process shares.
 * The thread of each disk takes only some of them, so a disk that hangs leaves the others free.
 */
import { Fifo } from "@cfs/core";

export const poolThreadsPerDisk = 16;
const waiting = new Fifo<() => void>();
let runningCount = 0;

export async function inPool<T>(work: () => Promise<T>): Promise<T> {
  if (runningCount < poolThreadsPerDisk) runningCount++;
  else await new Promise<void>((resolve) => waiting.push(resolve));
  try {
    return await work();
  } finally {
    const next = waiting.shift();
    if (next === undefined) runningCount--;
    else next();
  }
}
