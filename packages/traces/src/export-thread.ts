/**
 * The thread that sends spans by OTLP. It answers each batch with null, or with why it is lost.
 * The library reads the variables for headers, certificates, compression and the time limit.
 */
import { hostname } from "node:os";
import { parentPort, workerData } from "node:worker_threads";
import { ownVersion } from "@cfs/core/own-version";
import type { SpanFields } from "@cfs/core";
import { SpanKind, SpanStatusCode, TraceFlags } from "@opentelemetry/api";
import type { HrTime, SpanContext } from "@opentelemetry/api";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-proto";
import { detectResources, resourceAttributesEnvDetector, resourceFromAttributes, serviceNameEnvDetector } from "@opentelemetry/resources";
import type { EndedSpan } from "./span-queue.ts";

export interface ExportStart {
  readonly url: string;
  readonly service: string;
  readonly fields: SpanFields;
}

export interface ExportBatch {
  readonly spans: readonly EndedSpan[];
  /** The wall time at which the monotonic clock was 0. */
  readonly originMs: number;
}

type ExportedSpan = Parameters<OTLPTraceExporter["export"]>[0][number];

const kinds = { internal: SpanKind.INTERNAL, server: SpanKind.SERVER, client: SpanKind.CLIENT } as const;
/** Programs expect these answers, so they do not mark a span as failed. */
const ordinaryCodes: ReadonlySet<string | null> = new Set([null, "NOT_FOUND", "NO_DATA", "EXISTS"]);

const start = workerData as ExportStart;
const exporter = new OTLPTraceExporter({ url: start.url });
const instrumentationScope = { name: "cfs", version: ownVersion() };
const resource = resourceFromAttributes({
  "service.name": start.service,
  "service.version": instrumentationScope.version,
  "host.name": hostname(),
  "process.pid": process.pid,
}).merge(detectResources({ detectors: [resourceAttributesEnvDetector, serviceNameEnvDetector] }));

function timeOf(ms: number): HrTime {
  return [Math.floor(ms / 1000), Math.floor((ms % 1000) * 1e6)];
}

function exported({ traceId, spanId, parentId, name, kind, fields, beginMs, endMs, errorCode }: EndedSpan, originMs: number): ExportedSpan {
  const contextOf = (id: string): SpanContext => ({ traceId, spanId: id, traceFlags: TraceFlags.SAMPLED });
  const own = Object.entries({ ...start.fields, ...fields }).map(([key, value]) => [`cfs.${key}`, value] as const);
  return {
    name,
    kind: kinds[kind],
    spanContext: () => contextOf(spanId),
    ...(parentId !== null && { parentSpanContext: { ...contextOf(parentId), isRemote: kind === "server" } }),
    startTime: timeOf(originMs + beginMs),
    endTime: timeOf(originMs + endMs),
    duration: timeOf(endMs - beginMs),
    status: { code: ordinaryCodes.has(errorCode) ? SpanStatusCode.UNSET : SpanStatusCode.ERROR },
    attributes: { ...Object.fromEntries(own), ...(errorCode !== null && { "error.type": errorCode }) },
    links: [],
    events: [],
    ended: true,
    resource,
    instrumentationScope,
    droppedAttributesCount: 0,
    droppedEventsCount: 0,
    droppedLinksCount: 0,
  };
}

parentPort?.on("message", ({ spans, originMs }: ExportBatch) =>
  exporter.export(
    spans.map((span) => exported(span, originMs)),
    ({ error }) => parentPort?.postMessage(error === undefined ? null : String(error).slice(0, 200), []),
  ),
);
