/**
 * Makes the kernel ask again for names of the table, with one job for each directory.
 *
 * The kernel takes the lock of the directory for each name. A request that waits for a lease may
 * hold that lock, and the lease may come only after this mount has released another one. So a job
 * that stalls closes a gate (walk-gate.ts), and reports its names as forgotten.
 *
 * Invariant: after `expire` has resolved, no new path walk uses one of its names without asking.
 * `expire` waits for no request.
 */
import { pause } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import type { Invalidator } from "./invalidate.ts";
import type { NameRecord, NameTable } from "./name-table.ts";
import type { KnownName } from "./restarts.ts";
import { WalkGate } from "./walk-gate.ts";

export interface NameExpiryParts {
  readonly invalidator: Pick<Invalidator, "invalidate" | "expireNames">;
  readonly clock: Clock;
  readonly isWalkingPath: (threadId: number, clock: Clock) => Awaitable<boolean | null>;
  /** A request other than GETATTR for this directory waits for the Vfs. */
  readonly hasRequestIn: (directory: InodeNumber) => boolean;
}

interface Job {
  readonly directory: InodeNumber;
  readonly records: NameRecord[];
  /** Resolves when the names have expired, or the gate is closed. */
  readonly safe: PromiseWithResolvers<void>;
  gate: WalkGate | null;
  /** When the gate was closed, in the steps of restarts.ts. */
  gateStep: number;
  /** It has a thread, or needs none at the moment. */
  isRunning: boolean;
  hasProgressed: boolean;
}

/** A reply that the kernel applies without the lock of the directory. */
interface UnlockedReply {
  readonly directory: InodeNumber;
  readonly name: Name;
  readonly sentMs: number;
}

const batchMax = 256;
/** A job without progress for this long, or twice as long, closes its gate. */
export const stallMs = 4;
/** A thread has usually applied its reply after this time. */
export const settleMs = 50;
/** For a thread that was slower, the name expires once more after this time. */
export const repeatMs = 1_000;
const threadsMax = 4_096;

export class NameExpiry {
  readonly #parts: NameExpiryParts;
  readonly #table: NameTable;
  readonly #nextStep: () => number;
  readonly #jobs: Map<InodeNumber, Job> = new Map();
  /** The jobs without a gate. */
  readonly #watched: Set<Job> = new Set();
  /** By thread, because a thread has applied all replies before its last one. */
  readonly #unlockedReplies: Map<number, UnlockedReply> = new Map();
  /** By then the kernel asks again for all names that it has now. */
  #namesEndMs = 0;
  #hasProgressed = false;
  #isWatching = false;

  constructor(parts: NameExpiryParts, table: NameTable, nextStep: () => number) {
    this.#nextStep = nextStep;
    this.#parts = parts;
    this.#table = table;
  }

  /** Names of the directory are expiring. The kernel may cache no new ones there meanwhile. */
  isBusyIn(directory: InodeNumber): boolean {
    return this.#jobs.size > 0 && this.#jobs.has(directory);
  }

  gateOf(directory: InodeNumber): WalkGate | null {
    return this.#jobs.size === 0 ? null : (this.#jobs.get(directory)?.gate ?? null);
  }

  /** The holder of a directory's lock still uses these names, although their lease has gone. */
  stalledNamesOf(ino: InodeNumber): readonly KnownName[] {
    if (this.#jobs.size === 0) return [];
    return this.#table.ownedBy(ino).flatMap((record) => {
      const job = this.#jobs.get(this.#table.directoryOf(record));
      const isStalled = job?.gate && job.directory !== ino && this.#table.isExpiring(record);
      return isStalled ? { directory: job.directory, name: this.#table.nameOf(record), step: job.gateStep } : [];
    });
  }

  cachedUntil(endMs: number): void {
    this.#namesEndMs = Math.max(this.#namesEndMs, endMs + settleMs);
  }

  /**
   * The thread sets the time of the name when it runs again, without a lock. That would undo an
   * expiry that came first (fuse_dentry_revalidate in fs/fuse/dir.c).
   */
  noteUnlockedReply(threadId: number, directory: InodeNumber, name: Name, sentMs: number): void {
    if (this.#unlockedReplies.size >= threadsMax) this.#dropOldReplies(sentMs - settleMs);
    this.#unlockedReplies.set(threadId, { directory, name, sentMs });
  }

  /** Never rejects. `seesThreads`: a gate knows whom to let pass, so it costs little. */
  async expire(records: readonly NameRecord[], seesThreads = false): Promise<void> {
    const jobs = new Set<Job>();
    for (const record of records) {
      const job = this.#jobOf(this.#table.directoryOf(record), seesThreads);
      jobs.add(job);
      if (!this.#table.isExpiring(record)) job.records.push(record);
      this.#table.markExpiring(record);
    }
    for (const job of jobs) await job.safe.promise;
  }

  #jobOf(directory: InodeNumber, seesThreads: boolean): Job {
    const known = this.#jobs.get(directory);
    if (known !== undefined) return known;
    const job: Job = {
      directory,
      records: [],
      safe: Promise.withResolvers(),
      gate: null,
      gateStep: 0,
      isRunning: true,
      hasProgressed: true,
    };
    this.#jobs.set(directory, job);
    // Such a request holds the lock as a rule, so a timer would only confirm the stall.
    if (seesThreads && this.#parts.hasRequestIn(directory)) this.#closeGate(job);
    else this.#watched.add(job);
    this.#watchLater();
    this.#run(job).then(job.safe.resolve, job.safe.resolve); // Only a closed device fails.
    return job;
  }

  async #run(job: Job): Promise<void> {
    const { directory, records } = job;
    try {
      await this.#untilRepliesApplied(directory);
      while (records.length > 0) {
        const batch = records.splice(-batchMax);
        const names = batch.map((record) => this.#table.nameOf(record));
        job.isRunning = false;
        await this.#parts.invalidator.expireNames(directory, names, () => (job.isRunning = job.hasProgressed = true));
        for (const record of batch) this.#table.remove(record);
        this.#hasProgressed = job.hasProgressed = true;
        job.gate?.progressed();
      }
    } finally {
      this.#jobs.delete(directory);
      this.#watched.delete(job);
      job.gate?.open();
    }
  }

  async #untilRepliesApplied(parent: InodeNumber): Promise<void> {
    const { clock, invalidator } = this.#parts;
    const nowMs = clock.monotonicMs();
    this.#dropOldReplies(nowMs - repeatMs);
    let waitMs = 0;
    for (const { directory, name, sentMs } of this.#unlockedReplies.values()) {
      if (directory !== parent) continue;
      waitMs = Math.max(waitMs, sentMs + settleMs - nowMs);
      clock.after(repeatMs, () => void invalidator.invalidate({ kind: "entry", parent, name }).catch(() => undefined)); // It never rejects.
    }
    if (waitMs > 0) await pause(clock, waitMs);
  }

  #dropOldReplies(beforeMs: number): void {
    for (const [threadId, { sentMs }] of this.#unlockedReplies) if (sentMs < beforeMs) this.#unlockedReplies.delete(threadId);
  }

  #watchLater(): void {
    if (this.#isWatching || this.#watched.size === 0) return;
    this.#isWatching = true;
    this.#parts.clock.after(stallMs, () => this.#watch());
  }

  /** A job that waits for a thread has stalled only if all others have. */
  #watch(): void {
    for (const job of this.#watched) {
      if (!job.hasProgressed && (job.isRunning || !this.#hasProgressed)) this.#closeGate(job);
      job.hasProgressed = false;
    }
    this.#hasProgressed = this.#isWatching = false;
    this.#watchLater();
  }

  #closeGate(job: Job): void {
    const { clock, invalidator, isWalkingPath, hasRequestIn } = this.#parts;
    this.#watched.delete(job);
    job.gateStep = this.#nextStep();
    job.gate = new WalkGate({ clock, isWalkingPath, hasOtherRequest: () => hasRequestIn(job.directory) }, this.#namesEndMs);
    invalidator.invalidate({ kind: "attributes", ino: job.directory }).then(job.safe.resolve, job.safe.resolve);
  }
}
