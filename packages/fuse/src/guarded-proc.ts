/**
 * Reads the files `stack` and `syscall` of a thread in /proc.
 *
 * Such a read waits while the process is inside execve(2), and that can wait for this mount: for
 * its AIO before Linux 7.2, and for the FLUSH of each file that it closes.
 * Invariant: the event loop reads these files only while it dispatches a synchronous request of
 * the thread, other than FLUSH. That thread sleeps in its call, and execve(2) takes the lock only
 * when all other threads have ended. All other reads run on the thread pool, with a time limit.
 * Source: lock_trace() in fs/proc/base.c, begin_new_exec() in fs/exec.c.
 */
import { close, closeSync, openSync, read, readSync } from "node:fs";
import type { Clock } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";

export type GuardedFile = "stack" | "syscall";

const textBytesMax = 4096;
/** A reply waits at most so long for a read. The execve(2) in its way may wait for that reply. */
const readMsMax = 1_000;
const openFilesMax = 32;

const text = Buffer.alloc(textBytesMax);
/**
 * By path, the oldest first, and not during a read. To open such a file costs more than to read it.
 */
const idleFiles = new Map<string, number>();
/** Paths with a read on the thread pool. A second one could only block another thread there. */
const busyPaths = new Set<string>();

/** The open itself never waits. Null if the thread has ended, or is hidden. */
function take(path: string): number | null {
  const known = idleFiles.get(path);
  idleFiles.delete(path);
  try {
    return known ?? openSync(path, "r");
  } catch {
    return null;
  }
}

function keep(path: string, file: number): void {
  const replaced = idleFiles.has(path) ? path : idleFiles.size < openFilesMax ? undefined : idleFiles.keys().next().value;
  if (replaced !== undefined) closeSync(take(replaced) as number);
  idleFiles.set(path, file);
}

/** Only during the dispatch of a synchronous request of the thread. Null if it cannot be read. */
export function readOfSleeper(threadId: number, name: GuardedFile): string | null {
  const path = `/proc/${threadId}/${name}`;
  const [wasOpen, file] = [idleFiles.has(path), take(path)];
  if (file === null) return null;
  try {
    const found = text.toString("latin1", 0, readSync(file, text, 0, textBytesMax, 0));
    keep(path, file);
    return found;
  } catch {
    closeSync(file);
    // A file stays bound to a thread that has ended, and a new one can have its number.
    return wasOpen ? readOfSleeper(threadId, name) : null;
  }
}

/** For any thread at any time. Null also if the read does not end in time. Never rejects. */
export function readAside(threadId: number, name: GuardedFile, clock: Clock): Awaitable<string | null> {
  const path = `/proc/${threadId}/${name}`;
  const wasOpen = idleFiles.has(path);
  const file = busyPaths.has(path) ? null : take(path);
  if (file === null) return null;
  busyPaths.add(path);
  return new Promise((resolve) => {
    const cancel = clock.after(readMsMax, () => resolve(null), "loose");
    read(file, Buffer.allocUnsafe(textBytesMax), 0, textBytesMax, 0, (error, count, bytes) => {
      cancel();
      busyPaths.delete(path);
      if (error === null) keep(path, file);
      else close(file);
      resolve(error === null ? bytes.toString("latin1", 0, count) : wasOpen ? readAside(threadId, name, clock) : null);
    });
  });
}
