/**
 * The arithmetic of every rate limit: a balance that grows with time, up to a burst. It can become
 * negative, so a piece of any size can pass, and the rate is exact over time.
 *
 * It reads no clock and sets no timer. Its owner decides whether work waits or is refused.
 */

export class TokenBucket {
  readonly #burstMs: number;
  /** 0: no limit, and the balance stays 0. */
  #perMs = 0;
  #balance = 0;
  #atMs = 0;

  /** After a pause, the work of `burstMs` may begin at once. A new bucket has no limit. */
  constructor(burstMs: number) {
    this.#burstMs = burstMs;
  }

  hasRate(perSecond: number): boolean {
    return this.#perMs === perSecond / 1000;
  }

  /** A debt ends when it would have ended before, so later work never passes work that waits. */
  changeRate(perSecond: number, nowMs: number): void {
    if (this.hasRate(perSecond)) return;
    const balanceMs = this.#perMs === 0 ? this.#burstMs : this.balance(nowMs) / this.#perMs;
    this.set(perSecond, nowMs, (balanceMs * perSecond) / 1000);
  }

  /** A rate of 0 is no limit. Default of `balance`: the bucket is full. */
  set(perSecond: number, nowMs: number, balance: number = Number.POSITIVE_INFINITY): void {
    this.#perMs = perSecond / 1000;
    this.#balance = perSecond === 0 ? 0 : Math.min(balance, this.#perMs * this.#burstMs);
    this.#atMs = nowMs;
  }

  balance(nowMs: number): number {
    return Math.min(this.#balance + (nowMs - this.#atMs) * this.#perMs, this.#perMs * this.#burstMs);
  }

  spend(amount: number, nowMs: number): void {
    if (this.#perMs === 0) return;
    this.#balance = this.balance(nowMs) - amount;
    this.#atMs = nowMs;
  }

  /** Spends, and returns the time until this and all earlier work is paid for. */
  reserve(amount: number, nowMs: number): number {
    this.spend(amount, nowMs);
    return this.waitMs(nowMs);
  }

  /** For what was spent elsewhere since the last call: the growth of that time pays for it. */
  spendLate(amount: number, nowMs: number): void {
    if (this.#perMs === 0) return;
    this.#balance -= amount;
    this.spend(0, nowMs);
  }

  /** The time until the debt is at most `debt`; 0 if it is. */
  waitMs(nowMs: number, debt = 0): number {
    return this.#perMs === 0 ? 0 : Math.max(0, -(this.balance(nowMs) + debt) / this.#perMs);
  }
}
