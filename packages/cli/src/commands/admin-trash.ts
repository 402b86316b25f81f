/** `cfs admin trash`: which directories keep their deleted files, and for how long. */
import type { TrashReply } from "@cfs/api";
import { formatBytes, formatCount, formatDuration } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag, orNone, parseDuration, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { trashListCommand, trashRestoreCommand } from "./admin-trash-entries.ts";
import { newCommand } from "./command.ts";

function parseKeep(text: string): number {
  const keepMs = orNone(parseDuration)(text);
  if (keepMs === 0) throw new UsageError("to turn a trash off, use: cfs admin trash off PATH");
  return keepMs;
}

async function runSet(text: string, flags: ServerFlags, keepMs: number, ui: Ui): Promise<void> {
  const { server, path } = await clusterPath(text, flags.server);
  const reply = await insist(() => withAdmin(server, ui, (admin) => admin.trashSet({ path, keepMs })));
  const on = `from now on, what is deleted in ${path} stays in the trash for ${formatDuration(keepMs / 1000)}`;
  ui.result(reply, () => ui.print(keepMs > 0 ? on : `the trash of ${path} is off; what it has stays until its time is over`));
}

function printTrash({ directories, entryCount, heldBytes, lacksSums = false }: TrashReply, ui: Ui): void {
  const rows = directories.map(({ path, keepMs }) => [formatDuration(keepMs / 1000), path]);
  if (rows.length === 0) ui.print("no directory has a trash; to set one: cfs admin trash set PATH --keep 7d");
  else ui.table(["keeps for", "directory"], rows);
  if (!lacksSums) ui.print(`entries: ${formatCount(entryCount)}; a purge frees at most ${formatBytes(heldBytes)}`);
}

export function adminTrashCommand(ui: Ui, ended: Ended): Command {
  const set = newCommand({
    name: "set",
    description: "keep the files that are deleted below a directory",
    examples: [["cfs admin trash set /data --keep 7d", "covers the whole tree at once; users restore with cfs trash"]],
  })
    .argument("<path>", clusterPathHelp)
    .requiredOption("--keep <duration>", "for how long, from 1s to 3650d; shorter when space runs out", flag(parseKeep))
    .action((path: string, flags: ServerFlags & { readonly keep: number }) => runSet(path, flags, flags.keep, ui));
  const off = newCommand({
    name: "off",
    description: "stop keeping the deleted files of a directory",
    examples: [["cfs admin trash off /data", "what the trash has stays until its time is over"]],
  })
    .argument("<path>", clusterPathHelp)
    .action((path: string, flags: ServerFlags) => runSet(path, flags, 0, ui));
  const show = newCommand({
    name: "show",
    description: "show the directories that have a trash, and the space that it holds",
    examples: [["cfs admin trash show", "for the files, see cfs admin trash list"]],
  }).action(async ({ server }: ServerFlags) => {
    const reply = await insist(() => withAdmin(server, ui, (admin) => admin.trashShow()));
    ui.result(reply, () => printTrash(reply, ui));
  });
  return newCommand({
    name: "trash",
    description: "keep deleted files for a while",
    examples: [["cfs admin trash set /data --keep 7d", "users get their files back with cfs trash restore"]],
  })
    .addCommand(set)
    .addCommand(show)
    .addCommand(trashListCommand(ui))
    .addCommand(trashRestoreCommand(ui, ended))
    .addCommand(off);
}
