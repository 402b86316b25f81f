/**
 * Notices a session that asks for one inode of a slot after the other, as `rm -r` and `tar` do in
 * the tree of another mount. Such a sweep should not cost a round trip for each file. Pure.
 */
import type { HeldMode, LeaseKey } from "@cfs/core";

/** So many different inodes make a sweep. */
const sweepInodes = 4;
/** A sweep has ended after such a pause. */
const pauseMs = 1_000;
/** Others lose the pages of their closed files only to a writer that has changed this share. */
const changedShare = 1 / 16;
/** After so many changed inodes, the next ones come with a lease to write, up to a limit. */
const changesMin = 3;
const aheadMax = 1_024;

/** `widen`: the session gets what nobody else has. `clear`: others also give up unused leases. */
export type SweepStep = "none" | "widen" | "clear";

export class Sweep {
  readonly #inodes: Set<LeaseKey> = new Set();
  #mode: HeldMode = "read";
  #lastMs = 0;
  #aheadCount = 0;

  /** The session is changing one file after the other. */
  isChanging(nowMs: number): boolean {
    return this.#aheadCount > 0 && nowMs - this.#lastMs <= pauseMs;
  }

  /** It has got a lease to write without a request. */
  noteAhead(nowMs: number): void {
    this.#aheadCount--;
    this.#lastMs = nowMs;
  }

  /** `foreignCount`: the leases of other sessions on inodes of the slot. */
  note(key: LeaseKey, mode: HeldMode, foreignCount: number, nowMs: number): SweepStep {
    if (nowMs - this.#lastMs > pauseMs) {
      this.#inodes.clear();
      this.#aheadCount = 0;
    }
    this.#lastMs = nowMs;
    if (this.#inodes.size === 0) this.#mode = mode;
    // A writer looks a file up before it changes it. Only the changes count then.
    if (mode !== this.#mode && mode === "read") return "none";
    if (mode !== this.#mode) this.#inodes.clear();
    this.#mode = mode;
    if (this.#inodes.has(key)) return "none";
    const { size } = this.#inodes.add(key);
    if (mode === "write" && size >= changesMin) this.#aheadCount = aheadMax;
    if (size < sweepInodes + (mode === "write" ? foreignCount * changedShare : 0)) return size % sweepInodes === 0 ? "widen" : "none";
    this.#inodes.clear();
    return "clear";
  }
}

/** Whether another session than that of `own` is changing one file after the other. */
export function hasRival(sweeps: Iterable<Sweep>, own: Sweep | undefined, nowMs: number): boolean {
  for (const sweep of sweeps) if (sweep !== own && sweep.isChanging(nowMs)) return true;
  return false;
}
