/**
 * The tracer of a process: samples calls, makes spans, and knows the current one.
 *
 * Invariant: no more spans begin in a second than the limit says, whoever asks for them.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { randomBytes } from "node:crypto";
import { CfsError, traceContextBytes, traceIdBytes } from "@cfs/core";
import type { Clock, Span, SpanCounts, SpanFields, Tracer } from "@cfs/core";
import type { TraceSettings } from "./settings.ts";
import type { EndedSpan, SpanQueue } from "./span-queue.ts";

export interface SpanMakerParts {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly queue: Pick<SpanQueue, "add" | "drop" | "counts">;
}

type Beginning = Pick<EndedSpan, "traceId" | "parentId" | "name" | "kind" | "fields">;

const idPoolBytes = 4096;

class OpenSpan implements Span {
  readonly #maker: SpanMaker;
  readonly #begun: Omit<EndedSpan, "endMs" | "errorCode">;
  readonly #isLast: boolean;
  isEnded = false;

  constructor(maker: SpanMaker, begun: Omit<EndedSpan, "endMs" | "errorCode">, isLast: boolean) {
    this.#maker = maker;
    this.#begun = begun;
    this.#isLast = isLast;
  }

  get context(): Uint8Array | null {
    return this.#isLast ? null : Buffer.from(this.#begun.traceId + this.#begun.spanId, "hex");
  }

  child(name: string, fields: SpanFields, isCall = false): Span | null {
    const { traceId, spanId: parentId } = this.#begun;
    return this.#maker.open({ traceId, parentId, name, kind: isCall ? "client" : "internal", fields }, this.#isLast);
  }

  end(error?: unknown): void {
    if (this.isEnded) return;
    this.isEnded = true;
    const { clock, queue } = this.#maker.parts;
    const errorCode = error === undefined ? null : error instanceof CfsError ? error.code : "IO";
    queue.add({ ...this.#begun, endMs: clock.monotonicMs(), errorCode });
  }
}

export class SpanMaker implements Tracer {
  readonly parts: SpanMakerParts;
  readonly #settings: Omit<TraceSettings, "url">;
  readonly #current = new AsyncLocalStorage<Span | null>();
  #second = 0;
  #begunCount = 0;
  #ids: Buffer = Buffer.alloc(0);

  constructor(parts: SpanMakerParts, settings: Omit<TraceSettings, "url">) {
    this.parts = parts;
    this.#settings = settings;
  }

  get counts(): SpanCounts {
    return this.parts.queue.counts;
  }

  /** A timer or connection that a sampled call has made keeps its span for good. */
  get current(): Span | null {
    const span = this.#current.getStore() ?? null;
    return span instanceof OpenSpan && span.isEnded ? null : span;
  }

  within<Result>(span: Span | null, work: () => Result): Result {
    return (this.#current.getStore() ?? null) === span ? work() : this.#current.run(span, work);
  }

  samples(): boolean {
    return Math.random() < this.#settings.ratio;
  }

  begin(name: string, fields: SpanFields): Span | null {
    return this.open({ traceId: this.#newId(traceIdBytes), parentId: null, name, kind: "server", fields }, false);
  }

  follow(context: Uint8Array, name: string, fields: SpanFields, isLast = false): Span | null {
    const ids = Buffer.from(context);
    const [traceId, parentId] = [ids.toString("hex", 0, traceIdBytes), ids.toString("hex", traceIdBytes)];
    // A collector may reject a whole batch for an id of zeros.
    if (/^0+$/.test(traceId) || /^0+$/.test(parentId)) return null;
    return this.open({ traceId, parentId, name, kind: "server", fields }, isLast);
  }

  open(beginning: Beginning, isLast: boolean): Span | null {
    const beginMs = this.parts.clock.monotonicMs();
    const second = Math.floor(beginMs / 1000);
    if (second !== this.#second) [this.#second, this.#begunCount] = [second, 0];
    if (++this.#begunCount <= this.#settings.spansPerSecondMax)
      return new OpenSpan(this, { ...beginning, spanId: this.#newId(traceContextBytes - traceIdBytes), beginMs }, isLast);
    this.parts.queue.drop("limit", 1);
    return null;
  }

  #newId(lengthBytes: number): string {
    if (this.#ids.length < lengthBytes) this.#ids = randomBytes(idPoolBytes);
    const id = this.#ids.toString("hex", 0, lengthBytes);
    this.#ids = this.#ids.subarray(lengthBytes);
    return id;
  }
}
