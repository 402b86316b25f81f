/**
 * Holds the keys of a tenant to its limits. The servers see one session for all keys of a gateway,
 * so they cannot do that.
 */
import type { GatewayTenant } from "@cfs/api";
import { pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";

/** After a pause, the work of this time may begin at once. */
const burstMs = 200;
/** Clients repeat a refused request later, and meanwhile it holds no connection. */
const waitMsMax = 5_000;

/** Work may begin when the earlier work is paid for, so a piece of any size can pass. */
class Pace {
  #perSec = 0;
  #paidAtMs = -Infinity;

  /** 0: no limit. A new limit forgives the debt, as on the servers. */
  waitMs(perSec: number, nowMs: number): number {
    if (perSec !== this.#perSec) [this.#perSec, this.#paidAtMs] = [perSec, -Infinity];
    return Math.max(0, this.#paidAtMs - nowMs);
  }

  spend(amount: number, nowMs: number): void {
    if (this.#perSec > 0) this.#paidAtMs = Math.max(this.#paidAtMs, nowMs - burstMs) + (amount * 1000) / this.#perSec;
  }
}

export class TenantRates {
  readonly #clock: Pick<Clock, "after" | "monotonicMs">;
  readonly #paces: Map<string, { readonly requests: Pace; readonly bytes: Pace }> = new Map();
  /** For how long requests have waited, together. */
  heldMs = 0;

  constructor(clock: Pick<Clock, "after" | "monotonicMs">) {
    this.#clock = clock;
  }

  /** Throws SlowDown if the request would wait for long. */
  request({ id, opsPerSec, bytesPerSec }: GatewayTenant): Awaitable<void> {
    const [{ requests, bytes }, nowMs] = [this.#pacesOf(id), this.#clock.monotonicMs()];
    if (Math.max(requests.waitMs(opsPerSec, nowMs), bytes.waitMs(bytesPerSec, nowMs)) > waitMsMax)
      throw new S3Error("SlowDown", "The tenant of this access key is above its rate limit.");
    return this.#pass(requests, opsPerSec, 1);
  }

  bytes({ id, bytesPerSec }: GatewayTenant, countBytes: number): Awaitable<void> {
    return this.#pass(this.#pacesOf(id).bytes, bytesPerSec, countBytes);
  }

  #pacesOf(id: string): { readonly requests: Pace; readonly bytes: Pace } {
    const paces = this.#paces.get(id) ?? { requests: new Pace(), bytes: new Pace() };
    this.#paces.set(id, paces);
    return paces;
  }

  #pass(pace: Pace, perSec: number, amount: number): Awaitable<void> {
    const nowMs = this.#clock.monotonicMs();
    const waitMs = pace.waitMs(perSec, nowMs);
    pace.spend(amount, nowMs);
    this.heldMs += waitMs;
    return waitMs === 0 ? undefined : pause(this.#clock, waitMs);
  }
}
