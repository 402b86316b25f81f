/** Tells what a bed is doing: a line for each new task, and one every ten seconds. */
import { formatCount, formatDuration } from "@cfs/core";

const everyMs = 10_000;

export class Progress {
  readonly say: (line: string) => void;
  #task = { name: "", beganMs: 0, firstCount: 0, shownMs: 0 };

  constructor(say: (line: string) => void) {
    this.say = say;
  }

  /** A `totalCount` of 0 is unknown. */
  show(name: string, doneCount = 0, totalCount = 0): void {
    const nowMs = performance.now();
    if (name !== this.#task.name) {
      this.#task = { name, beganMs: nowMs, firstCount: doneCount, shownMs: nowMs };
      this.say(name);
    }
    if (nowMs < this.#task.shownMs + everyMs) return;
    this.#task.shownMs = nowMs;
    const seconds = (nowMs - this.#task.beganMs) / 1000;
    const rate = (doneCount - this.#task.firstCount) / seconds;
    const done = rate > 0 ? `, ${formatCount(doneCount)} at ${rate.toFixed(1)}/s` : "";
    const left =
      rate > 0 && totalCount > doneCount ? `, about ${formatDuration((totalCount - doneCount) / rate)} to ${formatCount(totalCount)}` : "";
    this.say(`${name}: ${formatDuration(seconds)}${done}${left}`);
  }
}
