/**
 * Makes this machine a host with one or several servers that systemd runs.
 *
 * Invariants: nothing changes before all checks have passed. Each step looks at what is there
 * already, so the command can be repeated from any point. The unit is enabled only when the drives
 * belong to the cluster.
 */
import { realpathSync } from "node:fs";
import { basename } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { StatusReply } from "@cfs/api";
import {
  assert,
  CfsError,
  counted,
  type ErrorCode,
  errnoByCode,
  hostCountOf,
  hostNameOf,
  releasesOf,
  scrubPeriodText,
  shellWord,
} from "@cfs/core";
import type { ServerOptions } from "@cfs/server";
import {
  belongToCluster,
  decodeNodeSecrets,
  fingerprintOf,
  formatToken,
  holdFileSystem,
  type JoinToken,
  parseToken,
  secretsName,
  serviceHome,
} from "@cfs/trust";
import { withAdmin } from "../admin/admin-client.ts";
import { nodesWithReleases } from "../admin/old-servers.ts";
import { detailsOf } from "../admin/server-status.ts";
import { serverOptions } from "../commands/server.ts";
import { ntpFindings } from "../doctor/clock.ts";
import { driveFindings } from "../doctor/drives.ts";
import { mustBeFit } from "../doctor/finding.ts";
import { diskAccessFinding } from "../doctor/kernel.ts";
import { memoryFinding } from "../doctor/limits.ts";
import { isTaken, portFindings } from "../doctor/ports.ts";
import { formatAddress, UsageError } from "../input/parse.ts";
import { readServerFile } from "../input/server-file.ts";
import type { Ui } from "../output/output.ts";
import { type Instance, localAddress, replaceFile, serverConfigPath, type Settings, textOf, withSettings } from "./config-files.ts";
import { giveDevices } from "./device-access.ts";
import { checkDevices } from "./device-checks.ts";
import { lastingPathOf } from "./device-names.ts";
import { type PlannedServer, planServers } from "./host-facts.ts";
import type { ServerSetupFlags } from "./host-plan.ts";
import { drivesInTurn, invitationLines, invite, lacksSecret } from "./invitation.ts";
import { mustRun, runProgram } from "./run-program.ts";
import { giveDrives, ownProgram, type ServiceUser, serviceUser } from "./service-user.ts";
import {
  diskUnits,
  drivesDropIn,
  dropInPath,
  enableAndStart,
  hasSystemd,
  hostUnit,
  installUnit,
  instanceUnit,
  isEnabled,
  serverUnit,
} from "./systemd.ts";

interface Server extends Instance {
  readonly options: ServerOptions;
  /** Of its file. */
  readonly text: string;
  /** Before this command. */
  readonly isMember: boolean;
  readonly isRunning: boolean;
  /** The operator has agreed that its devices lose what is on them. */
  readonly wipes?: boolean;
}

type Servers = readonly [Server, ...Server[]];

/** Only a repeated join needs no token. */
export type Entry = { readonly kind: "init" } | { readonly kind: "join"; readonly token: JoinToken | null };

const serveWaitMs = 120_000;
const lookEveryMs = 500;

function settingsOf(flags: ServerSetupFlags): Settings {
  const { data, listen, advertise, label, http, shards, scrubEvery, driveKeyFile, driveKeyCommand } = flags;
  return {
    data,
    listen: listen && formatAddress(listen),
    advertise: advertise?.map((address) => formatAddress(address).replace(/:0$/, "")),
    labels: label,
    http: http && formatAddress(http),
    shards: shards?.toString(),
    scrubEvery: scrubEvery === undefined ? undefined : scrubPeriodText(scrubEvery),
    memory: flags.memory,
    driveThreads: flags.driveThreads?.toString(),
    driveKeyFile,
    driveKeyCommand,
  };
}

/** A new server gets the next port, on loopback: /metrics is open to all who reach its address. */
function withDashboard(flags: ServerSetupFlags, listenPort: number): ServerSetupFlags {
  const port = listenPort + 1;
  return flags.http !== undefined || port > 65_535 || isTaken("tcp", port) ? flags : { ...flags, http: { host: "127.0.0.1", port } };
}

/** Null for drives that belong to no cluster. */
async function clusterOf({
  data,
  driveKey,
}: ServerOptions): Promise<{ readonly clusterId: string; readonly authorities: readonly string[] } | null> {
  const drive = data.find((path) => belongToCluster([path]));
  if (drive === undefined) return null;
  const read = await (await import("@cfs/server")).driveTextReader(drive, secretsName, driveKey ?? null);
  return decodeNodeSecrets(await read(), `${drive}/${secretsName}`);
}

async function checkEntry(entry: Entry, options: ServerOptions): Promise<void> {
  if (entry.kind === "init") return;
  const [{ token }, cluster] = [entry, await clusterOf(options)];
  const details = { next: "on a server of the cluster, this prints the right command: cfs setup token" };
  if (token === null && cluster === null) throw new UsageError("a server needs a token to join: --token", details.next);
  if (token === null) return;
  if (token.role !== "node") throw new CfsError("INVALID", "this token is for a client, and a server needs one for a node", { details });
  if (cluster === null && token.voucher === undefined && options.authoritySecret === null)
    throw new CfsError("INVALID", "this token does not bring the secret of the authority, and was not used", { details });
  if (cluster?.authorities.some((one) => fingerprintOf(one) === token.authority) === false) {
    throw new CfsError("EXISTS", `the drives belong to cluster ${cluster.clusterId}, and the token is of another one`, {
      details: { next: "name empty drives, or leave out --token to start the server that they belong to" },
    });
  }
}

/** Runs `cfs server init` or `join` as the user of the unit, until the drives are the cluster's. */
async function enter(entry: Entry, { config, unit, wipes }: Server, user: ServiceUser, { signal }: Ui): Promise<void> {
  const input = entry.kind === "join" && entry.token !== null ? formatToken(entry.token) : "";
  // The unit of a server that has lost its drives tries to start every few seconds.
  if (await isEnabled(unit, signal)) await mustRun(["systemctl", "stop", unit], signal);
  const words = [ownProgram(), "server", entry.kind, "--config", config, "--then-stop", "--json", ...(wipes ? ["--wipe", "--yes"] : [])];
  const { code, out, err } = await runProgram(input === "" ? words : [...words, "--token", "-"], { signal, user, input });
  if (code === 0) return;
  const json = /^\{\n {2}"error".*\}/ms.exec(out)?.[0] ?? "{}";
  const { error } = JSON.parse(json) as { readonly error?: { readonly code: string; readonly message: string; readonly next?: string } };
  const known = error !== undefined && Object.hasOwn(errnoByCode, error.code) ? (error.code as ErrorCode) : "IO";
  let next = error?.next ?? "repeat this command";
  if (known.startsWith("KEY_")) next = "on a server of the cluster, this prints a command with a new token: cfs setup token";
  if (known === "UNREACHABLE" || known === "TIMED_OUT")
    next = "check that the server runs, and that its port is open; then repeat this command";
  throw new CfsError(known, error?.message ?? `the server ended with ${code}: ${err.trim().split("\n").at(-1)}`, { details: { next } });
}

/** Until the cluster uses the drives of this server, and root can manage it here. */
async function untilServing({ options: { listen }, unit }: Server, ui: Ui): Promise<StatusReply> {
  const untilMs = ui.nowMs() + serveWaitMs;
  let why = "the cluster does not use its drives";
  let isRejected = false;
  while (ui.nowMs() < untilMs) {
    try {
      const [status, { nodes }] = await withAdmin(localAddress(listen), ui, (admin) => Promise.all([admin.status(), admin.nodeList()]), {
        isAsMachine: true,
      });
      isRejected = false;
      const number = nodes.find(({ isSelf }) => isSelf)?.number;
      if (status.drives.some(({ node, state }) => node === number && state === "DRIVE_ONLINE")) return status;
    } catch (reason) {
      ui.signal.throwIfAborted();
      if (!(reason instanceof CfsError)) throw reason;
      [why, isRejected] = [reason.text, reason.code.startsWith("KEY_")];
    }
    await delay(lookEveryMs, undefined, { signal: ui.signal });
  }
  const step = isRejected ? `see journalctl -u ${unit}` : `open port ${listen.port} for TCP and UDP on all servers, see cfs doctor`;
  throw new CfsError("TIMED_OUT", `the server runs, but does not serve yet: ${why}`, {
    details: { next: `${step}, and repeat this command` },
  });
}

function reportWithoutSystemd(user: ServiceUser, ui: Ui): void {
  const asUser = [
    "setpriv",
    `--reuid=${user.uid}`,
    `--regid=${user.gid}`,
    "--clear-groups",
    "env",
    `HOME=${user.home}`,
    "CFS_DRIVE_WAIT=30s",
  ];
  const command = [...asUser, ownProgram(), "server", "start", "--no-create", "--config", serverConfigPath].map(shellWord).join(" ");
  ui.result({ config: serverConfigPath, unit: null, command }, () => {
    ui.print("the drives belong to the cluster; systemd does not run here, so let your service manager run this as root:");
    ui.printLines([`  ${command}`, "then this prints the commands for the next host and for a client: cfs setup token"]);
  });
}

/** Without the secret a server gives its user no certificate, so nothing here could ask it. */
async function mustHaveSecret({ options }: Server): Promise<void> {
  const { readSecrets } = await import("@cfs/server");
  const clusterId = (await clusterOf(options))?.clusterId ?? "";
  if ((await readSecrets({ home: serviceHome, clusterId, file: options.authoritySecret })).length === 0) throw lacksSecret();
}

async function reportServing(servers: Servers, ui: Ui): Promise<void> {
  const [first, ...others] = servers;
  for (const server of others) await untilServing(server, ui);
  const status = await untilServing(first, ui);
  const { nodes } = detailsOf(status);
  const tokens = await invite(first.options, ui);
  const [host, serverCount, hostCount] = [hostNameOf(first.options), nodes.length, hostCountOf(nodes)];
  if (others.length > 0 && nodes.filter((node) => hostNameOf(node) === host).length > servers.length)
    ui.note(`other servers also have the host ${host}; if that is another machine, repeat this with: --label host=NAME --force`);
  const instances = servers.map(({ config, unit, options: { data, listen } }) => ({ config, unit, data, port: listen.port }));
  ui.result({ config: first.config, unit: first.unit, clusterId: status.clusterId, serverCount, hostCount, instances, ...tokens }, () => {
    const ports = instances.map(({ port }) => port).join(", ");
    const own = others.length === 0 ? "this server runs, and starts" : `host ${host} runs servers on the ports ${ports}, and starts them`;
    const hosts = hostCount < serverCount ? ` on ${counted(hostCount, "host")}` : "";
    ui.print(`${own} at boot; the cluster has ${counted(serverCount, "server")}${hosts}`);
    const lines = invitationLines(tokens, { ...first.options, data: drivesInTurn(instances) });
    ui.printLines(["", ...lines, "for a link to the dashboard: cfs admin dashboard"]);
  });
}

/** A command that names directories alone leaves them the devices that the file has. */
async function savedDevices({ flags: { data, device }, config }: PlannedServer): Promise<string[] | null> {
  if (data === undefined || device !== undefined || !readServerFile(config).devices?.length) return null;
  const { devices } = await serverOptions({ config }, "join");
  return data.map((folder) => {
    const path = devices?.get(folder)?.path;
    if (path !== undefined) return path;
    throw new UsageError(`${config} names devices, but none for ${folder}`, "give one --device for each --data, or edit the file");
  });
}

async function prepare(planned: PlannedServer): Promise<Server> {
  const { flags: given, ...instance } = planned;
  const oldText = textOf(instance.config);
  const saved = oldText === "" ? null : await savedDevices(planned);
  const flags = saved === null ? given : { ...given, device: saved };
  const options = await serverOptions(oldText === "" ? flags : { ...flags, config: instance.config }, "join");
  const { data, listen } = options;
  if (listen.port === 0) throw new UsageError("a server of a cluster needs a fixed port; 0 is none");
  const settings = settingsOf(oldText === "" ? withDashboard(flags, listen.port) : flags);
  const text = await withSettings(
    oldText,
    { ...settings, devices: saved ?? given.device?.map(lastingPathOf) },
    flags.force === true,
    instance,
  );
  const isMember = belongToCluster(data);
  return { ...instance, options, text, isMember, isRunning: isMember && isTaken("tcp", listen.port) };
}

async function checkHost(entry: Entry, servers: Servers, ui: Ui): Promise<void> {
  const [{ options }] = servers;
  const clash = servers.find((one) => servers.some((other) => other !== one && other.options.http?.port === one.options.listen.port));
  if (clash !== undefined)
    throw new UsageError(`two servers of this host would use port ${clash.options.listen.port}; choose another --http`);
  const found = await driveFindings(
    servers.flatMap((one) => one.options.data),
    servers.flatMap((one) => [...(one.options.devices?.keys() ?? [])]),
  );
  for (const one of servers) found.push(...(await portFindings({ ...one.options, isRunning: one.isRunning }, ui.signal)));
  mustBeFit([...found, await diskAccessFinding(), memoryFinding(undefined, servers.length), ...(await ntpFindings(ui.signal))], ui);
  await checkEntry(entry, options);
  // A repeated command must not take disks that are not mounted for new ones.
  const { mustNotBeOfCluster } = await import("@cfs/server");
  for (const { data } of entry.kind === "init" || entry.token === null ? servers.map((one) => one.options) : [])
    if (!holdFileSystem(data)) mustNotBeOfCluster(serviceHome, data);
}

function dropInOf({ options, unit }: Server): string {
  const data = options.data.map((path) => realpathSync(path));
  return drivesDropIn(data, unit);
}

async function start(server: Server, ui: Ui): Promise<void> {
  replaceFile(dropInPath(server.unit), dropInOf(server));
  ui.print(`starting ${server.unit}`);
  await enableAndStart(server.unit, ui.signal);
}

/** It needs no voucher, because the servers of a host share the secret in their home. */
async function tokenFrom(first: Server, ui: Ui): Promise<JoinToken> {
  await untilServing(first, ui);
  return withAdmin(localAddress(first.options.listen), ui, async (admin) => {
    if (releasesOf(nodesWithReleases(await admin.nodeList())).length > 1) {
      throw new CfsError("NOT_SUPPORTED", "only the first server of this host has joined, because the cluster runs several releases", {
        details: { next: "finish the upgrade, and repeat this command; an older release could put too much on one host" },
      });
    }
    return parseToken((await admin.tokenCreate({ role: "ROLE_NODE", grants: [], ttlSeconds: 0 })).token);
  });
}

async function startOthers([first, ...others]: Servers, user: ServiceUser, ui: Ui): Promise<void> {
  const joining: Server[] = [];
  // Members start first, because the cluster may need them for its majority.
  for (const [index, server] of others.entries()) {
    const hasJoined = server.isRunning || others[index + 1]?.isMember === true || (await isEnabled(server.unit, ui.signal));
    if (server.isMember && hasJoined) await start(server, ui);
    else joining.push(server);
  }
  for (const server of joining) {
    await enter({ kind: "join", token: await tokenFrom(first, ui) }, server, user, ui);
    await start(server, ui);
  }
}

function serversOf([first, ...others]: readonly Server[]): Servers {
  assert(first !== undefined, "a host has a server");
  return [first, ...others];
}

export async function setUpServer(entry: Entry, flags: ServerSetupFlags, ui: Ui): Promise<void> {
  const { signal } = ui;
  const prepared = serversOf(await Promise.all((await planServers(flags)).map(prepare)));
  await checkHost(entry, prepared, ui);
  const drives = prepared.map(({ options }) => options);
  const devices = await checkDevices(drives, flags, ui);
  const wipes = ({ options }: Server): boolean => devices.some(({ folder, isToBeWiped }) => isToBeWiped && options.data.includes(folder));
  const servers = serversOf(prepared.map((one) => ({ ...one, wipes: wipes(one) })));
  const [first] = servers;

  const user = await serviceUser(signal);
  // The server could have named any directory as a later drive, and root must not give it that.
  const data = servers.flatMap(({ options }) => options.data.filter((path) => options.namedData?.includes(path)));
  await giveDrives(data, user, signal);
  await giveDevices(devices, user, ui);
  for (const { config, unit, text, isRunning } of servers.toReversed()) {
    if (!replaceFile(config, text)) continue;
    ui.print(`wrote ${config}`);
    if (isRunning) ui.note(`the server uses the new configuration after: systemctl restart ${basename(unit, ".service")}`);
  }
  // A join that was interrupted may still have to learn of the cluster.
  const isDone =
    first.isMember && (entry.kind === "init" || entry.token === null || first.isRunning || (await isEnabled(first.unit, signal)));
  if (!isDone) {
    ui.print(entry.kind === "init" ? "creating the cluster" : "joining the cluster");
    await enter(entry, first, user, ui);
  }
  if (!hasSystemd()) return reportWithoutSystemd(user, ui);
  const isAlone = first.unit === serverUnit;
  for (const unit of [...diskUnits, ...(isAlone ? ([serverUnit] as const) : ([instanceUnit, hostUnit] as const))])
    if (installUnit(unit, ownProgram())) ui.print(`installed ${unit}`);
  await start(first, ui);
  if (!isAlone) await enableAndStart(hostUnit, signal);
  await mustHaveSecret(first);
  await startOthers(servers, user, ui);
  await reportServing(servers, ui);
}
