/** `cfs admin discard`: the servers delete a directory with all in it. */
import { lstat } from "node:fs/promises";
import { resolve } from "node:path";
import { placeOf, shownText } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { confirm } from "../input/confirm.ts";
import { formatServers, parsePath, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface DiscardFlags extends ServerFlags {
  readonly yes?: true;
}

/** As with rm -r, the name of a link must not stand for the directory that it leads to. */
async function mustBeNoLink(text: string): Promise<void> {
  const local = resolve(parsePath(text));
  if (placeOf(local).mount === null || (await lstat(local).catch(() => null))?.isSymbolicLink() !== true) return;
  throw new UsageError(`${shownText(text)} is a symbolic link`, "name the directory that it leads to");
}

async function runDiscard(text: string, flags: DiscardFlags, ui: Ui): Promise<void> {
  await mustBeNoLink(text);
  const { server, path } = await clusterPath(text, flags.server);
  if (!flags.yes) {
    const what = `${shownText(path)} of ${formatServers(server)} with all in it`;
    if (!process.stdin.isTTY) throw new UsageError(`this would delete ${what}`, "add --yes");
    ui.note("No trash keeps these files. Only snapshots that exist can bring them back.");
    await confirm(`Delete ${what}?`, ui);
  }
  // A second attempt could meet a new directory of this name.
  const reply = await withAdmin(server, ui, (admin) => admin.treeDiscard({ path }));
  ui.result(reply, () => {
    ui.print(`discarded ${shownText(reply.path)}`);
    ui.note("the servers delete it in the background; see: cfs admin workers");
  });
}

export function adminDiscardCommand(ui: Ui): Command {
  return newCommand({
    name: "discard",
    description: "remove a directory at once, and let the servers delete its files",
    examples: [
      ["cfs admin discard /scratch/run-17", "asks first; no trash keeps the files"],
      ["cfs admin discard /mnt/cfs/old --yes", "for scripts"],
    ],
  })
    .argument("<path>", clusterPathHelp)
    .option("--yes", "do not ask")
    .action((path: string, flags: DiscardFlags) => runDiscard(path, flags, ui));
}
