/**
 * Answers the pings of one connection, also those that have not arrived yet.
 *
 * Pings travel behind the writes of the mount, so slow drives or a slow network delay them. The
 * server keeps the leases meanwhile, and reports that in pongs of its own. They carry the time of
 * an earlier ping, plus the time that has passed here since it arrived.
 * Invariant: the mount's clock had reached the time of a pong when the server last heard the mount.
 */

/** A mount sends a ping every second. */
const lateMs = 1_200;
/** NTP can change the speed of each clock by 0.05 %. */
const clockRateMin = 0.999;

export class Pongs {
  readonly #send: (sentMs: number) => void;
  /** From the clock of the server to that of the mount. The quickest ping gives the best value. */
  #offsetMs = Number.NEGATIVE_INFINITY;
  #answeredMs = 0;

  constructor(send: (sentMs: number) => void) {
    this.#send = send;
  }

  /** `sentMs` is a time of the mount, `heardMs` one of the server. */
  answer(sentMs: number, heardMs: number): void {
    this.#offsetMs = Math.max(this.#offsetMs, sentMs - heardMs * clockRateMin);
    this.#pong(sentMs);
  }

  /** The server counts the leases from `heardMs`. Sends a pong if a ping is overdue. */
  heard(heardMs: number): void {
    const mountMs = heardMs * clockRateMin + this.#offsetMs;
    if (mountMs >= this.#answeredMs + lateMs) this.#pong(Math.floor(mountMs));
  }

  #pong(sentMs: number): void {
    this.#answeredMs = Math.max(this.#answeredMs, sentMs);
    this.#send(sentMs);
  }
}
