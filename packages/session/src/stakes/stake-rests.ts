/**
 * Finds the files for which stakes do not pay: their writes overlap, or somebody keeps asking for
 * the lease. Each recall costs a commit, and turns on the lease spread that over many writes. Pure.
 *
 * The server decides, so that all mounts come back together. One that still took turns would keep
 * ending the stakes of the others.
 */
import { RecentMap } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";

/** A stake with so many writes was worth its recall. */
export const writesPerRecall = 32;
const lossesBeforeRest = 4;
const restMsMin = 100;
const restMsMax = 3_200;
/** Losses are forgotten after so long without one. */
const calmMs = 2_000;
const filesMax = 4_096;
const never = { lossCount: 0, untilMs: 0 };

export class StakeRests {
  readonly #files = new RecentMap<InodeNumber, { readonly lossCount: number; readonly untilMs: number }>(filesMax);

  leftMs(ino: InodeNumber, nowMs: number): number {
    return Math.max(0, Math.ceil((this.#files.get(ino) ?? never).untilMs - nowMs));
  }

  noteGain(ino: InodeNumber): void {
    const last = this.#files.get(ino);
    if (last !== undefined) this.#files.set(ino, { ...last, lossCount: 0 });
  }

  noteLoss(ino: InodeNumber, nowMs: number): void {
    const last = this.#files.get(ino) ?? never;
    if (nowMs < last.untilMs) return;
    const lossCount = nowMs < last.untilMs + calmMs ? last.lossCount + 1 : 1;
    const restMs = lossCount < lossesBeforeRest ? 0 : Math.min(restMsMax, restMsMin * 2 ** (lossCount - lossesBeforeRest));
    this.#files.set(ino, { lossCount, untilMs: nowMs + restMs });
  }
}
