/**
 * Notices when several clients keep the event loop busy. Then another thread sends the replies.
 * For one client, or for rare calls, that would only add a wake-up to each reply.
 */

/** A longer pause between two replies shows that the event loop has time. */
const busyGapMs = 0.3;
const scoreMax = 32;

export class Crowd {
  #score = 0;
  #lastClient: object | null = null;
  #lastMs = 0;

  /** Returns whether there is a crowd. */
  noteReply(client: object, nowMs: number): boolean {
    const isBusy = client !== this.#lastClient && nowMs - this.#lastMs < busyGapMs;
    this.#score = Math.max(0, Math.min(scoreMax, this.#score + (isBusy ? 1 : -1)));
    this.#lastClient = client;
    this.#lastMs = nowMs;
    return 2 * this.#score > scoreMax;
  }
}
