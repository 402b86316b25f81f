/**
 * `cfs admin node fail`: ends the wait of unsure voters for a server that will not come back soon.
 */
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { chooseServers, parseTarget, type Target } from "../admin/hosts.ts";
import { flag } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

export async function runNodeFail(target: Target, { server }: ServerFlags, ui: Ui): Promise<void> {
  const { numbers, name } = await withAdmin(server, ui, async (admin) => {
    const chosen = await chooseServers(admin, target);
    for (const number of chosen.numbers) await admin.nodeFail({ number });
    return chosen;
  });
  ui.result({ node: numbers[0], nodes: numbers }, () =>
    ui.print(`the others no longer wait for ${name}; it stays a member, and you can start it at any time; see: cfs admin status`),
  );
}

export function failCommand(ui: Ui): Command {
  return newCommand({
    name: "fail",
    description: "stop waiting for a server that is down; synced writes are lost if a restarted server has a damaged drive too",
    examples: [
      ["cfs admin node fail 3", "when the status says that programs wait for it; this happens by itself after five minutes"],
      ["cfs admin node fail n2", "all servers of the host n2"],
    ],
  })
    .argument("<server>", "its number, or a host for all its servers, as in `cfs admin node list`", flag(parseTarget))
    .action(async (target: Target, flags: ServerFlags) => runNodeFail(target, flags, ui));
}
