/** Lets many calls run together, or one alone. Calls that wait keep their order. */
import { Fifo } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";

export class Gate {
  readonly #waiting = new Fifo<{ readonly isAlone: boolean; readonly enter: () => void }>();
  #runningCount = 0;
  #isTaken = false;

  /** Makes no promise if nothing waits. */
  together<T>(work: () => Awaitable<T>): Awaitable<T> {
    if (this.#isTaken || this.#waiting.first !== undefined) return this.#queue(false, work);
    const result = work();
    if (!(result instanceof Promise)) return result;
    this.#runningCount++;
    result.then(this.#leave, this.#leave);
    return result;
  }

  alone<T>(work: () => Awaitable<T>): Promise<T> {
    return this.#queue(true, work);
  }

  async #queue<T>(isAlone: boolean, work: () => Awaitable<T>): Promise<T> {
    await new Promise<void>((enter) => {
      this.#waiting.push({ isAlone, enter });
      this.#admit();
    });
    try {
      return await work();
    } finally {
      this.#leave();
    }
  }

  readonly #leave = (): void => {
    this.#runningCount--;
    this.#isTaken = false;
    this.#admit();
  };

  #admit(): void {
    for (let next = this.#waiting.first; next !== undefined && !this.#isTaken; next = this.#waiting.first) {
      if (next.isAlone && this.#runningCount > 0) return;
      this.#waiting.shift();
      this.#runningCount++;
      this.#isTaken = next.isAlone;
      next.enter();
    }
  }
}
