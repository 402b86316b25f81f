/**
 * Metrics that are read from their parts when somebody scrapes, so nothing is kept twice.
 *
 * Source: the text format of Prometheus. Buckets are cumulative and end with +Inf.
 */
import { latencyBounds, shownText, tracing } from "@cfs/core";
import type { LatencyFigures } from "@cfs/core";
import { collectDefaultMetrics, Registry } from "prom-client";
import { LoopLag } from "./loop-lag.ts";

type Labels = Readonly<Record<string, string | number>>;
/** One value, or one for each set of labels. Null: the metric has no value now. */
type Read<Value> = () => Value | null | readonly (readonly [Labels, Value])[];

interface Sample {
  readonly metricName: string;
  readonly labels: Labels;
  readonly value: number;
}

function shownLabels(labels: Labels): Labels {
  return Object.fromEntries(Object.entries(labels).map(([name, value]) => [name, shownText(String(value))]));
}

function latencySamples(name: string, labels: Labels, { counts, count, sumSeconds }: LatencyFigures): Sample[] {
  let below = 0;
  const bucket = (le: number | string, value: number): Sample => ({ metricName: `${name}_bucket`, labels: { ...labels, le }, value });
  return [
    ...latencyBounds.map((bound, index) => bucket(bound, (below += counts[index] ?? 0))),
    bucket("+Inf", count),
    { metricName: `${name}_sum`, labels, value: sumSeconds },
    { metricName: `${name}_count`, labels, value: count },
  ];
}

/** The library has no way to leave out its timer for the lag of the event loop. */
const unusedTimerMs = 3_600_000;

export class MetricSet {
  readonly #registry: Registry = new Registry();
  #lag: LoopLag | null = null;

  gauge(name: string, help: string, read: Read<number>): void {
    this.#add({ name, help, type: "gauge" }, read, (labels, value) => [{ metricName: name, labels, value }]);
  }

  /** `read` gives sums that only grow. */
  counter(name: string, help: string, read: Read<number>): void {
    this.#add({ name, help, type: "counter" }, read, (labels, value) => [{ metricName: name, labels, value }]);
  }

  latency(name: string, help: string, read: Read<LatencyFigures>): void {
    this.#add({ name, help, type: "histogram" }, read, (labels, figures) => latencySamples(name, labels, figures));
  }

  /**
   * The usual `process_…` and `nodejs_…` metrics, and those of traces. They keep a timer, so a
   * process adds them once.
   */
  addProcess(without: RegExp | null = null): void {
    collectDefaultMetrics({ register: this.#registry, eventLoopMonitoringPrecision: unusedTimerMs });
    this.#lag = new LoopLag();
    for (const { name, help, read } of this.#lag.gauges) {
      this.#registry.removeSingleMetric(name);
      this.gauge(name, help, read);
    }
    for (const { name } of this.#registry.getMetricsAsArray()) if (without?.test(name) === true) this.#registry.removeSingleMetric(name);
    this.counter("cfs_trace_spans_exported_total", "Spans that the collector has taken", () => tracing.tracer?.counts.exported ?? null);
    this.counter("cfs_trace_spans_dropped_total", "Spans that are lost, by cause", () =>
      Object.entries(tracing.tracer?.counts.dropped ?? {}).map(([cause, count]) => [{ cause }, count]),
    );
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  text(): Promise<string> {
    this.#lag?.cut();
    return this.#registry.metrics();
  }

  #add<Value>(
    head: { readonly name: string; readonly help: string; readonly type: string },
    read: Read<Value>,
    samplesOf: (labels: Labels, value: Value) => Sample[],
  ): void {
    const values = (): Sample[] => {
      const found = read();
      if (found === null) return [];
      const rows = (Array.isArray(found) ? found : [[{}, found]]) as readonly (readonly [Labels, Value])[];
      return rows.flatMap(([labels, value]) => samplesOf(shownLabels(labels), value));
    };
    // The registry asks only for `name` and `get`, but its type knows only the library's classes.
    const metric = { name: head.name, get: async () => ({ ...head, values: values() }) };
    this.#registry.registerMetric(metric as unknown as Parameters<Registry["registerMetric"]>[0]);
  }
}
