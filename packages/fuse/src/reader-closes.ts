/**
 * Which read-only descriptors report their close(2).
 *
 * A close ends the fcntl locks of its process, and only FLUSH says so. The reply to the open
 * decides about that, before anybody knows of a lock. FLUSH costs a round trip, which only a thread
 * that reads files in bulk notices. So only such a thread goes without, and only until that has
 * mattered.
 */
import { ChurnMap, RecentMap } from "@cfs/core";
import type { Clock } from "@cfs/core";

/** A thread reads in bulk after so many opens, while it needs less than `openMs` for each. */
const burstCount = 64;
const openMs = 500;
const threadsMax = 4_096;

export class ReaderCloses {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** A token bucket for each thread, as the time at which it is full again. */
  readonly #threads = new RecentMap<number, { fullAtMs: number; readonly usesLocks: boolean }>(threadsMax);
  /** Open handles without FLUSH. */
  readonly #silent = new ChurnMap<number, true>();
  #hasMattered = false;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** The thread has opened a file to read. Returns whether the kernel may leave FLUSH out. */
  opened(threadId: number, handle: number): boolean {
    const thread = this.#threads.get(threadId) ?? this.#threads.set(threadId, { fullAtMs: 0, usesLocks: false });
    if (this.#hasMattered || thread.usesLocks) return false;
    const nowMs = this.#clock.monotonicMs();
    const isBulk = thread.fullAtMs - nowMs > (burstCount - 1) * openMs;
    if (isBulk) this.#silent.set(handle, true);
    else thread.fullAtMs = Math.max(thread.fullAtMs, nowMs) + openMs;
    return isBulk;
  }

  /** The thread asks for an fcntl lock. */
  locks(threadId: number, handle: number): void {
    this.#threads.set(threadId, { fullAtMs: 0, usesLocks: true });
    this.#hasMattered ||= this.#silent.has(handle);
  }

  released(handle: number): void {
    this.#silent.delete(handle);
  }
}
