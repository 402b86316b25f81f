/** Finds out what this machine is for, and runs the groups of checks that apply. */
import { existsSync } from "node:fs";
import { CfsError, listCfsMounts } from "@cfs/core";
import { holdFileSystem } from "@cfs/trust";
import { detailsOf } from "../admin/server-status.ts";
import { serverOptions, type ServerStartFlags } from "../commands/server.ts";
import { parseServers, type ServerAddress, UsageError } from "../input/parse.ts";
import { configuredServers, localAddress, serverConfigPath } from "../setup/config-files.ts";
import { hasSystemd, isEnabled, serverUnit } from "../setup/systemd.ts";
import { namedBucketFinding, tierFinding } from "./bucket.ts";
import { ntpFindings, offsetFindings } from "./clock.ts";
import { driveFindings, vanishedFindings } from "./drives.ts";
import type { Finding } from "./finding.ts";
import { diskAccessFinding, fuseFeatureFindings, fuseFinding } from "./kernel.ts";
import { limitFindings, memoryFinding } from "./limits.ts";
import { isTaken, portFindings } from "./ports.ts";
import { serverFindings } from "./servers.ts";
import { surveyServers } from "./survey.ts";
import { judgeServer, mountFindings } from "./units.ts";
import { mountVersionFindings, versionFindings } from "./versions.ts";

export interface DoctorFlags extends Pick<ServerStartFlags, "data" | "listen" | "config" | "s3" | "s3Endpoint"> {
  readonly server?: ServerAddress;
}

async function clusterFindings(server: ServerAddress | null, signal: AbortSignal): Promise<Finding[]> {
  if (server === null) return versionFindings([]);
  const survey = await surveyServers(server, signal);
  const { answers, status } = survey;
  const details = status === null || status instanceof CfsError ? undefined : detailsOf(status);
  const tier = details?.tier;
  return [
    ...offsetFindings(answers),
    ...serverFindings(survey),
    ...(tier === undefined ? [] : [tierFinding(tier)]),
    ...versionFindings(answers),
    ...mountVersionFindings(details?.sessions ?? []),
  ];
}

/** Of the first mount whose source names servers. */
function mountedServers(): ServerAddress | null {
  const mount = listCfsMounts().find(({ source }) => /^\S+:\d+$/.test(source));
  return mount === undefined ? null : parseServers(mount.source);
}

export async function examine({ server: named, s3, s3Endpoint, ...flags }: DoctorFlags, signal: AbortSignal): Promise<Finding[]> {
  if (s3 === undefined && s3Endpoint !== undefined) throw new UsageError("--s3-endpoint needs --s3");
  const config = flags.config ?? (flags.data === undefined && existsSync(serverConfigPath) ? serverConfigPath : undefined);
  const isServer = config !== undefined || flags.data !== undefined || flags.listen !== undefined;
  const own = isServer ? await serverOptions({ ...flags, ...(config === undefined ? {} : { config }) }, "join") : null;
  const found = [fuseFinding(own === null), ...fuseFeatureFindings(), await diskAccessFinding(), memoryFinding()];
  const isAsSetUp = flags.data === undefined && (config ?? serverConfigPath) === serverConfigPath;
  let ownServer: ServerAddress | null = null;
  if (own !== null) {
    // Only root can look into the drives of the unit.
    const isSetUp = holdFileSystem(own.data) || (flags.data === undefined && process.geteuid?.() !== 0);
    const isRunning = isSetUp && isTaken("tcp", own.listen.port);
    if (isSetUp) ownServer = localAddress(own.listen);
    const vanished = isSetUp ? [] : await vanishedFindings(own.data);
    found.push(...vanished);
    if (isAsSetUp && config !== undefined && vanished.length === 0)
      found.push(judgeServer({ isSetUp, isRunning, isEnabled: hasSystemd() ? await isEnabled(serverUnit, signal) : null }));
    found.push(...(await limitFindings(own.data.length, hasSystemd() && (flags.data === undefined || !isSetUp))));
    found.push(...(await driveFindings(own.data)), ...(await portFindings({ ...own, isRunning }, signal)));
  }
  if (isAsSetUp) found.push(...mountFindings());
  found.push(...(await ntpFindings(signal)));
  found.push(...(await clusterFindings(named ?? (own === null ? (configuredServers() ?? mountedServers()) : ownServer), signal)));
  if (s3 !== undefined) found.push(await namedBucketFinding(s3, s3Endpoint ?? ""));
  return found;
}
