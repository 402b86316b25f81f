/** Counts the bytes of all lanes of a link, and keeps what they send below its limit. */
import { TokenBucket } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { frameBytesMax } from "./frame-format.ts";

/** Timers are late, so the link may catch up on so much time. */
const burstMs = 50;

export class Traffic {
  /** 0: no limit. */
  bytesPerSec = 0;
  sentBytes = 0;
  receivedBytes = 0;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #bucket = new TokenBucket(burstMs);

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** A slow link has short frames, so that no lane is silent for long. */
  get frameBytes(): number {
    return Math.min(frameBytesMax, Math.max(4096, Math.floor(this.bytesPerSec / 64) || frameBytesMax));
  }

  /** Returns how long these bytes have to wait. */
  reserve(bytes: number): number {
    this.sentBytes += bytes;
    if (this.bytesPerSec === 0) return 0;
    const nowMs = this.#clock.monotonicMs();
    this.#bucket.changeRate(this.bytesPerSec, nowMs);
    return this.#bucket.reserve(bytes, nowMs);
  }
}
