/** The flags of each command that runs a server. */
import { resolve } from "node:path";
import { logLevels, parseAdvertised, parseLabel, splitAddress } from "@cfs/core";
import { type Command, Option } from "commander";
import { withDriveKeyFlags } from "./drive-key-flags.ts";
import { withServerIndexFlags } from "./index-flags.ts";
import { memoryOption } from "./memory-flag.ts";
import { type Address, defaultPort, flag, formatAddress, parsePath, repeatedFlag, UsageError } from "./parse.ts";
import { scrubOption } from "./scrub-option.ts";
import {
  parseDriveThreads,
  parseEvictAfter,
  parseGrace,
  parseLogLevel,
  parseRebuildRate,
  parseServerHttp,
  parseShards,
} from "./server-values.ts";
import { withServerTraceFlags } from "./trace-flags.ts";
import { withTransportFlags } from "./transport-flags.ts";

export const listenDefault: Address = { host: "127.0.0.1", port: defaultPort };
/** Of a cluster, which answers nobody without a certificate. */
export const clusterDefault: Address = { host: "0.0.0.0", port: defaultPort };

export function parseDirectory(text: string): string {
  if (text === "") throw new UsageError("--data needs a directory, not an empty text");
  return resolve(parsePath(text));
}

/** What `init`, `join` and `start` have in common. */
export function withServerFlags(command: Command, drives: "<dir>" | "<dir...>" = "<dir>"): Command {
  command
    .option(`--data ${drives}`, "the directory of one drive; repeat it for each", repeatedFlag(parseDirectory))
    .option(
      "--listen <address>",
      `the address for mounts and commands, HOST:PORT (default: ${formatAddress(listenDefault)}; of a cluster ${formatAddress(clusterDefault)})`,
      flag(splitAddress),
    )
    .option(
      "--advertise <address>",
      "where other machines reach this server; repeat it (default: the addresses of this machine)",
      repeatedFlag(parseAdvertised),
    )
    .option(
      "--allow-user <user>",
      "without certificates: this user may also connect, and then do everything; repeat it (default: only root and the server's user)",
      repeatedFlag(String),
    )
    .option(
      "--authority-secret <file>",
      "a file with the secret that opens the key of the cluster's authority (default: a file in ~/.cfs)",
      flag(parsePath),
    )
    .option("--keytab <file>", "let mounts in with Kerberos; the file has the key of cfs/HOST", flag(parsePath))
    .option("--hold-upgrade", "keep the way back to the old release until cfs admin upgrade finish (or set CFS_HOLD_UPGRADE=1)")
    .option("--all-journal-copies", "no effect: a server always writes each copy of its journal")
    .option("--strict-audit", "refuse admin commands and certificates while no drive takes the audit log")
    .option("--http <address>", "the address for the dashboard, /metrics and /healthz (default: off)", flag(parseServerHttp))
    .option("--http-show-names", "show paths, tenants and other names to everybody in /metrics and /healthz")
    .addOption(new Option("--http-hide-paths", "no effect: this is the default").hideHelp())
    .option("--config <file>", "a YAML file with these options as keys, such as data, listen, labels and rebuildAfter", flag(parsePath))
    .option("--log <level>", `how much to log: ${logLevels.join(", ")} (default: info)`, flag(parseLogLevel))
    .option(
      "--rebuild-after <duration>",
      "how long a server may be down before the others rebuild its data (default: 10m)",
      flag(parseGrace),
    )
    .option(
      "--evict-after <duration>",
      "how long a mount may be away before its unsent data goes to lost+found (default: 24h)",
      flag(parseEvictAfter),
    )
    .addOption(memoryOption())
    .addOption(scrubOption())
    .option(
      "--rebuild-rate <rate>",
      "bytes per second that a rebuild may write for each server, or none (default: 200M)",
      flag(parseRebuildRate),
    )
    .option(
      "--drive-threads <count>",
      "at most so many threads move the file data of mounts: 0 to 256; 0 leaves it to the main thread (default: one for each core)",
      flag(parseDriveThreads),
    )
    .option(
      "--label <name=value>",
      "where the server stands, such as rack=r7; data is spread over the values of zone, rack or host",
      repeatedFlag(parseLabel),
    );
  return withServerTraceFlags(withTransportFlags(withServerIndexFlags(withDriveKeyFlags(command))));
}

export function withShards(command: Command): Command {
  return command.option(
    "--shards <count>",
    "parts that a new file system is divided into; this never changes (default: 256)",
    flag(parseShards),
  );
}
