/** The flags for the limits of a tenant or a machine. The server checks their ranges. */
import type { Command } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { countBetween, flag, orNoLimit, orNone, parseDuration, parseRate } from "../input/parse.ts";

export interface LimitFlags extends ServerFlags {
  readonly rate?: number;
  readonly ops?: number;
  readonly weight?: number;
  readonly latency?: number;
}

function parseLatency(text: string): number {
  return Math.min(parseDuration(text), 0xffff_ffff);
}

export function withLimitFlags(command: Command): Command {
  return command
    .option("--rate <rate>", "bytes a second, from 64K to 1T, or none", flag(orNoLimit(parseRate)))
    .option("--ops <count>", "operations a second, from 10 on, or none", flag(orNoLimit(countBetween(0, 10_000_000))))
    .option("--weight <count>", "its share when a server is busy, up to 10000; 0 for the usual 100", flag(orNone(countBetween(0, 10_000))))
    .option("--latency <duration>", "the target for its requests, up to 60s, or none", flag(orNoLimit(parseLatency)))
    .addOption(serverOption());
}
