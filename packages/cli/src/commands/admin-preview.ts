/** `cfs admin preview`: asks whether the servers would accept a change, and what it would move. */
import type { PreviewRequest } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core";
import { Argument } from "commander";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { chooseServers, parseTarget } from "../admin/hosts.ts";
import { clusterPath } from "../input/cluster-path.ts";
import { parseDrive } from "../input/drive-word.ts";
import { UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

type Change = PreviewRequest["change"];
type PreviewFlags = ServerFlags & { readonly path?: string };

const ofServers: readonly Change[] = ["maintenance", "drain", "remove-node"];

async function runPreview(change: Change, word: string, flags: PreviewFlags, ui: Ui): Promise<void> {
  if ((change === "create-tenant") !== (flags.path !== undefined))
    throw new UsageError("create-tenant needs --path, and no other change takes it");
  const { server, path } = await clusterPath(flags.path, flags.server);
  const target = ofServers.includes(change) ? parseTarget(word) : null;
  const reply = await withAdmin(server, ui, async (admin) => {
    const servers = target === null ? [] : (await chooseServers(admin, target)).numbers;
    return admin.preview({ change, servers, name: change === "remove-drive" ? parseDrive(word) : word, path });
  });
  const move = `${formatBytes(reply.moveBytes)} would move to ${counted(reply.driveCount, "drive")} with ${formatBytes(reply.freeBytes)} free`;
  ui.result(reply, () => ui.print(`the servers would accept this; ${reply.moveBytes === 0 ? "no data would move" : move}`));
}

export function adminPreviewCommand(ui: Ui): Command {
  return newCommand({
    name: "preview",
    description: "try a change without making it; it fails as the change would",
    examples: [
      ["cfs admin preview drain 3", "whether the others can take the data of server 3"],
      ["cfs admin preview remove-drive 3f2a91bc", "how much would move"],
    ],
  })
    .addArgument(new Argument("<change>", "what to try").choices([...ofServers, "remove-drive", "create-tenant"]))
    .argument("<name>", "the server, host, drive or tenant")
    .option("--path <path>", "the directory of the new tenant")
    .action((change: Change, word: string, flags: PreviewFlags) => runPreview(change, word, flags, ui));
}
