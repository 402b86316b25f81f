/** Finds out what this machine is for, and runs the groups of checks that apply. */
import { CfsError, listCfsMounts } from "@cfs/core";
import { holdFileSystem } from "@cfs/trust";
import { detailsOf } from "../admin/server-status.ts";
import { serverOptions, type ServerStartFlags } from "../commands/server.ts";
import { parseServers, type ServerAddress, UsageError } from "../input/parse.ts";
import { configuredInstances, configuredServers, type Instance, localAddress } from "../setup/config-files.ts";
import { hasSystemd, hostUnit, isEnabled, serverUnit } from "../setup/systemd.ts";
import { namedBucketFinding, tierFinding } from "./bucket.ts";
import { ntpFindings, offsetFindings } from "./clock.ts";
import { deviceFindings, missingDeviceFindings, newDeviceFindings } from "./devices.ts";
import { diskFindings } from "./disks.ts";
import { areUnused, driveFindings, vanishedFindings } from "./drives.ts";
import { type Finding, warning } from "./finding.ts";
import { diskAccessFinding, fuseFeatureFindings, fuseFinding } from "./kernel.ts";
import { kernelTlsFindings } from "./kernel-tls.ts";
import { limitFindings, memoryFinding } from "./limits.ts";
import { isTaken, portFindings } from "./ports.ts";
import { chooseMounted, serverFindings } from "./servers.ts";
import { surveyServers } from "./survey.ts";
import { judgeServer, mountFindings } from "./units.ts";
import { mountVersionFindings, versionFindings } from "./versions.ts";

export interface DoctorFlags extends Pick<ServerStartFlags, "data" | "device" | "listen" | "config" | "s3" | "s3Endpoint"> {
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
    ...deviceFindings(status === null || status instanceof CfsError ? [] : status.drives),
    ...(tier === undefined ? [] : [tierFinding(tier)]),
    ...versionFindings(answers),
    ...mountVersionFindings(details?.sessions ?? []),
  ];
}

/** For a machine that is not set up. Its mounts may belong to several clusters. */
async function mountedClusterFindings(signal: AbortSignal): Promise<Finding[]> {
  const { finding, source } = chooseMounted(listCfsMounts());
  return [finding, ...(await clusterFindings(source === null ? null : parseServers(source), signal))];
}

interface OwnServer {
  readonly found: readonly Finding[];
  readonly data: readonly string[];
  readonly withDevices: readonly string[];
  /** Null before its set-up. */
  readonly address: ServerAddress | null;
  readonly isRunning: boolean;
}

/** `instance`: null for a server that `cfs setup` has not configured. */
async function examineServer(flags: ServerStartFlags, instance: Instance | null, signal: AbortSignal): Promise<OwnServer> {
  const own = await serverOptions({ ...flags, ...(instance && { config: instance.config }) }, "join");
  // Only root can look into the drives of the unit.
  const isSetUp = holdFileSystem(own.data) || (flags.data === undefined && process.geteuid?.() !== 0);
  const isRunning = isSetUp && isTaken("tcp", own.listen.port) && !areUnused(own.data);
  const found = isSetUp ? [] : await vanishedFindings(own.data);
  if (instance !== null && found.length === 0)
    found.push(judgeServer({ isSetUp, isRunning, isEnabled: hasSystemd() ? await isEnabled(instance.unit, signal) : null }, instance));
  if (!isSetUp) found.push(...(await newDeviceFindings(own.devices)));
  else if (!isRunning) found.push(...(await missingDeviceFindings(own.data)));
  found.push(...(await portFindings({ ...own, isRunning }, signal)));
  return {
    found,
    data: own.data,
    withDevices: [...(own.devices?.keys() ?? [])],
    address: isSetUp ? localAddress(own.listen) : null,
    isRunning,
  };
}

export async function examine({ server: named, s3, s3Endpoint, ...flags }: DoctorFlags, signal: AbortSignal): Promise<Finding[]> {
  if (s3 === undefined && s3Endpoint !== undefined) throw new UsageError("--s3-endpoint needs --s3");
  const instances = flags.data === undefined ? configuredInstances().filter(({ config }) => config === (flags.config ?? config)) : [];
  const isAsSetUp = instances.length > 0 || (flags.data ?? flags.config) === undefined;
  const isByFlags = instances.length === 0 && (flags.config ?? flags.data ?? flags.listen) !== undefined;
  const servers = await Promise.all((isByFlags ? [null] : instances).map((instance) => examineServer(flags, instance, signal)));
  const own = servers.find(({ isRunning }) => isRunning) ?? servers[0] ?? null;
  const memory = memoryFinding(undefined, Math.max(1, servers.length));
  const found = [fuseFinding(own === null), ...fuseFeatureFindings(), await diskAccessFinding(), memory];
  found.push(...(await kernelTlsFindings()));
  if (own !== null)
    found.push(...(await limitFindings(own.data.length, hasSystemd() && (flags.data === undefined || own.address === null))));
  const paths = servers.flatMap(({ data }) => data);
  found.push(
    ...(await driveFindings(
      paths,
      servers.flatMap(({ withDevices }) => withDevices),
    )),
    ...(await diskFindings(paths, own?.isRunning ?? false)),
    ...servers.flatMap((one) => one.found),
  );
  if (instances.some(({ unit }) => unit !== serverUnit) && hasSystemd() && !(await isEnabled(hostUnit, signal)))
    found.push(warning("unit.server", `${hostUnit} is not enabled`, "no server starts at boot", `run: systemctl enable ${hostUnit}`));
  if (isAsSetUp) found.push(...mountFindings());
  found.push(...(await ntpFindings(signal)));
  const server = named ?? (own === null ? configuredServers() : own.address);
  found.push(...(await (server === null && own === null ? mountedClusterFindings(signal) : clusterFindings(server, signal))));
  if (s3 !== undefined) found.push(await namedBucketFinding(s3, s3Endpoint ?? ""));
  return found;
}
