/**
 * `cfs status`: the cfs mounts of this machine, and the servers behind them. Answers within seconds
 * whatever waits elsewhere: mounts are asked over their own socket, servers over the admin service,
 * all at once.
 */
import type { StatusReply, Wait } from "@cfs/api";
import { waitingChanges } from "@cfs/client";
import { CfsError, formatBytes, formatCount, formatDuration, listCfsMounts, shellWord, shownText } from "@cfs/core";
import { type MountAnswer, type MountStatus, queryMount } from "@cfs/mount";
import type { Command } from "commander";
import { defaultServer, serverOption, withAdmin } from "../admin/admin-client.ts";
import { detailsOf, printServerLine } from "../admin/server-status.ts";
import { describeFailure, exitCodes, type Failure } from "../exit.ts";
import { formatServers, parseServers, type ServerAddress } from "../input/parse.ts";
import { printMountCache } from "../mount/cache-text.ts";
import { printWaits } from "../mount/mount-waits.ts";
import { printTroubles } from "../mount/session-troubles.ts";
import { printWaitingChanges } from "../mount/waiting-changes.ts";
import type { Ui } from "../output/output.ts";
import { poolReports, printPool } from "../pool/pool-reports.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

interface MountReport {
  readonly mountpoint: string;
  readonly server: string;
  /** As the kernel has it now: `mount -o remount` may have changed it. */
  readonly readOnly: boolean;
  /** Whether its process answers; another user's is hidden, which says nothing about how it is. */
  readonly answer: MountAnswer["kind"];
  /** Null when it does not answer. */
  readonly status: MountStatus | null;
  /** The user whose mount it is; null unless it is hidden. */
  readonly ownerUid: number | null;
}

interface ServerReport {
  readonly server: string;
  /** The one that has answered; null if none has. */
  readonly answeredBy: string | null;
  readonly status: StatusReply | null;
  readonly error: Pick<Failure, "code" | "message"> | null;
}

async function mountReports(): Promise<MountReport[]> {
  return Promise.all(
    listCfsMounts().map(async (mount) => {
      const answer = await queryMount(mount);
      return {
        mountpoint: mount.mountpoint,
        server: mount.source,
        readOnly: mount.options.split(",").includes("ro"),
        answer: answer.kind,
        status: answer.kind === "answers" ? answer.status : null,
        ownerUid: answer.kind === "hidden" ? answer.ownerUid : null,
      };
    }),
  );
}

async function serverReport(address: ServerAddress, mayAskAny: boolean, ui: Ui): Promise<ServerReport> {
  const server = formatServers(address);
  try {
    return await withAdmin(
      address,
      ui,
      async (admin) => ({ server, answeredBy: admin.address, status: await admin.status(), error: null }),
      { mayAskAny },
    );
  } catch (reason) {
    ui.signal.throwIfAborted();
    if (!(reason instanceof CfsError)) throw reason;
    const failure = describeFailure(reason);
    return {
      server,
      answeredBy: null,
      status: null,
      error: { code: failure?.code ?? reason.code, message: failure?.message ?? reason.message },
    };
  }
}

/** The address of a mount's source; null where another program wrote it. */
function addressOf(source: string): ServerAddress | null {
  try {
    return parseServers(source);
  } catch {
    // A mount of type fuse.cfs whose source is no address is shown with its name only.
    return null;
  }
}

/**
 * The servers that matter: the one that was named, else those of the mounts, else the one of this
 * machine.
 */
function serversToAsk(named: ServerAddress | undefined, mounts: readonly MountReport[]): ServerAddress[] {
  if (named !== undefined) return [named];
  const byText = new Map<string, ServerAddress>();
  for (const { server } of mounts) {
    const address = addressOf(server);
    if (address !== null) byText.set(formatServers(address), address);
  }
  return byText.size === 0 ? [defaultServer] : [...byText.values()];
}

/** Why nothing is known of a mount, and what to do. */
function printSilentMount({ mountpoint, server, answer, ownerUid }: MountReport, ui: Ui): void {
  const line = (word: string, rest: string): void => ui.print(`mount ${shownText(mountpoint)}  ${word}  of ${server}; ${rest}`);
  if (answer === "hidden") {
    line(
      ui.paint("dim", "not visible"),
      ownerUid === 0 ? "only root can see its state" : `only user ${ownerUid} and root can see its state`,
    );
  } else if (answer === "silent") line(ui.paint("red", "no answer"), "its process runs but does not answer; try again in a moment");
  else line(ui.paint("red", "dead"), `its process has ended; unmount it: cfs umount --lazy ${shellWord(mountpoint)}`);
}

function printMount(mount: MountReport, ui: Ui): void {
  const { mountpoint, server, readOnly, status } = mount;
  if (status === null) return printSilentMount(mount, ui);
  const word = status.state === "connected" ? ui.paint("green", status.state) : ui.paint("yellow", status.state);
  const parts = [`of ${server}`, readOnly ? "read only" : "read and write", `${status.cacheMode} cache`];
  if (status.undurableCommands > 0)
    parts.push(`${formatCount(status.undurableCommands)} changes (${formatBytes(status.undurableBytes)}) not on the server yet`);
  parts.push(`${formatBytes(status.residentBytes)} memory`, `process ${status.pid}`);
  if ((status.workerPid ?? status.pid) !== status.pid) parts.push(`worker ${status.workerPid}`);
  ui.print(`mount ${shownText(mountpoint)}  ${word}  ${parts.join(", ")}`);
  if (status.state === "waiting") {
    ui.print(
      `  ${ui.paint("yellow", "!")} the server has been away for ${formatDuration(status.waitingSeconds)}: ${status.reason}; programs wait, and continue when it is back`,
    );
  } else if (status.reason !== "") ui.print(`  ${ui.paint("red", "!")} ${status.reason}`);
  printRestarts(status, ui);
  printTroubles(status, ui);
  if (status.cache) printMountCache(status.cache, ui);
}

function printRestarts({ restartCount = 0, refusedCount = 0, lastRestart }: MountStatus, ui: Ui): void {
  const line = (text: string): void => ui.print(`  ${ui.paint("yellow", "!")} ${text}`);
  if (restartCount > 0) line(`restarts of its worker: ${restartCount}; this one began at ${lastRestart?.time} (${lastRestart?.cause})`);
  if (refusedCount > 0) line(`calls that got EIO because they ended the worker again and again: ${refusedCount}; see the log of the mount`);
}

/** What the mount waits for, and who waits for it. */
function printWaitsOf({ status: own }: MountReport, servers: readonly ServerReport[], ui: Ui): void {
  const concerns = ({ waiter, holders }: Wait): boolean => [waiter, ...holders].some((id) => id === own?.clientId);
  const status = servers.find((server) => server.status?.waits.some(concerns))?.status ?? null;
  if (status !== null) printWaits(status.waits.filter(concerns), detailsOf(status).sessions, ui);
}

/** The server answers, but keeps its health from a tenant. */
const isHidden = ({ error }: ServerReport): boolean =>
  error?.code === "NOT_PERMITTED" && /belongs to a tenant|role tenant-admin/.test(error.message);

function printServer(report: ServerReport, ui: Ui): void {
  const { server, answeredBy, status, error } = report;
  const line = (word: string, rest = error?.message ?? ""): void => ui.print(`server ${server}  ${word}  ${rest}`);
  if (status !== null) printServerLine(answeredBy ?? server, status, ui);
  else if (isHidden(report)) line(ui.paint("dim", "not visible"), "it answers, but does not show its health to a tenant");
  else if (error?.code === "BUSY") line(ui.paint("yellow", "busy"));
  else line(ui.paint("red", error?.code.startsWith("KEY_") === true ? "refuses" : "no answer"));
  if (error?.message.includes("majority") === true) ui.print("  start them; if they are lost for good, see docs/operating/disasters.md");
}

export async function runStatus(named: ServerAddress | undefined, ui: Ui): Promise<boolean> {
  const [mounts, pools, waiting] = await Promise.all([mountReports(), named === undefined ? poolReports(ui) : [], waitingChanges()]);
  const asked = await Promise.all(serversToAsk(named, mounts).map((address) => serverReport(address, named === undefined, ui)));
  // A machine that has only pools needs no server.
  const servers = mounts.length === 0 && pools.length > 0 ? asked.filter(({ error }) => error?.code !== "UNREACHABLE") : asked;
  ui.result({ mounts, servers, pools, waitingChanges: waiting }, () => {
    if (mounts.length + pools.length === 0) ui.print("no cfs mounts on this machine");
    for (const mount of mounts) {
      printMount(mount, ui);
      printWaitsOf(mount, servers, ui);
    }
    for (const changes of waiting) printWaitingChanges(changes, ui);
    for (const server of servers) printServer(server, ui);
    for (const pool of pools) printPool(pool, ui);
  });
  return (
    mounts.every(({ answer, status }) => answer === "hidden" || status?.state === "connected") &&
    pools.every(({ answer, status }) => answer === "hidden" || status?.health === "ok") &&
    servers.every((one) => (one.status === null ? isHidden(one) : detailsOf(one.status).health.level === "ok"))
  );
}

export function statusCommand(ui: Ui, ended: Ended): Command {
  const option = serverOption();
  return newCommand({
    name: "status",
    description: "show the mounts of this machine, what they wait for, their servers, and pools",
    examples: [
      ["cfs status", "all mounts of this machine and their servers"],
      ["cfs status --server 10.0.0.5:9400", "the mounts, and of the servers only this one"],
      ["cfs status --json", "all figures, for scripts; the exit code is 3 if something is not healthy"],
    ],
  })
    .addOption(option)
    .action(async (flags: { readonly server: ServerAddress }, command: Command) => {
      const isNamed = command.getOptionValueSource("server") !== "default";
      const isHealthy = await runStatus(isNamed ? flags.server : undefined, ui);
      if (!isHealthy) ended.exitCode = exitCodes.unhealthy;
    });
}
