/**
 * Confirms for many callers at once that this node leads the first shard. The lease of a resting
 * leader has short gaps, in which each pong and each licence would begin a round of heartbeats.
 *
 * Invariant: a caller never relies on a round that began before its call.
 */
import { firstGroup } from "@cfs/engine";
import type { Replicas } from "@cfs/engine";

type Driver = Pick<Replicas["driver"], "holdsLease" | "readIndex">;

export class LeadChecks {
  readonly #driver: Driver;
  #running: Promise<unknown> | null = null;
  #next: Promise<unknown> | null = null;

  constructor(driver: Driver) {
    this.#driver = driver;
  }

  /** Resolves if this node has led at some moment since the call. */
  confirm(): Promise<unknown> {
    if (this.#running === null) return (this.#running = this.#driver.readIndex(firstGroup).finally(() => (this.#running = null)));
    return (this.#next ??= Promise.allSettled([this.#running]).then(() => {
      this.#next = null;
      return this.#driver.holdsLease(firstGroup) ? undefined : this.confirm();
    }));
  }
}
