/** No answer comes while no node serves. A process that waits for one can still be killed. */
import { CfsError } from "@cfs/core";
import type { VfsWait } from "@cfs/vfs";

/** The work goes on, because others may share it. `onLate` gets a result that nobody takes. */
export function untilInterrupted<T>(work: Promise<T>, wait?: VfsWait, onLate?: (result: T) => void): Promise<T> {
  if (wait === undefined) return work;
  return new Promise((resolve, reject) => {
    let isGivenUp = false;
    wait.onInterrupt = () => {
      isGivenUp = true;
      reject(new CfsError("INTERRUPTED", "the operation was interrupted"));
    };
    if (wait.isInterrupted) wait.onInterrupt();
    work.then((result) => (isGivenUp ? onLate?.(result) : resolve(result)), reject);
  });
}
