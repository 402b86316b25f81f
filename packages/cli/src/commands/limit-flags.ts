/** The flags for the limits of a tenant or a machine. The server checks their ranges. */
import { limitReaders } from "@cfs/core";
import type { Command } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { flag } from "../input/parse.ts";

export interface LimitFlags extends ServerFlags {
  readonly rate?: number;
  readonly ops?: number;
  readonly weight?: number;
  readonly latency?: number;
}

export function withLimitFlags(command: Command): Command {
  return command
    .option("--rate <rate>", "bytes a second, from 64K to 1T, or none", flag(limitReaders.rate))
    .option("--ops <count>", "operations a second, from 10 on, or none", flag(limitReaders.ops))
    .option("--weight <count>", "its share when a server is busy, up to 10000; 0 for the usual 100", flag(limitReaders.weight))
    .option("--latency <duration>", "the target for its requests, up to 60s, or none", flag(limitReaders.latency))
    .addOption(serverOption());
}
