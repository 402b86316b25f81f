/** `--http` of mounts, gateways and pools. */
import type { Address } from "@cfs/core";
import { Option } from "commander";
import { parseMetrics } from "../nfs/values.ts";
import { flag } from "./parse.ts";

export interface HttpFlags {
  readonly http?: Address;
}

export function httpOption(flags = "--http <address>"): Option {
  const help = "serve /metrics for Prometheus at HOST:PORT, without encryption (default: off)";
  return new Option(flags, help).argParser(flag(parseMetrics));
}
