/** The file of `cfs server start --config FILE`. Its keys are the long flags. */
import { type AddressParts, type LogLevel, parseAdvertised, parseLabel, parseScrubPeriod, parseSwitch, splitAddress } from "@cfs/core";
import type { TransportMode } from "@cfs/rpc";
import { parseTraceEndpoint, parseTraceLimit } from "@cfs/traces";
import type { z } from "zod";
import { parseMetrics } from "../nfs/values.ts";
import { type HostedFlags, parseHostedListen } from "../s3/hosted-options.ts";
import { checked, configText, keys, listOf, parsed, parseYaml } from "./config-file.ts";
import { type DriveKeyFlags, parseKeyCommand } from "./drive-key-flags.ts";
import { parseIndexMemory, type ServerIndexFlags } from "./index-flags.ts";
import { parseMemory } from "./memory-flag.ts";
import { type Address, parsePath, parseServers, type ServerAddress } from "./parse.ts";
import {
  parseDriveThreads,
  parseEvictAfter,
  parseGrace,
  parseLogLevel,
  parseRebuildRate,
  parseServerHttp,
  parseShards,
} from "./server-values.ts";
import { parseTransport } from "./transport-flags.ts";

export interface ServerFile extends ServerIndexFlags, DriveKeyFlags, HostedFlags {
  readonly data?: readonly string[] | undefined;
  readonly devices?: readonly string[] | undefined;
  readonly listen?: AddressParts | undefined;
  readonly allowUser?: readonly string[] | undefined;
  readonly http?: Address | undefined;
  readonly httpShowNames?: boolean | undefined;
  /** Files of 0.5.0 have it. It has no effect, because it is the default. */
  readonly httpHidePaths?: boolean | undefined;
  readonly s3?: Address | undefined;
  readonly log?: LogLevel | undefined;
  readonly degraded?: boolean | undefined;
  readonly allJournalCopies?: boolean | undefined;
  readonly holdUpgrade?: boolean | undefined;
  readonly shards?: number | undefined;
  readonly advertise?: readonly Address[] | undefined;
  readonly seed?: ServerAddress | undefined;
  readonly labels?: readonly string[] | undefined;
  readonly authoritySecret?: string | undefined;
  readonly keytab?: string | undefined;
  readonly strictAudit?: boolean | undefined;
  readonly rebuildAfter?: number | undefined;
  readonly evictAfter?: number | undefined;
  readonly memory?: string | undefined;
  readonly driveThreads?: number | undefined;
  readonly rebuildRate?: number | undefined;
  readonly scrubEvery?: number | undefined;
  readonly transport?: TransportMode | undefined;
  readonly privateNetwork?: boolean | undefined;
  readonly traceEndpoint?: string | undefined;
  readonly traceLimit?: number | undefined;
}

const schema: z.ZodType<ServerFile> = keys({
  data: listOf(parsed(parsePath)),
  devices: listOf(parsed(parsePath)),
  listen: parsed(splitAddress),
  allowUser: listOf(parsed(String)),
  http: parsed(parseServerHttp),
  httpShowNames: parsed(parseSwitch),
  httpHidePaths: parsed(parseSwitch),
  s3: parsed(parseHostedListen),
  s3TlsCert: parsed(parsePath),
  s3TlsKey: parsed(parsePath),
  s3Http: parsed(parseMetrics),
  log: parsed(parseLogLevel),
  degraded: parsed(parseSwitch),
  allJournalCopies: parsed(parseSwitch),
  holdUpgrade: parsed(parseSwitch),
  shards: parsed(parseShards),
  advertise: listOf(parsed(parseAdvertised)),
  seed: parsed(parseServers),
  labels: listOf(parsed(parseLabel, "expected a list of NAME=VALUE, such as [rack=r7]")),
  authoritySecret: parsed(parsePath),
  driveKeyFile: parsed(parsePath),
  driveKeyCommand: parsed(parseKeyCommand),
  keytab: parsed(parsePath),
  strictAudit: parsed(parseSwitch),
  rebuildAfter: parsed(parseGrace),
  evictAfter: parsed(parseEvictAfter),
  memory: parsed(parseMemory),
  driveThreads: parsed(parseDriveThreads),
  rebuildRate: parsed(parseRebuildRate),
  scrubEvery: parsed(parseScrubPeriod),
  index: parsed(parseSwitch),
  indexDir: parsed(parsePath),
  indexMemory: parsed(parseIndexMemory),
  transport: parsed(parseTransport),
  privateNetwork: parsed(parseSwitch),
  traceEndpoint: parsed(parseTraceEndpoint),
  traceLimit: parsed(parseTraceLimit),
}).partial();

export function readServerFile(file: string): ServerFile {
  // Values stay text, so that 0644 and 2024.10 reach their parser as they were written.
  const { value, complain } = parseYaml(configText(file), file, "see: cfs server start --help", {
    schema: "failsafe",
    customTags: ["null"],
  });
  return checked(schema, value ?? {}, complain);
}
