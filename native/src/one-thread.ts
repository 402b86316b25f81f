/** Calls that can hang take turns, so they leave the other threads of Node's pool to drives. */
import { CfsError } from "@cfs/core";

const waitingMax = 1024;

export class OneThread {
  #last: Promise<unknown> = Promise.resolve();
  #waitingCount = 0;

  run<Result>(what: string, work: () => Promise<Result>): Promise<Result> {
    if (this.#waitingCount >= waitingMax) return Promise.reject(new CfsError("AGAIN", `${waitingMax} calls wait for ${what} already`));
    this.#waitingCount++;
    const result = this.#last.then(work);
    const end = (): number => this.#waitingCount--;
    this.#last = result.then(end, end);
    return result;
  }
}
