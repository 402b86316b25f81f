/**
 * Makes this machine a server that systemd runs.
 *
 * Invariants: nothing changes before all checks have passed. Each step looks at what is there
 * already, so the command can be repeated from any point. The unit is enabled only when the drives
 * belong to the cluster.
 */
import { realpathSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import type { StatusReply } from "@cfs/api";
import { CfsError, type ErrorCode, errnoByCode, scrubPeriodText, shellWord } from "@cfs/core";
import type { ServerOptions } from "@cfs/server";
import {
  belongToCluster,
  decodeNodeSecrets,
  fingerprintOf,
  formatToken,
  holdFileSystem,
  type JoinToken,
  secretsName,
  serviceHome,
} from "@cfs/trust";
import { withAdmin } from "../admin/admin-client.ts";
import { detailsOf } from "../admin/server-status.ts";
import { serverOptions, type ServerStartFlags } from "../commands/server.ts";
import { ntpFindings } from "../doctor/clock.ts";
import { driveFindings } from "../doctor/drives.ts";
import { mustBeFit } from "../doctor/finding.ts";
import { diskAccessFinding } from "../doctor/kernel.ts";
import { memoryFinding } from "../doctor/limits.ts";
import { isTaken, portFindings } from "../doctor/ports.ts";
import type { DriveKeyFlags } from "../input/drive-key-flags.ts";
import { type Address, formatAddress, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { localAddress, replaceFile, serverConfigPath, type Settings, textOf, withSettings } from "./config-files.ts";
import { invitationLines, invite, lacksSecret } from "./invitation.ts";
import { mustRun, runProgram } from "./run-program.ts";
import { giveDrives, ownProgram, type ServiceUser, serviceUser } from "./service-user.ts";
import { drivesDropIn, dropInPath, enableAndStart, hasSystemd, installUnit, isEnabled, serverUnit } from "./systemd.ts";

export interface ServerSetupFlags
  extends DriveKeyFlags, Pick<ServerStartFlags, "data" | "advertise" | "label" | "http" | "shards" | "scrubEvery"> {
  readonly listen?: Address;
  readonly force?: true;
}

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
async function enter(entry: Entry, user: ServiceUser, { signal }: Ui): Promise<void> {
  const input = entry.kind === "join" && entry.token !== null ? formatToken(entry.token) : "";
  // The unit of a server that has lost its drives tries to start every few seconds.
  if (await isEnabled(serverUnit, signal)) await mustRun(["systemctl", "stop", serverUnit], signal);
  const words = [ownProgram(), "server", entry.kind, "--config", serverConfigPath, "--then-stop", "--json"];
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
async function untilServing({ listen }: ServerOptions, ui: Ui): Promise<StatusReply> {
  const untilMs = ui.nowMs() + serveWaitMs;
  let why = "the cluster does not use its drives";
  let isRejected = false;
  while (ui.nowMs() < untilMs) {
    try {
      const [status, { nodes }] = await withAdmin(localAddress(listen), ui, (admin) => Promise.all([admin.status(), admin.nodeList()]));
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
  const step = isRejected ? "see journalctl -u cfs-server" : `open port ${listen.port} for TCP and UDP on all servers, see cfs doctor`;
  throw new CfsError("TIMED_OUT", `the server runs, but does not serve yet: ${why}`, {
    details: { next: `${step}, and repeat this command` },
  });
}

function reportWithoutSystemd(user: ServiceUser, ui: Ui): void {
  const asUser = ["setpriv", `--reuid=${user.uid}`, `--regid=${user.gid}`, "--clear-groups", "env", `HOME=${user.home}`];
  const command = [...asUser, ownProgram(), "server", "start", "--no-create", "--config", serverConfigPath].map(shellWord).join(" ");
  ui.result({ config: serverConfigPath, unit: null, command }, () => {
    ui.print("the drives belong to the cluster; systemd does not run here, so let your service manager run this as root:");
    ui.printLines([`  ${command}`, "then this prints the commands for the next host and for a client: cfs setup token"]);
  });
}

async function reportServing(options: ServerOptions, ui: Ui): Promise<void> {
  const { readSecrets } = await import("@cfs/server");
  const clusterId = (await clusterOf(options))?.clusterId ?? "";
  // Without the secret it gives its user no certificate, so nothing here could ask it.
  if ((await readSecrets({ home: serviceHome, clusterId, file: options.authoritySecret })).length === 0) throw lacksSecret();
  const details = detailsOf(await untilServing(options, ui));
  const tokens = await invite(options, ui);
  const serverCount = details.nodes.length;
  ui.result({ config: serverConfigPath, unit: serverUnit, clusterId, serverCount, ...tokens }, () => {
    ui.print(`this server runs, and starts at boot; the cluster has ${serverCount} server${serverCount === 1 ? "" : "s"}`);
    ui.printLines(["", ...invitationLines(tokens, options), "for a link to the dashboard: cfs admin dashboard"]);
  });
}

export async function setUpServer(entry: Entry, flags: ServerSetupFlags, ui: Ui): Promise<void> {
  const { signal } = ui;
  const oldText = textOf(serverConfigPath);
  const options = await serverOptions(oldText === "" ? flags : { ...flags, config: serverConfigPath }, "join");
  const { data, listen } = options;
  if (listen.port === 0) throw new UsageError("a server of a cluster needs a fixed port; 0 is none");
  const text = await withSettings(oldText, settingsOf(oldText === "" ? withDashboard(flags, listen.port) : flags), flags.force === true);
  const isMember = belongToCluster(data);
  const isRunning = isMember && isTaken("tcp", listen.port);
  const machine = [await diskAccessFinding(), memoryFinding(), ...(await ntpFindings(signal))];
  mustBeFit([...(await driveFindings(data)), ...(await portFindings({ ...options, isRunning }, signal)), ...machine], ui);
  await checkEntry(entry, options);
  // A repeated command must not take disks that are not mounted for new ones.
  if (entry.kind === "init" && !holdFileSystem(data)) (await import("@cfs/server")).mustNotBeOfCluster(serviceHome, data);
  const dropIn = drivesDropIn(data.map((path) => realpathSync(path)));

  const user = await serviceUser(signal);
  await giveDrives(data, user, signal);
  if (replaceFile(serverConfigPath, text)) {
    ui.print(`wrote ${serverConfigPath}`);
    if (isRunning) ui.note("the server uses the new configuration after: systemctl restart cfs-server");
  }
  // A join that was interrupted may still have to learn of the cluster.
  const isDone = isMember && (entry.kind === "init" || entry.token === null || isRunning || (await isEnabled(serverUnit, signal)));
  if (!isDone) {
    ui.print(entry.kind === "init" ? "creating the cluster" : "joining the cluster");
    await enter(entry, user, ui);
  }
  if (!hasSystemd()) return reportWithoutSystemd(user, ui);
  if (installUnit(serverUnit, ownProgram())) ui.print(`installed ${serverUnit}`);
  replaceFile(dropInPath, dropIn);
  ui.print(`starting ${serverUnit}`);
  await enableAndStart(serverUnit, signal);
  await reportServing(options, ui);
}
