/**
 * Gives the waits of sync(2), syncfs(2) and umount(2) an end.
 *
 * sync(2) of any program on the machine asks each mount, and also waits for an unmount that is
 * under way. So all three wait only while the servers make progress. Then syncfs(2) fails with EIO,
 * and the mount goes on sending.
 */
import { CfsError, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { overridden } from "@cfs/vfs";
import type { Vfs } from "@cfs/vfs";

export interface BoundedSyncsParts {
  readonly vfs: Vfs;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly logger: Logger;
  /** The kernel sends what it holds of open files. sync(2) does not wait for that by itself. */
  readonly writeBack: () => Promise<void>;
  /** Changes while the servers store changes. */
  readonly progress: () => number;
  /** For how long the servers have been away. */
  readonly awayMs: () => number;
}

/** Longer than a fail-over under overload, and shorter than systemd waits for an unmount. */
export const syncPatienceMs = 30_000;
const lookMs = 200;

export function withBoundedSyncs({ vfs, clock, logger, writeBack, progress, awayMs }: BoundedSyncsParts): Vfs {
  return overridden(vfs, {
    async syncAll(isUnheard) {
      let [isEnded, isAbandoned] = [false, false];
      // An error is reported once, so a call that nobody waits for any more must not take it.
      const work = writeBack()
        .then(() => vfs.syncAll(true))
        .then(() => (isUnheard === true || isAbandoned ? undefined : vfs.syncAll()))
        .finally(() => (isEnded = true));
      for (let last = { seen: progress(), atMs: clock.monotonicMs() }; ;) {
        await waitAtMost(clock, lookMs, work);
        if (isEnded) return work;
        if (progress() !== last.seen) last = { seen: progress(), atMs: clock.monotonicMs() };
        if (Math.max(clock.monotonicMs() - last.atMs, awayMs()) > syncPatienceMs) break;
      }
      isAbandoned = true;
      const text = `the servers have stored nothing for ${syncPatienceMs / 1000} s`;
      logger.error("a sync or an unmount waits no longer; do not switch this machine off", { reason: text });
      throw new CfsError("IO", text);
    },
  });
}
