/** What a vfs does when its session reports something: leases, progress, rejections and outages. */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { DirectoryShares } from "@cfs/guesses";
import type { Attempts } from "./commands/attempts.ts";
import type { InodeNumbers } from "./commands/inode-numbers.ts";
import type { Conflicts } from "./conflicts/conflicts.ts";
import type { LatchedErrors } from "./hand-over/latched-errors.ts";
import { forgetAllSlots } from "./kernel/slot-forgetting.ts";
import type { SlotForgettingParts } from "./kernel/slot-forgetting.ts";
import type { FileContent } from "./operations/file-content.ts";
import type { FileLocks } from "./operations/file-locks.ts";
import type { LoadMeter } from "./operations/load-meter.ts";
import type { OpenFiles } from "./operations/open-files.ts";
import type { ReadPermits } from "./operations/read-permits.ts";
import type { LateChanges } from "./outages/late-changes.ts";
import type { Rejection, RemoteListener } from "./ports/remote.ts";
import type { Invalidation } from "./ports/vfs.ts";
import type { RangeLeases } from "./ranges/range-leases.ts";

export interface SessionEventsParts {
  readonly forgetting: SlotForgettingParts;
  readonly attempts: Pick<Attempts, "wake">;
  readonly content: Pick<FileContent, "atimes">;
  readonly shares: Pick<DirectoryShares, "granted" | "recalled">;
  readonly rangeLeases: RangeLeases;
  readonly numbers: InodeNumbers;
  readonly locks: FileLocks;
  readonly errors: LatchedErrors;
  readonly late: LateChanges;
  readonly conflicts: Conflicts;
  readonly load: LoadMeter;
  readonly openFiles: Pick<OpenFiles, "writingSinceMs">;
  readonly permits: Pick<ReadPermits, "taker">;
  readonly logger: Logger;
  readonly invalidate: (what: Invalidation) => void;
}

export function sessionEvents(parts: SessionEventsParts): RemoteListener {
  const { forgetting, numbers, locks, late, logger } = parts;
  const { leases, references, durability } = forgetting;
  return {
    onLeases: (granted, isFresh) => {
      parts.shares.granted(granted);
      leases.granted(granted);
      if (isFresh) numbers.addSlots(granted);
    },
    onClaimed: () => leases.voidAnswers(),
    onRecall: (lease) => {
      if (lease.kind === "range") return parts.rangeLeases.recall(lease);
      parts.content.atimes.directories.sendUnder(lease.key);
      parts.shares.recalled(lease, (recall) => leases.recall(recall));
    },
    onLeasesExpired: () => {
      logger.warn("the server has been away for longer than the lease, dropping all caches");
      endLeases(parts);
    },
    onDark: () => {
      logger.warn("some shards lack a majority, and calls that need them wait; see: cfs admin status");
      endLeases(parts);
      parts.attempts.wake();
    },
    onOrphans: (inos) => references.review(inos),
    writingSinceMs: (ino) => parts.openFiles.writingSinceMs(ino),
    onSuspended: (hasLate) => {
      endLeases(parts);
      late.suspended(hasLate);
    },
    onResumed: (list) => late.redo(list),
    onLockTaken: (file, wasHeld) => {
      late.lockTaken(file.ino);
      if (!wasHeld) return;
      logger.error("another mount has taken a lock of this one; reads and writes under it fail", { ...file });
      locks.lose(file);
      parts.permits.taker?.revoke(file.ino);
    },
    claim: (within) => {
      parts.rangeLeases.clear(within);
      return { leases: leases.claim(within), openFiles: references.reported(leases) };
    },
    onProgress: (progress) => {
      durability.progress(progress);
      if (durability.isAllDurable) parts.conflicts.forgetPlaces();
    },
    takeLoad: () => parts.load.take(),
    onRejected: (rejection) => rejected(parts, rejection),
    onSessionLost: (message) => sessionLost(parts, message),
  };
}

function rejected(
  { forgetting, rangeLeases, errors, logger, invalidate }: SessionEventsParts,
  { seq, errno, message, ino }: Rejection,
): void {
  const { state, durability } = forgetting;
  logger.error("the server rejected a change that the mount had already confirmed", { seq, errno, reason: message, ino });
  const error = CfsError.fromErrno(errno, message, { details: { seq, ino } });
  // A write has changed no names.
  if (!durability.addsContent(seq)) invalidate({ kind: "names" });
  if (ino === 0) {
    errors.latchAnywhere(error);
    state.voidAll(durability.lastSeq);
    return;
  }
  rangeLeases.giveBack(ino);
  errors.latch(ino, error);
  state.voidInode(ino, durability.lastSeq);
  invalidate({ kind: "inode", ino });
}

/**
 * Whatever was not durable is not applied: errors for those who have files open, and nothing
 * cached is true any more.
 */
function sessionLost(
  { forgetting, rangeLeases, errors, locks, numbers, late, conflicts, logger }: SessionEventsParts,
  message: string,
): void {
  const { state, durability, leases } = forgetting;
  const error = new CfsError("IO", `the session with the server has ended: ${message}`);
  logger.error("session lost", { reason: message, undurableBytes: durability.memoryBytes });
  if (!durability.isAllDurable) {
    for (const ino of state.changedAfter(durability.durableSeq)) errors.latch(ino, error);
    for (const { ino } of durability.parked) errors.latch(ino, error);
    const count = durability.lastSeq - durability.durableSeq + durability.parked.length;
    errors.latchAnywhere(error);
    conflicts.noteLoss(`${message}, so its last ${count} changes were not applied; their data goes to lost+found`);
  }
  locks.loseAll();
  durability.reset(error);
  numbers.reset();
  state.orphans.clear();
  leases.clear();
  rangeLeases.clear();
  state.voidAll(0);
  forgetAllSlots(forgetting).catch(() => undefined); // It never rejects.
  late.abandon();
}

/** Others may change everything now. What was submitted waits until the server is back. */
function endLeases({ forgetting, rangeLeases, conflicts }: SessionEventsParts): void {
  const { state, durability, leases } = forgetting;
  conflicts.notePlaces(state.changedAfter(durability.durableSeq));
  leases.clear();
  rangeLeases.clear();
  state.voidAll(durability.lastSeq);
  durability.unseenSeq = durability.lastSeq;
  forgetAllSlots(forgetting).catch(() => undefined); // It never rejects.
}
