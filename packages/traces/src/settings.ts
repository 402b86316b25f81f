/**
 * Whether and where a process sends traces: flags go before the variables of OpenTelemetry.
 *
 * Invariant: there is no default endpoint. A variable that cfs cannot use turns traces off with a
 * warning, because it may be meant for other programs and must not keep a server from starting.
 */
import { countBetween, UsageError } from "@cfs/core";
import type { Logger } from "@cfs/core";

export interface TraceOptions {
  /** The base URL of a collector. */
  readonly traceEndpoint?: string | undefined;
  readonly traceRatio?: number | undefined;
  readonly traceLimit?: number | undefined;
}

export interface TraceSettings {
  /** With the path for traces. */
  readonly url: string;
  readonly ratio: number;
  readonly spansPerSecondMax: number;
}

type Environment = Readonly<Record<string, string | undefined>>;

export const traceDefaults = { ratio: 0.001, spansPerSecondMax: 1_000 } as const;
const urlLengthMax = 2_048;

export const parseTraceLimit: (text: string) => number = countBetween(1, 100_000);

export function parseTraceRatio(text: string): number {
  const ratio = /^(?:\d+(?:\.\d*)?|\.\d+)(?:e-?\d+)?$/i.test(text.trim()) ? Number(text) : Number.NaN;
  if (!(ratio <= 1)) throw new UsageError(`"${text}" is not a ratio from 0 to 1, such as 0.01`);
  return ratio;
}

/** The message leaves the text out, because it may hold a password. */
function parseUrl(text: string): URL {
  const url = text.length <= urlLengthMax && /^https?:\/\//i.test(text.trim()) ? URL.parse(text) : null;
  if (url === null) throw new UsageError(`expected the URL of a collector, such as http://HOST:4318, of up to ${urlLengthMax} characters`);
  return url;
}

export function parseTraceEndpoint(text: string): string {
  const url = parseUrl(text);
  if (url.username !== "" || url.password !== "")
    throw new UsageError("other users could see a password here; put it into OTEL_EXPORTER_OTLP_HEADERS");
  return url.href;
}

function withTracesPath(base: string): string {
  const url = parseUrl(base);
  url.pathname = url.pathname.replace(/(?:\/v1\/traces)?\/?$/, "/v1/traces");
  return url.href;
}

/** An empty variable counts as not set. */
function read<Value>(environment: Environment, name: string, parse: (text: string) => Value): Value | undefined {
  const text = environment[name]?.trim() ?? "";
  try {
    return text === "" ? undefined : parse(text);
  } catch (reason) {
    throw reason instanceof UsageError ? new UsageError(`${name}: ${reason.message}`) : reason;
  }
}

function mustBeProtobuf(protocol: string): true {
  if (protocol === "http/protobuf") return true;
  throw new UsageError("cfs sends only http/protobuf; name the HTTP port of the collector with --trace-endpoint");
}

function urlOf(environment: Environment): string | undefined {
  if (read(environment, "OTEL_SDK_DISABLED", (text) => /^true$/i.test(text)) === true) return undefined;
  if (read(environment, "OTEL_TRACES_EXPORTER", (text) => /\botlp\b/i.test(text)) === false) return undefined;
  const url =
    read(environment, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", (text) => parseUrl(text).href) ??
    read(environment, "OTEL_EXPORTER_OTLP_ENDPOINT", withTracesPath);
  if (url !== undefined && read(environment, "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", mustBeProtobuf) === undefined)
    read(environment, "OTEL_EXPORTER_OTLP_PROTOCOL", mustBeProtobuf);
  return url;
}

function ratioOf(environment: Environment): number {
  const sampler = read(environment, "OTEL_TRACES_SAMPLER", (text) => text.toLowerCase().replace(/^parentbased_/, ""));
  if (sampler === "always_on") return 1;
  if (sampler === "always_off") return 0;
  if (sampler !== undefined && sampler !== "traceidratio")
    throw new UsageError("OTEL_TRACES_SAMPLER: cfs knows always_on, always_off and traceidratio");
  return read(environment, "OTEL_TRACES_SAMPLER_ARG", parseTraceRatio) ?? (sampler === undefined ? traceDefaults.ratio : 1);
}

/** Null: traces are off. */
export function settingsOf(logger: Logger, options: TraceOptions, environment: Environment): TraceSettings | null {
  const { traceEndpoint, traceRatio, traceLimit } = options;
  try {
    const url = traceEndpoint === undefined ? urlOf(environment) : withTracesPath(traceEndpoint);
    if (url !== undefined)
      return { url, ratio: traceRatio ?? ratioOf(environment), spansPerSecondMax: traceLimit ?? traceDefaults.spansPerSecondMax };
    if ((traceRatio ?? traceLimit) !== undefined) throw new UsageError("no collector is named; add --trace-endpoint URL");
  } catch (reason) {
    if (!(reason instanceof UsageError)) throw reason;
    logger.warn("traces are off", { reason: reason.message });
  }
  return null;
}
