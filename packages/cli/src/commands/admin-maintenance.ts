/** `cfs admin maintenance start|stop|list`: a server may be off for a while, without a rebuild. */
import { setTimeout as delay } from "node:timers/promises";
import type { MaintenanceReply } from "@cfs/api";
import { CfsError, formatDuration, shownText } from "@cfs/core";
import { type Command, Option } from "commander";
import { type AdminClient, type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { exitCodes } from "../exit.ts";
import { flag } from "../input/parse.ts";
import { parseGrace } from "../input/server-values.ts";
import { passingErrors } from "../output/follow-work.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { aboutNode } from "./admin-node.ts";
import { newCommand } from "./command.ts";

interface StartFlags extends ServerFlags {
  /** Milliseconds. */
  readonly for: number;
  readonly force?: true;
}

const pollMs = 500;
const handOverMs = 60_000;
/** A hand-over that was forced may never come. */
const forcedHandOverMs = 5_000;
/** The server of this machine may be the one that is off. */
const anyServer = { mayAskAny: true };

async function awaitHandOver(admin: AdminClient, number: number, first: MaintenanceReply, ui: Ui): Promise<MaintenanceReply> {
  const untilMs = ui.nowMs() + (first.risk === "" ? handOverMs : forcedHandOverMs);
  let reply = first;
  const isDone = (): boolean => reply.risk === first.risk && !reply.servers.some((one) => one.number === number && one.leads > 0);
  while (!isDone() && ui.nowMs() < untilMs) {
    await delay(pollMs, undefined, { signal: ui.signal });
    try {
      reply = await admin.maintenanceList();
    } catch (reason) {
      if (!(reason instanceof CfsError) || !passingErrors.has(reason.code) || ui.nowMs() >= untilMs) throw reason;
    }
  }
  return reply;
}

/** True only when the server can stop without a wait for programs. */
async function runStart(number: number, flags: StartFlags, ui: Ui): Promise<boolean> {
  const request = { number, durationSec: Math.ceil(flags.for / 1000), force: flags.force ?? false };
  const start = async (admin: AdminClient): Promise<MaintenanceReply> =>
    awaitHandOver(admin, number, await admin.maintenanceStart(request), ui);
  const { servers, risk } = await withAdmin(flags.server, ui, start, anyServer);
  const own = servers.find((one) => one.number === number);
  if (own === undefined)
    throw new CfsError("INVALID", `the maintenance of server ${number} has ended already; start it again, with a longer --for`);
  const isSafe = own.leads === 0 && risk === "";
  ui.result({ node: number, untilSec: own.untilSec, isSafe, risk }, () => {
    const state = `server ${number} is in maintenance for ${formatDuration(request.durationSec)}`;
    if (isSafe) ui.print(`${state}, and ${own.isUp ? "you can stop it" : "is down"}; afterwards: cfs admin maintenance stop ${number}`);
    else ui.print(`${state}, but programs may wait when it stops: ${shownText(risk) || "it still serves shards; see: cfs admin status"}`);
  });
  return isSafe;
}

async function runStop(number: number, { server }: ServerFlags, ui: Ui): Promise<void> {
  const stop = (admin: AdminClient) => admin.maintenanceStop({ number }).then(() => admin.nodeList());
  const { nodes } = await withAdmin(server, ui, stop, anyServer);
  const isUp = nodes.some((node) => node.number === number && node.state === "NODE_UP");
  const next = isUp ? "and takes its share of the work" : "but it is down; start it, or the others rebuild its data";
  ui.result({ node: number, isUp }, () => ui.print(`server ${number} is out of maintenance, ${next}`));
}

async function runList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const { servers, risk } = await withAdmin(server, ui, (admin) => admin.maintenanceList(), anyServer);
  ui.result({ servers, risk }, () => {
    if (servers.length === 0) return ui.print("no server is in maintenance");
    ui.table(
      [right("node"), "state", "address", right("shards"), "ends in"],
      servers.map((one) => [
        String(one.number),
        one.isUp ? "up" : "down",
        shownText(one.address),
        String(one.leads),
        formatDuration(one.leftSec),
      ]),
    );
    if (risk !== "") ui.print(`programs may wait when these servers stop: ${shownText(risk)}`);
  });
}

export function adminMaintenanceCommand(ui: Ui, ended: Ended): Command {
  const start = aboutNode({
    name: "start",
    description: "hand the work of a server over, and hold back its rebuild; the exit code is 0 only when you can stop it",
    examples: [
      ["cfs admin maintenance start 3 && reboot", "on server 3"],
      ["cfs admin maintenance start 3 --for 8h", "also to change the time of a maintenance"],
    ],
  })
    .addOption(new Option("--for <duration>", "when it ends by itself, 1s to 168h").argParser(flag(parseGrace)).default(7_200_000, "2h"))
    .option("--force", "also when the cluster would lack a majority or data without the server")
    .action(async (number: number, flags: StartFlags) => {
      if (!(await runStart(number, flags, ui))) ended.exitCode = exitCodes.unhealthy;
    });
  const stop = aboutNode({
    name: "stop",
    description: "end the maintenance of a server, so that it serves again",
    examples: [["cfs admin maintenance stop 3", "when the server runs again"]],
  }).action(async (number: number, flags: ServerFlags) => runStop(number, flags, ui));
  const list = newCommand({
    name: "list",
    description: "list the servers in maintenance",
    examples: [["cfs admin maintenance list", "with the time that each has left"]],
  }).action(async (flags: ServerFlags) => runList(flags, ui));
  return newCommand({
    name: "maintenance",
    description: "prepare a server for a restart or a repair",
    examples: [["cfs admin maintenance start 3 --for 2h", "server 3 may be off for two hours, and no data moves"]],
  })
    .addCommand(start)
    .addCommand(stop)
    .addCommand(list);
}
