/** Turns traces on. Without an endpoint, nothing but this file and the settings is loaded. */
import type { Logger, SpanFields } from "@cfs/core";
import { settingsOf } from "./settings.ts";
import type { TraceOptions } from "./settings.ts";

export { parseTraceEndpoint, parseTraceLimit, parseTraceRatio, traceDefaults } from "./settings.ts";
export type { TraceOptions } from "./settings.ts";

export interface TracedProcess extends TraceOptions {
  /** The default of OTEL_SERVICE_NAME. */
  readonly service: string;
  /** For every span. */
  readonly fields?: SpanFields;
}

/** Null if traces are off. Disposing sends the last spans, for a few seconds at most. */
export async function startTraces(logger: Logger, options: TracedProcess): Promise<AsyncDisposable | null> {
  const settings = settingsOf(logger, options, process.env);
  return settings && (await import("./running-traces.ts")).runTraces(logger, settings, options.service, options.fields ?? {});
}
