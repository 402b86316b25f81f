/**
 * Asks the views of snapshots, and knows which of them may be answered from memory.
 *
 * Records of a snapshot never change, but the snapshot can be deleted, and the client can be
 * revoked. Invariant: a hold ends `viewHoldMs` after its question, or with its connection.
 */
import { CfsError, RecentMap, viewHoldMs } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { SnapshotRemote, ViewRemote } from "./snapshot-remote.ts";

interface Hold {
  readonly untilMs: number;
  readonly state: SnapshotRemote["state"];
  isRenewing: boolean;
}

export class HeldViews {
  readonly #remote: SnapshotRemote;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #holds = new RecentMap<number, Hold>(1_024);

  constructor(remote: SnapshotRemote, clock: Clock) {
    this.#remote = remote;
    this.#clock = remote.machineClock ?? clock;
  }

  async ask<T>(cut: number, request: (view: ViewRemote) => Promise<T>): Promise<T> {
    try {
      return await request(this.#remote.viewAt(cut));
    } catch (reason) {
      if (isStale(reason)) this.#holds.delete(cut);
      throw reason;
    }
  }

  /** As `ask`. The request must pass `lease` on, from which the server learns of the hold. */
  async hold<T>(cut: number, request: (view: ViewRemote, lease: "held") => Promise<T>): Promise<T> {
    const hold = { untilMs: this.#clock.monotonicMs() + viewHoldMs, state: this.#remote.state, isRenewing: false };
    const answer = await this.ask(cut, (view) => request(view, "held"));
    if (hold.untilMs >= (this.#holds.get(cut)?.untilMs ?? -Infinity)) this.#holds.set(cut, hold);
    return answer;
  }

  /** 0 without a hold. One that is half over is renewed in the background, by asking for `ino`. */
  leftMs(cut: number, ino: InodeNumber): number {
    const hold = this.#holds.get(cut);
    if (hold === undefined || hold.state !== this.#remote.state) return 0;
    const leftMs = Math.max(0, hold.untilMs - this.#clock.monotonicMs());
    if (leftMs > 0 && leftMs < viewHoldMs / 2 && !hold.isRenewing) {
      hold.isRenewing = true;
      // The next call asks by itself, and reports what it gets.
      this.hold(cut, (view, lease) => view.fetchInode(ino, false, lease)).catch(() => this.#holds.delete(cut));
    }
    return leftMs;
  }
}

export function isStale(reason: unknown): boolean {
  return reason instanceof CfsError && reason.code === "STALE_HANDLE";
}
