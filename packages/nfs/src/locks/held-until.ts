/**
 * Until when the gateway has held the locks of its clients, for shares that others use too.
 *
 * While no gateway runs, another program can take a lock, change the file, and release the lock.
 * Only the ctime shows that. So a reclaim fails if the file has changed after this time.
 * Invariant: the time is too early rather than too late, which costs a client an error and no data.
 * The exception is the second that it runs ahead, so that the gateway's own last writes lie before
 * it after a crash. A cluster keeps the locks of a dead gateway for longer than that.
 */
import { pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Share } from "../shares/share.ts";
import type { Located } from "../shares/share-table.ts";

export interface HeldRecord {
  /** From the start before. Null if that has written none. */
  readonly earlierMs: number | null;
  /** It need not be durable at once, and never fails. */
  write(untilMs: number): void;
  sync(): Promise<void>;
}

export const heldRenewMs = 250;
const aheadMs = 1000;
/** After a stop: for writes that still run, and for the clocks of other machines. */
const lastWritesMs = 100;
const lingerMs = 500;

function millisOf({ sec, nsec }: { readonly sec: number; readonly nsec: number }): number {
  return sec * 1000 + nsec / 1e6;
}

/** Before a new session, which ends the locks that a cluster has kept for the one before. */
export async function outwait(clock: Pick<Clock, "wallTime" | "after">, { earlierMs }: HeldRecord): Promise<void> {
  const leftMs = Math.min(aheadMs, (earlierMs ?? 0) - millisOf(clock.wallTime())) + lingerMs;
  if (leftMs > 0) await pause(clock, leftMs);
}

export class HeldUntil {
  readonly #clock: Pick<Clock, "wallTime" | "after">;
  readonly #record: HeldRecord;
  readonly #shares: ReadonlySet<Share>;
  #untilMs = 0;
  #hasEnded = false;

  constructor(clock: Pick<Clock, "wallTime" | "after">, record: HeldRecord, shares: readonly Share[]) {
    this.#clock = clock;
    this.#record = record;
    this.#shares = new Set(shares);
  }

  covers(share: Share): boolean {
    return this.#shares.has(share);
  }

  /** Ask with the lock in hand, so that nobody can come in between. */
  async hasChangedSince({ share, id }: Located): Promise<boolean> {
    const { earlierMs } = this.#record;
    return earlierMs !== null && this.covers(share) && millisOf((await share.tree.status(id)).ctime) > earlierMs;
  }

  /** Call the result if the storage shows after this call that the gateway still has its locks. */
  renewal(): () => void {
    const untilMs = Math.floor(millisOf(this.#clock.wallTime())) + aheadMs;
    return () => {
      if (this.#hasEnded || Math.abs(untilMs - this.#untilMs) < heldRenewMs / 2) return;
      this.#record.write((this.#untilMs = untilMs));
    };
  }

  /** The locks may go when it resolves. */
  async end(): Promise<void> {
    this.#hasEnded = true;
    const nowMs = Math.floor(millisOf(this.#clock.wallTime()));
    if (this.#untilMs <= nowMs) return;
    this.#record.write(Math.min(this.#untilMs, nowMs + lastWritesMs));
    await Promise.all([this.#record.sync(), pause(this.#clock, lingerMs)]);
  }
}
