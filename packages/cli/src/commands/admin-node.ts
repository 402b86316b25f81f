/**
 * `cfs admin node list|drain|undrain|remove`: the servers of a cluster. Every one of them lists them,
 * also when none serves.
 */
import { CfsError } from "@cfs/core";
import type { NodeDetails } from "@cfs/server";
import type { Command } from "commander";
import { type ServerFlags, type WaitFlags, withAdmin } from "../admin/admin-client.ts";
import { runJob } from "../admin/run-job.ts";
import { chooseServers, parseTarget, type Target } from "../admin/hosts.ts";
import { nodesWithReleases } from "../admin/old-servers.ts";
import { printNodes, spareText } from "../admin/server-status.ts";
import { flag, parseAddress, type ServerAddress } from "../input/parse.ts";
import { followWork } from "../output/follow-work.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { failCommand } from "./admin-node-fail.ts";
import { shrinkCommand } from "./admin-node-shrink.ts";
import { exitByHealth, newCommand } from "./command.ts";

export async function runNodeList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const nodes = nodesWithReleases(await withAdmin(server, ui, (admin) => admin.nodeList()));
  ui.result({ nodes }, () => printNodes(nodes, ui));
}

/** True only when the server can be switched off. */
export async function runNodeDrain(target: Target, { server, wait }: WaitFlags, ui: Ui): Promise<boolean> {
  const { numbers, name } = await withAdmin(server, ui, (admin) => chooseServers(admin, target));
  const servers = await runJob(server, ui, async (admin, all) => {
    // The first call drains all, unless the coordinator runs 0.2.0.
    for (const number of numbers) await admin.nodeDrain({ number, others: numbers.filter((other) => other > number), undo: false });
    return all;
  });
  const isSafeBy = ({ drains }: NodeDetails): boolean => {
    const own = drains.filter(({ node }) => numbers.includes(node));
    if (own.length < numbers.length) throw new CfsError("INVALID", `somebody has ended the drain of ${name}; see: cfs admin node list`);
    return own.every(({ isSafe }) => isSafe);
  };
  const { details } = await followWork(servers, { label: `draining ${name}`, isDone: (now) => !wait || isSafeBy(now) }, ui);
  const isSafe = isSafeBy(details);
  ui.result({ node: numbers[0], nodes: numbers, isSafe }, () => {
    if (isSafe) ui.print(`${name} is drained, and you can switch it off; of the others these may fail: ${spareText(details)}`);
    else ui.print(`${name} is still needed, so do not switch it off; the drain goes on: cfs admin status`);
  });
  return isSafe;
}

export async function runNodeUndrain(target: Target, { server }: ServerFlags, ui: Ui): Promise<void> {
  const { numbers, name } = await withAdmin(server, ui, (admin) => chooseServers(admin, target));
  for (const number of numbers) await runJob(server, ui, (admin) => admin.nodeDrain({ number, others: [], undo: true }));
  ui.result({ node: numbers[0], nodes: numbers }, () =>
    ui.print(`${name} takes data again; to give it its full share: cfs admin rebalance`),
  );
}

interface RemoveFlags extends WaitFlags {
  readonly force?: true;
}

/** False when some data could not be rebuilt. */
export async function runNodeRemove(target: Target, { server, wait, force }: RemoveFlags, ui: Ui): Promise<boolean> {
  const { nodes } = await withAdmin(server, ui, (admin) => admin.nodeList());
  const { numbers, name } = await withAdmin(server, ui, (admin) => chooseServers(admin, target));
  // The server that is removed loses its access, so it cannot pass the calls on.
  const isAsked = nodes.some((node) => numbers.includes(node.number) && node.isSelf);
  const [first = server, ...others] = nodes.filter((node) => !numbers.includes(node.number)).map(({ address }) => parseAddress(address));
  const by: ServerAddress = isAsked ? { ...first, others } : { ...server, others: [...server.others, first, ...others] };
  for (const number of numbers) {
    const request = { number, others: numbers.filter((other) => other > number), force: force ?? false };
    await runJob(by, ui, (admin) => admin.nodeRemove(request));
  }
  const isDone = ({ protection, repair }: NodeDetails): boolean =>
    protection.isCurrent && repair.moves.every(({ node }) => !numbers.includes(node));
  const end = wait ? await followWork(by, { label: `rebuilding the data of ${name}`, isDone }, ui) : null;
  ui.result({ removed: numbers[0], nodes: numbers, isDone: end?.isDone ?? false }, () => {
    if (end?.isDone === true) ui.print(`${name} is removed, and the others have its data; these may fail now: ${spareText(end.details)}`);
    else
      ui.print(`${name} is removed; ${wait ? "some of its data could not be rebuilt" : "the others rebuild its data"}: cfs admin status`);
  });
  return end?.isDone ?? true;
}

export function aboutNode(texts: Parameters<typeof newCommand>[0]): Command {
  return newCommand(texts).argument(
    "<server>",
    "its number, or a host for all its servers, as in `cfs admin node list`",
    flag(parseTarget),
  );
}

export function adminNodeCommand(ui: Ui, ended: Ended): Command {
  const list = newCommand({
    name: "list",
    description: "list the servers of a cluster, with their state, role and release",
    examples: [
      ["cfs admin node list", "as the server of this machine knows them"],
      ["cfs admin node list --json | jq '.nodes[] | select(.role == \"ROLE_COORDINATES\").address'", "the coordinator"],
    ],
  }).action(async (flags: ServerFlags) => runNodeList(flags, ui));
  const drain = aboutNode({
    name: "drain",
    description: "move all data and votes off a server; the exit code is 0 only when you can switch it off",
    examples: [
      ["cfs admin node drain 3", "shows the progress and waits; the data keeps its redundancy all the time"],
      ["cfs admin node drain n2", "all servers of the host n2"],
    ],
  })
    .option("--no-wait", "return at once, with the exit code 3 while the server is needed")
    .action((target: Target, flags: WaitFlags) => exitByHealth(ended, runNodeDrain(target, flags, ui)));
  const undrain = aboutNode({
    name: "undrain",
    description: "end a drain, so that the server takes data again",
    examples: [["cfs admin node undrain 3", "also while the drain is under way"]],
  }).action(async (target: Target, flags: ServerFlags) => runNodeUndrain(target, flags, ui));
  const remove = aboutNode({
    name: "remove",
    description: "forget a server that is drained or lost, and rebuild its data on the others at once",
    examples: [["cfs admin node remove 3", "shows the progress and waits; the server can never come back"]],
  })
    .option("--force", "also when some data cannot be read without the server; that data is lost")
    .option("--no-wait", "return at once; the servers continue")
    .action((target: Target, flags: RemoveFlags) => exitByHealth(ended, runNodeRemove(target, flags, ui)));
  return newCommand({
    name: "node",
    description: "list, drain and remove the servers of a cluster",
    examples: [["cfs admin node list", "the servers, which one serves, and which can take over"]],
  })
    .addCommand(list)
    .addCommand(drain)
    .addCommand(undrain)
    .addCommand(remove)
    .addCommand(failCommand(ui))
    .addCommand(shrinkCommand(ui, ended));
}
