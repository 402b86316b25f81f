/**
 * Ended spans on their way to the collector.
 *
 * Invariants: nobody waits for the collector, except a stop. At most one batch is under way and
 * `queuedMax` spans wait. Each span is counted as exported or as dropped.
 */
import { waitAtMost } from "@cfs/core";
import type { Clock, ErrorCode, Logger, SpanCounts, SpanFields } from "@cfs/core";

/** Ids are in hex, and times on the monotonic clock. */
export interface EndedSpan {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentId: string | null;
  readonly name: string;
  readonly kind: "internal" | "server" | "client";
  readonly fields: SpanFields;
  readonly beginMs: number;
  readonly endMs: number;
  readonly errorCode: ErrorCode | null;
}

export interface SpanQueueParts {
  /** Resolves with null, or with why the spans are lost. Never rejects. */
  readonly send: (spans: readonly EndedSpan[]) => Promise<string | null>;
  readonly clock: Pick<Clock, "after">;
  readonly logger: Logger;
}

type DropCause = keyof SpanCounts["dropped"];

export const queuedMax = 8_192;
export const batchMax = 512;
const gatherMs = 1_000;
const closeMs = 3_000;

const nextSteps: Readonly<Record<DropCause, string>> = {
  limit: "lower --trace-ratio of the mounts and gateways, or raise --trace-limit",
  queue: "check that the collector runs and keeps up",
  collector: "check that the collector runs, and takes OTLP by HTTP at this endpoint",
};

export class SpanQueue {
  readonly counts: SpanCounts = { exported: 0, dropped: { limit: 0, queue: 0, collector: 0 } };
  readonly #parts: SpanQueueParts;
  readonly #spans: EndedSpan[] = [];
  #sentCount = 0;
  #sending: Promise<void> | null = null;
  #cancelGather: (() => void) | null = null;
  #isClosing = false;

  constructor(parts: SpanQueueParts) {
    this.#parts = parts;
  }

  add(span: EndedSpan): void {
    if (this.#spans.length >= queuedMax) return this.drop("queue", 1);
    this.#spans.push(span);
    this.#plan();
  }

  /** The log hears of each cause once. */
  drop(cause: DropCause, count: number, reason = ""): void {
    if (this.counts.dropped[cause] === 0)
      this.#parts.logger.warn("spans of traces are dropped", { cause, ...(reason !== "" && { reason }), next: nextSteps[cause] });
    this.counts.dropped[cause] += count;
  }

  #plan(): void {
    if (this.#sending !== null || this.#spans.length === 0) return;
    if (this.#isClosing || this.#spans.length >= batchMax) this.#start();
    else this.#cancelGather ??= this.#parts.clock.after(gatherMs, () => this.#start());
  }

  #start(): void {
    this.#cancelGather?.();
    this.#cancelGather = null;
    const batch = this.#spans.splice(0, batchMax);
    this.#sentCount = batch.length;
    this.#sending = this.#parts.send(batch).then((failure) => {
      if (failure === null) this.counts.exported += this.#sentCount;
      else if (this.#sentCount > 0) this.drop("collector", this.#sentCount, failure);
      [this.#sending, this.#sentCount] = [null, 0];
      this.#plan();
    });
  }

  async #drain(): Promise<void> {
    while (this.#sending !== null) await this.#sending;
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    this.#plan();
    await waitAtMost(this.#parts.clock, closeMs, this.#drain());
    const leftCount = this.#spans.splice(0).length + this.#sentCount;
    this.#sentCount = 0;
    if (leftCount > 0) this.drop("collector", leftCount, `it did not answer within ${closeMs / 1000} s of the stop`);
  }
}
