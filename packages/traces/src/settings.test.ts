/** Which flags and variables turn traces on. Nothing is sent here. */
import { silentLogger, UsageError } from "@cfs/core";
import fc from "fast-check";
import { expect, test, vi } from "vitest";
import { parseTraceEndpoint, parseTraceRatio, settingsOf } from "./settings.ts";

const base = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://collector.test:4318" };
const on = { url: "http://collector.test:4318/v1/traces", ratio: 0.001, spansPerSecondMax: 1000 };

test.each([
  [{}, null],
  [{ OTEL_TRACES_EXPORTER: "otlp", OTEL_TRACES_SAMPLER: "always_on", OTEL_EXPORTER_OTLP_ENDPOINT: " " }, null],
  [{ ...base, OTEL_SDK_DISABLED: "TRUE" }, null],
  [{ ...base, OTEL_TRACES_EXPORTER: "none" }, null],
  [base, on],
  [
    { ...base, OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "https://other.test/as-it-is" },
    { ...on, url: "https://other.test/as-it-is" },
  ],
  [{ ...base, OTEL_EXPORTER_OTLP_PROTOCOL: "grpc", OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: "http/protobuf" }, on],
  [
    { ...base, OTEL_TRACES_SAMPLER: "parentbased_traceidratio", OTEL_TRACES_SAMPLER_ARG: "0.25" },
    { ...on, ratio: 0.25 },
  ],
  [
    { ...base, OTEL_TRACES_SAMPLER: "always_off" },
    { ...on, ratio: 0 },
  ],
])("the variables %j", (environment, expected) => {
  expect(settingsOf(silentLogger, {}, environment)).toEqual(expected);
});

test.each(["http://flag.test/a", "http://flag.test/a/", "http://flag.test/a/v1/traces"])("the flag %s goes first", (traceEndpoint) => {
  const environment = { ...base, OTEL_SDK_DISABLED: "true", OTEL_TRACES_SAMPLER: "xray" };
  const settings = settingsOf(silentLogger, { traceEndpoint, traceRatio: 0.5, traceLimit: 7 }, environment);
  expect(settings).toEqual({ url: "http://flag.test/a/v1/traces", ratio: 0.5, spansPerSecondMax: 7 });
});

test.each([
  ["OTEL_EXPORTER_OTLP_ENDPOINT", "user:hidden@collector.test:4318"],
  ["OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"],
  ["OTEL_TRACES_SAMPLER", "xray"],
  ["OTEL_TRACES_SAMPLER_ARG", "5%"],
])("%s=%s turns traces off, and the log names the variable", (name, value) => {
  const warn = vi.fn<() => void>();
  expect(settingsOf({ ...silentLogger, warn }, {}, { ...base, [name]: value })).toBeNull();
  expect(JSON.stringify(warn.mock.calls)).toContain(`"traces are off",{"reason":"${name}: `);
  expect(JSON.stringify(warn.mock.calls)).not.toContain("hidden");
});

test("a flag takes no password, and no ratio above 1", () => {
  expect(() => parseTraceEndpoint("http://user:word@collector.test")).toThrow("OTEL_EXPORTER_OTLP_HEADERS");
  for (const text of ["1.1", "-0.5", "", "0x1", "NaN"]) expect(() => parseTraceRatio(text)).toThrow(UsageError);
});

test("any text in the variables gives usable settings or none", () => {
  const text = fc.oneof(
    fc.string(),
    fc.double().map(String),
    fc.string({ unit: "binary" }).map((rest) => `http://${rest}`),
  );
  fc.assert(
    fc.property(text, text, (endpoint, ratio) => {
      const settings = settingsOf(silentLogger, {}, { OTEL_EXPORTER_OTLP_ENDPOINT: endpoint, OTEL_TRACES_SAMPLER_ARG: ratio }) ?? on;
      expect([URL.canParse(settings.url), settings.ratio >= 0 && settings.ratio <= 1]).toEqual([true, true]);
    }),
  );
});
