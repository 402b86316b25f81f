/** The flags for the limits of a tenant or a machine. The server checks their ranges. */
import type { Command } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { countBetween, flag, parseDuration, parseRate } from "../input/parse.ts";

export interface LimitFlags extends ServerFlags {
  readonly rate?: number;
  readonly ops?: number;
  readonly weight?: number;
  readonly latency?: number;
}

const orNone =
  (parse: (text: string) => number) =>
  (text: string): number =>
    text === "0" ? 0 : parse(text);

function parseLatency(text: string): number {
  return Math.min(parseDuration(text), 0xffff_ffff);
}

export function withLimitFlags(command: Command): Command {
  return command
    .option("--rate <size>", "bytes a second, from 64K to 1T; 0 for no limit", flag(orNone(parseRate)))
    .option("--ops <number>", "operations a second, from 10 on; 0 for no limit", flag(countBetween(0, 10_000_000)))
    .option("--weight <number>", "its share when a server is busy, up to 10000; 0 for the usual 100", flag(countBetween(0, 10_000)))
    .option("--latency <duration>", "the target for its requests, up to 60s; 0 for none", flag(orNone(parseLatency)))
    .addOption(serverOption());
}
