/**
 * The mount's side of shared-files.ts. It asks for no range while the server wants turns, and ends
 * its own turn when a range would serve it too.
 */
import { RecentMap } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { pauseMs, rememberedMax } from "./runs.ts";
import { guesses } from "./switch.ts";

interface Habits {
  restsUntilMs: number;
  keepsTurnsUntilMs: number;
}

export class FileShares {
  readonly #clock: Clock;
  readonly #habits: RecentMap<InodeNumber, Habits> = new RecentMap(rememberedMax);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  mayShare(ino: InodeNumber): boolean {
    return guesses.areOn && this.#clock.monotonicMs() >= (this.#habits.get(ino)?.restsUntilMs ?? 0);
  }

  /** The server gives no range of the file for so long. */
  rest(ino: InodeNumber, restMs: number): void {
    const untilMs = this.#clock.monotonicMs() + restMs;
    this.#habits.set(ino, { restsUntilMs: untilMs, keepsTurnsUntilMs: untilMs });
  }

  /** Only once in a run: the mount may need the whole file again at once, for example to read. */
  givesTurnUp(ino: InodeNumber): boolean {
    const [habits, nowMs] = [this.#habits.get(ino), this.#clock.monotonicMs()];
    if (nowMs < (habits?.keepsTurnsUntilMs ?? 0)) return false;
    this.#habits.set(ino, { restsUntilMs: habits?.restsUntilMs ?? 0, keepsTurnsUntilMs: nowMs + pauseMs });
    return true;
  }

  /** After a pause in its writes, a read asks the server whether the whole file would be better. */
  isWriting(wroteMs: number): boolean {
    return this.#clock.monotonicMs() < wroteMs + pauseMs;
  }
}
