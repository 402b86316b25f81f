/**
 * Joins the tracer, its queue and the thread that exports. In a thread, the libraries take no time
 * from the event loop, an error in them ends no server, and a stop can cut a request off.
 */
import { Worker } from "node:worker_threads";
import { systemClock, tracing } from "@cfs/core";
import type { Logger, SpanFields } from "@cfs/core";
import type { ExportBatch, ExportStart } from "./export-thread.ts";
import type { TraceSettings } from "./settings.ts";
import { SpanMaker } from "./span-maker.ts";
import { SpanQueue } from "./span-queue.ts";
import type { EndedSpan } from "./span-queue.ts";

/** `Date.now()` has whole milliseconds. A larger difference means that the clock was set. */
const clockStepMs = 2;

class ExportThread {
  readonly #worker: Worker;
  #answer: (failure: string | null) => void = () => undefined;
  #failure: string | null = null;
  #originMs: number = performance.timeOrigin;

  constructor(workerData: ExportStart) {
    this.#worker = new Worker(new URL("./export-thread.ts", import.meta.url), { workerData });
    this.#worker.on("message", (failure: string | null) => this.#answer(failure));
    this.#worker.on("error", (reason) => this.#answer((this.#failure = `the exporter has ended: ${String(reason)}`)));
    this.#worker.unref();
  }

  /** One call at a time. */
  send(spans: readonly EndedSpan[]): Promise<string | null> {
    if (this.#failure !== null) return Promise.resolve(this.#failure);
    const originMs = Date.now() - performance.now();
    if (Math.abs(originMs - this.#originMs) > clockStepMs) this.#originMs = originMs;
    this.#worker.postMessage({ spans, originMs: this.#originMs } satisfies ExportBatch, []);
    return new Promise((resolve) => (this.#answer = resolve));
  }

  /** The process stays until the thread has ended. */
  async closeAfter(last: Promise<void>): Promise<void> {
    this.#worker.ref();
    await last;
    await this.#worker.terminate();
  }
}

export function runTraces(logger: Logger, settings: TraceSettings, service: string, fields: SpanFields): AsyncDisposable {
  const { url, ratio, spansPerSecondMax } = settings;
  const clock = systemClock();
  const thread = new ExportThread({ url, service, fields });
  const queue = new SpanQueue({ send: (spans) => thread.send(spans), clock, logger });
  tracing.tracer = new SpanMaker({ clock, queue }, settings);
  logger.info("traces are on", { collector: new URL(url).origin, ratio, spansPerSecondMax });
  return {
    [Symbol.asyncDispose]() {
      tracing.tracer = null;
      return thread.closeAfter(queue.close());
    },
  };
}
