/**
 * Holds the keys of a tenant to its limits. The servers see one session for all keys of a gateway,
 * so they cannot do that.
 */
import type { GatewayTenant } from "@cfs/api";
import { pause, TokenBucket } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";

/** After a pause, the work of this time may begin at once. */
const burstMs = 200;
/** Clients repeat a refused request later, and meanwhile it holds no connection. */
const waitMsMax = 5_000;

interface Limits {
  readonly requests: TokenBucket;
  readonly bytes: TokenBucket;
}

/** A new limit forgives the debt, as on the servers. */
function waitMsOf(limit: TokenBucket, perSec: number, nowMs: number): number {
  if (!limit.hasRate(perSec)) limit.set(perSec, nowMs);
  return limit.waitMs(nowMs);
}

export class TenantRates {
  readonly #clock: Pick<Clock, "after" | "monotonicMs">;
  readonly #limits: Map<string, Limits> = new Map();
  /** For how long requests have waited, together. */
  heldMs = 0;

  constructor(clock: Pick<Clock, "after" | "monotonicMs">) {
    this.#clock = clock;
  }

  /** Throws SlowDown if the request would wait for long. */
  request({ id, opsPerSec, bytesPerSec }: GatewayTenant): Awaitable<void> {
    const [{ requests, bytes }, nowMs] = [this.#limitsOf(id), this.#clock.monotonicMs()];
    if (Math.max(waitMsOf(requests, opsPerSec, nowMs), waitMsOf(bytes, bytesPerSec, nowMs)) > waitMsMax)
      throw new S3Error("SlowDown", "The tenant of this access key is above its rate limit.");
    return this.#pass(requests, opsPerSec, 1);
  }

  bytes({ id, bytesPerSec }: GatewayTenant, countBytes: number): Awaitable<void> {
    return this.#pass(this.#limitsOf(id).bytes, bytesPerSec, countBytes);
  }

  #limitsOf(id: string): Limits {
    const limits = this.#limits.get(id) ?? { requests: new TokenBucket(burstMs), bytes: new TokenBucket(burstMs) };
    this.#limits.set(id, limits);
    return limits;
  }

  #pass(limit: TokenBucket, perSec: number, amount: number): Awaitable<void> {
    const nowMs = this.#clock.monotonicMs();
    const waitMs = waitMsOf(limit, perSec, nowMs);
    limit.spend(amount, nowMs);
    this.heldMs += waitMs;
    return waitMs === 0 ? undefined : pause(this.#clock, waitMs);
  }
}
