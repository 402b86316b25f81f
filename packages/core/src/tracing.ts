/**
 * The port for traces. A process has at most one tracer, so no part needs it as a parameter.
 *
 * Invariant: without a tracer, a place that can make a span costs one comparison. So write
 * `currentSpan()?.child(name, fields)`, which does not even build the fields then.
 * Fields never hold names, paths or owners of files (docs/operating/traces.md).
 */
export type SpanFields = Readonly<Record<string, string | number>>;

export interface Span {
  /** What the next process gets (trace-format.ts). Null: that one may be too old for it. */
  readonly context: Uint8Array | null;
  /** Null above the limit of spans. `isCall`: it waits for another process. */
  child(name: string, fields: SpanFields, isCall?: boolean): Span | null;
  /** Only the first call counts. Of an error only the code is kept. */
  end(error?: unknown): void;
}

export interface SpanCounts {
  exported: number;
  /** Above the limit for a second; while the queue was full; not taken by the collector. */
  readonly dropped: Record<"limit" | "queue" | "collector", number>;
}

export interface Tracer {
  readonly counts: Readonly<SpanCounts>;
  /** The span for which this code runs, also after an `await`. Null once it has ended. */
  readonly current: Span | null;
  /** Whether the next call gets a trace. */
  samples(): boolean;
  /** Begins a trace. */
  begin(name: string, fields: SpanFields): Span | null;
  /** Goes on with a trace of another process. `isLast`: its spans have no `context`. */
  follow(context: Uint8Array, name: string, fields: SpanFields, isLast?: boolean): Span | null;
  within<Result>(span: Span | null, work: () => Result): Result;
}

export const tracing: { tracer: Tracer | null } = { tracer: null };

export function currentSpan(): Span | null {
  return tracing.tracer === null ? null : tracing.tracer.current;
}

/** Makes the span the current one of `work`. With null, `work` belongs to no trace. */
export function withinSpan<Result>(span: Span | null, work: () => Result): Result {
  return tracing.tracer === null ? work() : tracing.tracer.within(span, work);
}

/** As `endWith`. Returns the same promise. */
export function spanning<Result>(span: Span | null | undefined, work: Promise<Result>): Promise<Result> {
  if (span !== null && span !== undefined) endWith(span, work);
  return work;
}

/** Ends the span when the work has settled. */
export function endWith(span: Span | null, work: Promise<unknown>): void {
  work.then(
    () => span?.end(),
    (reason: unknown) => span?.end(reason),
  );
}
