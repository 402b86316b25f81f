/** The flags by which servers, mounts and gateways send traces. */
import { parseTraceEndpoint, parseTraceLimit, parseTraceRatio, traceDefaults } from "@cfs/traces";
import type { Command } from "commander";
import { flag } from "./parse.ts";

/** A server only follows the traces that mounts and gateways begin. */
export function withServerTraceFlags(command: Command): Command {
  return command
    .option(
      "--trace-endpoint <url>",
      "send traces to this OpenTelemetry collector, such as http://HOST:4318 (default: OTEL_EXPORTER_OTLP_ENDPOINT, else off)",
      flag(parseTraceEndpoint),
    )
    .option("--trace-limit <count>", `spans in a second at most (default: ${traceDefaults.spansPerSecondMax})`, flag(parseTraceLimit));
}

export function withTraceFlags(command: Command): Command {
  return withServerTraceFlags(command).option(
    "--trace-ratio <ratio>",
    `the share of calls that get a trace, 0 to 1 (default: ${traceDefaults.ratio})`,
    flag(parseTraceRatio),
  );
}
