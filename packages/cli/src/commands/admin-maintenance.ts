/** `cfs admin maintenance start|stop|list`: a server may be off for a while, without a rebuild. */
import { setTimeout as delay } from "node:timers/promises";
import type { MaintenanceReply } from "@cfs/api";
import { CfsError, formatDuration, shownText } from "@cfs/core";
import { type Command, Option } from "commander";
import { type AdminClient, type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { chooseServers, type Target } from "../admin/hosts.ts";
import { flag } from "../input/parse.ts";
import { parseGrace } from "../input/server-values.ts";
import { passingErrors } from "../output/follow-work.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { aboutNode } from "./admin-node.ts";
import { exitByHealth, newCommand } from "./command.ts";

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

async function awaitHandOver(admin: AdminClient, numbers: readonly number[], first: MaintenanceReply, ui: Ui): Promise<MaintenanceReply> {
  const untilMs = ui.nowMs() + (first.risk === "" ? handOverMs : forcedHandOverMs);
  let reply = first;
  const isDone = (): boolean => reply.risk === first.risk && !reply.servers.some((one) => numbers.includes(one.number) && one.leads > 0);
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
async function runStart(target: Target, flags: StartFlags, ui: Ui): Promise<boolean> {
  const { numbers, name, word } = await withAdmin(flags.server, ui, (admin) => chooseServers(admin, target), anyServer);
  const [number, ...others] = numbers;
  const request = { number, others, durationSec: Math.ceil(flags.for / 1000), force: flags.force ?? false };
  const start = async (admin: AdminClient): Promise<MaintenanceReply> => {
    let reply = await admin.maintenanceStart(request);
    // A coordinator of 0.2.0 takes one server at a time.
    const untilSec = reply.servers.find((one) => one.number === number)?.untilSec;
    const left = others.filter((other) => !reply.servers.some((one) => one.number === other && one.untilSec === untilSec));
    for (const other of left) reply = await admin.maintenanceStart({ ...request, number: other, others: [] });
    return awaitHandOver(admin, numbers, reply, ui);
  };
  const { servers, risk } = await withAdmin(flags.server, ui, start, anyServer);
  const own = servers.filter((one) => numbers.includes(one.number));
  if (own.length < numbers.length)
    throw new CfsError("INVALID", `the maintenance of ${name} has ended already; start it again, with a longer --for`);
  const isSafe = own.every(({ leads }) => leads === 0) && risk === "";
  ui.result({ node: number, nodes: numbers, untilSec: own[0]?.untilSec, isSafe, risk }, () => {
    const state = `${name} is in maintenance for ${formatDuration(request.durationSec)}`;
    if (isSafe)
      ui.print(
        `${state}, and ${own.some(({ isUp }) => isUp) ? "you can stop it" : "is down"}; afterwards: cfs admin maintenance stop ${word}`,
      );
    else ui.print(`${state}, but programs may wait when it stops: ${shownText(risk) || "it still serves shards; see: cfs admin status"}`);
  });
  return isSafe;
}

async function runStop(target: Target, { server }: ServerFlags, ui: Ui): Promise<void> {
  const { numbers, name } = await withAdmin(server, ui, (admin) => chooseServers(admin, target), anyServer);
  for (const number of numbers) await withAdmin(server, ui, (admin) => admin.maintenanceStop({ number }), anyServer);
  const { nodes } = await withAdmin(server, ui, (admin) => admin.nodeList(), anyServer);
  const isUp = numbers.every((number) => nodes.some((node) => node.number === number && node.state === "NODE_UP"));
  const next = isUp ? "and takes its share of the work" : "but it is down; start it, or the others rebuild its data";
  ui.result({ node: numbers[0], nodes: numbers, isUp }, () => ui.print(`${name} is out of maintenance, ${next}`));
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
      ["cfs admin maintenance start n2", "all servers of the host n2"],
      ["cfs admin maintenance start 3 --for 8h", "also to change the time of a maintenance"],
    ],
  })
    .addOption(new Option("--for <duration>", "when it ends by itself, 1s to 168h").argParser(flag(parseGrace)).default(7_200_000, "2h"))
    .option("--force", "also when the cluster would lack a majority or data without the server")
    .action((target: Target, flags: StartFlags) => exitByHealth(ended, runStart(target, flags, ui)));
  const stop = aboutNode({
    name: "stop",
    description: "end the maintenance of a server, so that it serves again",
    examples: [["cfs admin maintenance stop 3", "when the server runs again"]],
  }).action(async (target: Target, flags: ServerFlags) => runStop(target, flags, ui));
  const list = newCommand({
    name: "list",
    description: "list the servers in maintenance",
    examples: [["cfs admin maintenance list", "with the time that each has left"]],
  }).action(async (flags: ServerFlags) => runList(flags, ui));
  return newCommand({
    name: "maintenance",
    description: "prepare a server or a host for a restart or a repair",
    examples: [["cfs admin maintenance start 3 --for 2h", "server 3 may be off for two hours, and no data moves"]],
  })
    .addCommand(start)
    .addCommand(stop)
    .addCommand(list);
}
