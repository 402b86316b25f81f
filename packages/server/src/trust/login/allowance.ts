/** Limits how often each sender does a thing, so that one cannot use up the share of all. */
import { CfsError, RecentMap } from "@cfs/core";
import type { Clock } from "@cfs/core";

const sendersMax = 8_192;

export class Allowance {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #perMinute: number;
  readonly #used: RecentMap<string, { readonly minute: number; readonly count: number }> = new RecentMap(sendersMax);

  constructor(clock: Pick<Clock, "monotonicMs">, perMinute: number) {
    this.#clock = clock;
    this.#perMinute = perMinute;
  }

  /** Throws AGAIN. */
  take(sender: string): void {
    const minute = Math.floor(this.#clock.monotonicMs() / 60_000);
    const used = this.#used.get(sender);
    const count = used?.minute === minute ? used.count : 0;
    if (count >= this.#perMinute)
      throw new CfsError("AGAIN", `${sender} has asked ${count} times in this minute`, { details: { next: "try again in a minute" } });
    this.#used.set(sender, { minute, count: count + 1 });
  }
}
