/**
 * A server leases ranges of a file while several mounts write it and seldom need each other's
 * bytes. Each recall of a range costs a commit, and turns on the whole file spread that over many
 * writes.
 *
 * The server decides, so that all mounts change over together. One that still took turns would keep
 * recalling the ranges of the others.
 */
import type { ClientId, InodeNumber } from "@cfs/core";
import { pauseMs, Runs } from "./runs.ts";
import { guesses } from "./switch.ts";
import { steadyMs } from "./turns.ts";

/** A lease with so many writes was worth its recall. */
const writesPerRecall = 32;
/** After so many in a row that were not, the mounts take two more turns for each. */
const lossesMax = 4;
/**
 * After so many requests in a row a mount is alone, and the whole file saves it the round trips.
 */
const lonelyAsksMax = 256;

interface Run {
  asker: ClientId | null;
  /** Its requests since that of another mount. */
  askCount: number;
  hasMet: boolean;
  lossCount: number;
  restsUntilMs: number;
}

export class SharedFiles {
  readonly #runs: Runs<Run> = new Runs<Run>(() => ({ asker: null, askCount: 0, hasMet: false, lossCount: 0, restsUntilMs: 0 }));

  /** For so long nobody gets a range of the file. */
  restMs(ino: InodeNumber, nowMs: number): number {
    return guesses.areOn ? Math.max(0, Math.ceil((this.#runs.current(ino, nowMs)?.restsUntilMs ?? 0) - nowMs)) : pauseMs;
  }

  /** Whether the session gets a range. A single writer takes the whole file, also among readers. */
  letsWrite(ino: InodeNumber, session: ClientId, hasOtherWriter: boolean, nowMs: number): boolean {
    const run = this.#runs.note(ino, nowMs);
    run.hasMet ||= hasOtherWriter || (run.asker !== null && run.asker !== session);
    [run.askCount, run.asker] = [run.asker === session ? run.askCount + 1 : 1, session];
    return run.hasMet && run.askCount <= lonelyAsksMax;
  }

  /** When the writers have stopped asking, readers are better off with a lease and their caches. */
  letsRead(ino: InodeNumber, nowMs: number): boolean {
    return this.#runs.current(ino, nowMs) !== undefined;
  }

  /** A lease on ranges has gone back. */
  released(ino: InodeNumber, writeCount: number, wasRecalled: boolean, nowMs: number): void {
    const run = this.#runs.current(ino, nowMs);
    if (run === undefined || nowMs < run.restsUntilMs) return;
    run.lossCount = writeCount >= writesPerRecall ? 0 : run.lossCount + Number(wasRecalled);
    if (run.lossCount >= lossesMax)
      this.#runs.note(ino, nowMs).restsUntilMs = nowMs + Math.min(pauseMs, (run.lossCount - lossesMax + 1) * steadyMs);
  }
}
