/** `cfs quota`: a user's own quotas. The mount asks for them, so it needs no rights. */
import { resolve } from "node:path";
import type { Quota } from "@cfs/api";
import { callMount } from "@cfs/mount/calls";
import type { Command } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { clusterPathHelp, localPath, notInMount, pathInMount } from "../input/cluster-path.ts";
import type { Ui } from "../output/output.ts";
import { showQuotas } from "../output/quota-table.ts";
import { newCommand } from "./command.ts";

async function runQuota(text: string, { server }: ServerFlags, ui: Ui): Promise<void> {
  const local = resolve(await localPath(text, server));
  const place = await pathInMount(local);
  if (place === null) throw notInMount(local);
  const reply = await callMount<{ quotas: Quota[] }>(place.mount, { method: "quota", args: { path: place.path } }, ui);
  if (reply.quotas.length > 0) await showQuotas(reply, reply.quotas, ui);
  else ui.result(reply, () => ui.print("no quota limits you here"));
}

export function quotaCommand(ui: Ui): Command {
  return newCommand({
    name: "quota",
    description: "show the quotas of a directory, of you and of your groups",
    examples: [
      ["cfs quota /mnt/cfs/projects/a", "what limits your files there"],
      ["cfs admin quota set /projects/a --bytes 10T", "an administrator sets a quota"],
    ],
  })
    .argument("[path]", clusterPathHelp, ".")
    .addOption(serverOption())
    .action((path: string, flags: ServerFlags) => runQuota(path, flags, ui));
}
