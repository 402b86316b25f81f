/** `cfs du`, `cfs admin top-dirs` and `top-users`: sums from the index. */
import { resolve } from "node:path";
import type { FileSums, IndexUsageReply } from "@cfs/api";
import { formatBytes, formatCount, shownText } from "@cfs/core";
import { callMount } from "@cfs/mount";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import { askIndex, noteAge, withIndexFlags } from "../catalog/ask-index.ts";
import type { IndexFlags } from "../catalog/ask-index.ts";
import { clusterPath, clusterPathHelp, pathInMount } from "../input/cluster-path.ts";
import type { ClusterPath } from "../input/cluster-path.ts";
import { countBetween, flag, parsePath } from "../input/parse.ts";
import type { Column, Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface SumFlags extends IndexFlags {
  readonly limit: number;
  readonly depth?: number;
}

const sumColumns: readonly Column[] = ["allocated", "share", "stored", "files", "directories"].map((title) => ({ title, align: "right" }));

function cellsOf({ allocatedBytes, storedBytes, files, directories }: FileSums, total: FileSums): string[] {
  const share = total.allocatedBytes === 0 ? "" : `${Math.round((100 * allocatedBytes) / total.allocatedBytes)} %`;
  return [formatBytes(allocatedBytes), share, formatBytes(storedBytes), formatCount(files), formatCount(directories)];
}

const placeOf = async (text: string | undefined, { server }: IndexFlags): Promise<ClusterPath> =>
  text === undefined ? { server, path: "/" } : clusterPath(text, server);

/** `shown` is the name that the user has for the directory at `path`. */
function printUsage(reply: IndexUsageReply, { path, shown }: { readonly path: string; readonly shown: string }, ui: Ui): void {
  const { directories, directoryCount, total, above, closedCount, index } = reply;
  const [prefix, shownPrefix] = [path.replace(/\/$/, ""), shown.replace(/\/$/, "")];
  ui.result({ path, ...reply }, () => {
    ui.table(
      [...sumColumns, { title: "directory" }],
      [
        ...directories.map((one) => [...cellsOf(one.sums, total), shownText(shownPrefix + one.path.slice(prefix.length))]),
        ...(above.files > 0 && directoryCount > 0
          ? [[...cellsOf(above, total), ui.paint("dim", "(files outside these directories)")]]
          : []),
        [...cellsOf(total, total), `${shown} (total)`].map((cell) => ui.paint("bold", cell)),
      ],
    );
    if (directoryCount > directories.length)
      ui.note(`these are the largest of ${formatCount(directoryCount)} directories; for more, use --limit`);
    if (closedCount > 0)
      ui.note(
        `not counted: what is in ${formatCount(closedCount)} ${closedCount === 1 ? "directory" : "directories"} that you may not list`,
      );
  });
  noteAge(index, ui);
}

async function runTopDirs(text: string | undefined, flags: SumFlags, ui: Ui): Promise<void> {
  const { server, path } = await placeOf(text, flags);
  const request = { path, depth: flags.depth ?? 1, limit: flags.limit, fresh: flags.fresh === true };
  printUsage(await withAdmin(server, ui, (admin) => askIndex(ui, () => admin.indexUsage(request))), { path, shown: path }, ui);
}

/** Inside a mount, the mount asks in the name of this user. */
async function runDu(text: string, flags: SumFlags, ui: Ui): Promise<void> {
  const place = await pathInMount(resolve(parsePath(text)));
  if (place === null) return runTopDirs(text, flags, ui);
  const { mount, path } = place;
  const request = { method: "usage", args: { path, depth: flags.depth, limit: flags.limit, fresh: flags.fresh } };
  printUsage(await askIndex(ui, () => callMount<IndexUsageReply>(mount, request, { signal: ui.signal })), { path, shown: text }, ui);
}

async function runTopUsers(text: string | undefined, flags: SumFlags, ui: Ui): Promise<void> {
  const { server, path } = await placeOf(text, flags);
  const request = { path, limit: flags.limit, fresh: flags.fresh === true };
  const reply = await withAdmin(server, ui, (admin) => askIndex(ui, () => admin.indexUsers(request)));
  const { users, total } = reply;
  const rows = users.map(({ uid, name, sums }) => [...cellsOf(sums, total), name === "" ? String(uid) : `${name} (${uid})`]);
  const totalRow = [...cellsOf(total, total), "(total)"].map((cell) => ui.paint("bold", cell));
  ui.result({ path, ...reply }, () => ui.table([...sumColumns, { title: "user" }], [...rows, totalRow]));
  noteAge(reply.index, ui);
}

function withLimit(command: Command): Command {
  return withIndexFlags(command.option("--limit <count>", "list only the largest ones", flag(countBetween(1, 10_000)), 20));
}

function withDepth(command: Command): Command {
  return withLimit(command.option("--depth <levels>", "list the directories so far below it", flag(countBetween(1, 64)), 1));
}

export function duCommand(ui: Ui): Command {
  const command = newCommand({
    name: "du",
    description: "show the size of a directory and of those in it, at once, from the index",
    examples: [
      ["cfs du /mnt/cfs/home", "counts what you may list"],
      ["cfs du --depth 2 --fresh", "of the working directory, with the latest changes"],
    ],
  }).argument("[path]", clusterPathHelp, ".");
  return withDepth(command).action((path: string, flags: SumFlags) => runDu(path, flags, ui));
}

export function adminTopDirsCommand(ui: Ui): Command {
  const command = newCommand({
    name: "top-dirs",
    description: "show the directories that hold the most data",
    examples: [
      ["cfs admin top-dirs", "those in the root, with all below them"],
      ["cfs admin top-dirs /projects --depth 2", "those two levels below /projects"],
    ],
  }).argument("[path]", `${clusterPathHelp} (default: the root)`);
  return withDepth(command).action((path: string | undefined, flags: SumFlags) => runTopDirs(path, flags, ui));
}

export function adminTopUsersCommand(ui: Ui): Command {
  const command = newCommand({
    name: "top-users",
    description: "show the users who own the most data",
    examples: [
      ["cfs admin top-users", "in the whole file system"],
      ["cfs admin top-users /scratch --limit 5", "below one directory"],
    ],
  }).argument("[path]", `${clusterPathHelp} (default: the root)`);
  return withLimit(command).action((path: string | undefined, flags: SumFlags) => runTopUsers(path, flags, ui));
}
