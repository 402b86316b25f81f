/**
 * A balance that grows with time. Work may begin while it is not negative, and pays afterwards. So
 * a piece of any size can pass, and the rate is exact over time.
 */

/** After a pause, the work of this time may begin at once. It covers two rounds of reports. */
const burstMs = 200;

export class TokenBucket {
  /** 0: no limit, and the balance stays 0. */
  #perMs = 0;
  #balance = 0;
  #atMs = 0;

  /** Default of `balance`: the bucket is full. */
  set(perSecond: number, nowMs: number, balance: number = Number.POSITIVE_INFINITY): void {
    this.#perMs = perSecond / 1000;
    this.#balance = perSecond === 0 ? 0 : Math.min(balance, this.#perMs * burstMs);
    this.#atMs = nowMs;
  }

  balance(nowMs: number): number {
    return Math.min(this.#balance + (nowMs - this.#atMs) * this.#perMs, this.#perMs * burstMs);
  }

  spend(amount: number, nowMs: number): void {
    if (this.#perMs === 0) return;
    this.#balance = this.balance(nowMs) - amount;
    this.#atMs = nowMs;
  }

  /** For what was spent elsewhere since the last call: the growth of that time pays for it. */
  spendLate(amount: number, nowMs: number): void {
    if (this.#perMs === 0) return;
    this.#balance -= amount;
    this.spend(0, nowMs);
  }

  /** The time until the debt is at most `debt`; 0 if it is. */
  waitMs(nowMs: number, debt: number): number {
    return this.#perMs === 0 ? 0 : Math.max(0, -(this.balance(nowMs) + debt) / this.#perMs);
  }
}
