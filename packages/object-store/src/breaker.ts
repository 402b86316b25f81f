/**
 * A circuit breaker: repeats requests that fail, and spares a store that is down.
 *
 * After three failures in a row only one request at a time goes out, with growing pauses. The
 * others wait. When the store has failed for `patienceMs`, they fail at once instead.
 */
import { CfsError, pause } from "@cfs/core";
import type { Clock } from "@cfs/core";

const failuresToOpen = 3;
const attemptsMax = 12;
const pauseMinMs = 50;
const pauseMaxMs = 5_000;
const patienceMs = 20_000;

export class Breaker {
  readonly #clock: Clock;
  #failure: { readonly error: CfsError; readonly count: number; readonly sinceMs: number; readonly probeMs: number } | null = null;
  #answeredMs = 0;
  #isProbing = false;
  #isClosed = false;
  failureCount = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Why the breaker is open; null while requests pass. */
  get problem(): CfsError | null {
    return this.#failure !== null && this.#failure.count >= failuresToOpen ? this.#failure.error : null;
  }

  async run<Result>(request: () => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      while (!this.#mayPass()) await pause(this.#clock, pauseMinMs);
      const isProbe = this.problem !== null;
      this.#isProbing ||= isProbe;
      const beganMs = this.#clock.monotonicMs();
      try {
        const result = await request();
        this.#failure = null;
        this.#answeredMs = this.#clock.monotonicMs();
        return result;
      } catch (reason) {
        const error = CfsError.from(reason);
        // Requests that were under way when the breaker opened do not lengthen its pause.
        if (isProbe || this.problem === null) this.#failed(error, beganMs);
        this.failureCount++;
        if (error.code !== "UNREACHABLE" || attempt === attemptsMax) throw error;
      } finally {
        if (isProbe) this.#isProbing = false;
      }
    }
  }

  #mayPass(): boolean {
    if (this.#isClosed) throw new CfsError("INTERRUPTED", "the server closes its connection to the bucket");
    const nowMs = this.#clock.monotonicMs();
    if (this.#failure === null || this.problem === null || (!this.#isProbing && nowMs >= this.#failure.probeMs)) return true;
    if (nowMs - this.#failure.sinceMs > patienceMs) throw this.#failure.error;
    return false;
  }

  #failed(error: CfsError, beganMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const { count = 0, sinceMs = Math.max(beganMs, this.#answeredMs) } = this.#failure ?? {};
    this.#failure = {
      error,
      count: Math.max(count + 1, nowMs - sinceMs > patienceMs ? failuresToOpen : 0),
      sinceMs,
      probeMs: nowMs + Math.min(pauseMaxMs, pauseMinMs * 2 ** count),
    };
  }

  close(): void {
    this.#isClosed = true;
  }
}
