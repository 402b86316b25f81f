/**
 * One write to every copy: who fails, or is still busy long after another copy was done, is given
 * up.
 */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";

export interface WriteToEachOptions<Copy> {
  readonly clock: Clock;
  /** After this time, once a complete copy is done, the others count as failed. */
  readonly stallMs: number;
  readonly onFailed: (copy: Copy, error: CfsError) => void;
}

/** Resolves when every copy is done or was given up. While none is done, all are waited for. */
export function writeToEach<Copy extends { readonly engine: { readonly directory: string }; readonly isComplete: boolean }>(
  copies: readonly Copy[],
  write: (copy: Copy) => Promise<void>,
  { clock, stallMs, onFailed }: WriteToEachOptions<Copy>,
): Promise<void> {
  const outstanding = new Set(copies);
  let doneCount = 0;
  return new Promise<void>((resolve) => {
    let cancel: (() => void) | null = null;
    const settle = (): void => {
      if (outstanding.size > 0) return;
      cancel?.();
      resolve();
    };
    const watch = (): void => {
      cancel = clock.after(stallMs, () => {
        if (doneCount === 0) return watch();
        for (const copy of [...outstanding]) {
          outstanding.delete(copy);
          const what = `a write to ${copy.engine.directory} has taken more than ${stallMs} ms longer than to other copies`;
          onFailed(copy, new CfsError("TIMED_OUT", what));
        }
        settle();
      });
    };
    for (const copy of copies) {
      write(copy).then(
        () => {
          if (copy.isComplete) doneCount++;
          if (outstanding.delete(copy)) settle();
        },
        (reason: unknown) => {
          if (!outstanding.delete(copy)) return;
          onFailed(copy, CfsError.from(reason));
          settle();
        },
      );
    }
    watch();
    settle();
  });
}
