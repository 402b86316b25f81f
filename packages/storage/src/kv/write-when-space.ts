/**
 * A batch that no copy of the state has space for waits, because the journal still has it and reads
 * go on. RocksDB takes writes again by itself when its drive has space.
 *
 * Invariant: a full copy is given up only after a whole copy has stored the batch, or at the close.
 */
import { pause } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";

import { lacksSpace } from "../device/lack-of-space.ts";

const retryMs = 250;

/** Wraps the writes of one batch. */
export function writeWhenSpace<Copy extends { readonly isComplete: boolean }>(
  { clock, log }: { readonly clock: Clock; readonly log: Logger },
  isClosing: () => boolean,
  write: (copy: Copy) => Promise<void>,
): (copy: Copy) => Promise<void> {
  let isStored = false;
  return async (copy) => {
    for (let attempt = 1; ; attempt++) {
      try {
        await write(copy);
        isStored ||= copy.isComplete;
        return;
      } catch (reason) {
        if (!lacksSpace(reason) || isStored || isClosing()) throw reason;
        if (attempt === 1) log.warn("a drive has no space for the state; free space on it");
      }
      await pause(clock, retryMs);
    }
  };
}
