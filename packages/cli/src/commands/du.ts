/** `cfs du`, `cfs admin top-dirs` and `top-users`: sums from the index. */
import { resolve } from "node:path";
import type { FileSums, IndexUsageReply } from "@cfs/api";
import { formatBytes, formatCount, shownText } from "@cfs/core";
import { callMount } from "@cfs/mount/calls";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import { askIndex, noteAge, withIndexFlags } from "../catalog/ask-index.ts";
import type { IndexFlags } from "../catalog/ask-index.ts";
import { describeFailure, exitCodes } from "../exit.ts";
import { clusterPath, clusterPathHelp, pathInMount } from "../input/cluster-path.ts";
import { countBetween, flag, orNoLimit, parsePath } from "../input/parse.ts";
import { right } from "../output/output.ts";
import type { Column, Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

interface SumFlags extends IndexFlags {
  readonly limit: number;
  readonly depth?: number;
  readonly summarize?: true;
}

const sumColumns: readonly Column[] = ["allocated", "share", "stored", "files", "directories"].map(right);

function cellsOf({ allocatedBytes, storedBytes, files, directories }: FileSums, total: Pick<FileSums, "allocatedBytes">): string[] {
  const share = total.allocatedBytes === 0 ? "" : `${Math.round((100 * allocatedBytes) / total.allocatedBytes)} %`;
  return [formatBytes(allocatedBytes), share, formatBytes(storedBytes), formatCount(files), formatCount(directories)];
}

interface Usage {
  readonly path: string;
  /** The name that the user has for it. */
  readonly shown: string;
  readonly reply: IndexUsageReply;
}

const columns: readonly Column[] = [...sumColumns, "directory"];
const dominantShare = 0.9;
const descentsMax = 4;

function rowsOf({ path, shown, reply: { directories, directoryCount, total, above } }: Usage, ui: Ui): string[][] {
  const [prefix, shownPrefix] = [path.replace(/\/$/, ""), shown.replace(/\/$/, "")];
  return [
    ...directories.map((one) => [...cellsOf(one.sums, total), shownText(shownPrefix + one.path.slice(prefix.length))]),
    ...(above.files > 0 && directoryCount > 0 ? [[...cellsOf(above, total), ui.paint("dim", "(files outside these directories)")]] : []),
    [...cellsOf(total, total), `${shownText(shown)} (total)`].map((cell) => ui.paint("bold", cell)),
  ];
}

function printUsage(all: readonly Usage[], { summarize }: SumFlags, ui: Ui): void {
  const sum = (of: (reply: IndexUsageReply) => number): number => all.reduce((before, { reply }) => before + of(reply), 0);
  const whole = { allocatedBytes: sum(({ total }) => total.allocatedBytes) };
  ui.table(
    columns,
    all.flatMap((one) => (summarize ? [[...cellsOf(one.reply.total, whole), shownText(one.shown)]] : rowsOf(one, ui))),
  );
  const [directoryCount, closedCount] = [sum((reply) => reply.directoryCount), sum((reply) => reply.closedCount)];
  if (!summarize && directoryCount > sum(({ directories }) => directories.length))
    ui.note(`these are the largest of ${formatCount(directoryCount)} directories; for more, use --limit`);
  if (closedCount > 0)
    ui.note(`not counted: what is in ${formatCount(closedCount)} ${closedCount === 1 ? "directory" : "directories"} that you may not list`);
}

function reportOne(usage: Usage, flags: SumFlags, ui: Ui): void {
  ui.result({ path: usage.path, ...usage.reply }, () => printUsage([usage], flags, ui));
  noteAge(usage.reply.index, ui);
}

/** One directory that has nearly all says little, so those in it follow it in the list. */
async function withDominant(
  reply: IndexUsageReply,
  ask: (path: string) => Promise<IndexUsageReply>,
  left = descentsMax,
): Promise<IndexUsageReply> {
  const [first, ...rest] = reply.directories;
  if (left === 0 || !first?.sums.directories || first.sums.allocatedBytes <= dominantShare * reply.total.allocatedBytes) return reply;
  const { directories, directoryCount } = await withDominant(await ask(first.path), ask, left - 1);
  return { ...reply, directories: [first, ...directories, ...rest], directoryCount: reply.directoryCount + directoryCount };
}

async function runTopDirs(text: string | undefined, flags: SumFlags, mayDescend: boolean, ui: Ui): Promise<void> {
  const { server, path } = await clusterPath(text, flags.server);
  const request = { path, depth: flags.depth ?? 1, limit: flags.limit, fresh: flags.fresh === true };
  const reply = await withAdmin(server, ui, async (admin) => {
    const top = await askIndex(ui, () => admin.indexUsage(request));
    return mayDescend ? withDominant(top, (below) => askIndex(ui, () => admin.indexUsage({ ...request, path: below, fresh: false }))) : top;
  });
  reportOne({ path, shown: path, reply }, flags, ui);
}

/** Inside a mount, the mount asks in the name of this user. `caughtUp`: who did --fresh. */
async function usageOf(text: string, flags: SumFlags, caughtUp: Set<string>, ui: Ui): Promise<Usage> {
  const place = await pathInMount(resolve(parsePath(text)));
  const asked = place?.mount.mountpoint ?? "";
  const request = { depth: flags.depth ?? 1, limit: flags.limit, fresh: flags.fresh === true && !caughtUp.has(asked) };
  let usage: Usage;
  if (place === null) {
    const { server, path } = await clusterPath(text, flags.server);
    usage = {
      path,
      shown: path,
      reply: await withAdmin(server, ui, (admin) => askIndex(ui, () => admin.indexUsage({ ...request, path }))),
    };
  } else {
    const call = { method: "usage", args: { ...request, path: place.path } };
    usage = {
      path: place.path,
      shown: text,
      reply: await askIndex(ui, () => callMount<IndexUsageReply>(place.mount, call, { signal: ui.signal })),
    };
  }
  caughtUp.add(asked);
  return usage;
}

/** As with du(1), a path that is missing or closed does not hide the others. */
async function runDu(texts: readonly string[], flags: SumFlags, ui: Ui, ended: Ended): Promise<void> {
  const caughtUp = new Set<string>();
  if (texts.length <= 1) return reportOne(await usageOf(texts[0] ?? ".", flags, caughtUp, ui), flags, ui);
  const all: Usage[] = [];
  const errors: { path: string; code: string; message: string }[] = [];
  for (const text of texts) {
    try {
      all.push(await usageOf(text, flags, caughtUp, ui));
    } catch (reason) {
      const { code = "BUG", message = "" } = describeFailure(reason) ?? {};
      if (!["NOT_FOUND", "NOT_DIRECTORY", "ACCESS_DENIED", "USAGE"].includes(code)) throw reason;
      errors.push({ path: text, code, message });
      ended.exitCode = exitCodes.failed;
    }
  }
  ui.result({ paths: all.map(({ path, reply }) => ({ path, ...reply })), errors }, () => {
    if (all.length > 0) printUsage(all, flags, ui);
    for (const { path, code, message } of errors) ui.note(shownText(`not counted: ${path}: ${code}: ${message}`));
  });
  if (all[0] !== undefined) noteAge(all[0].reply.index, ui);
}

async function runTopUsers(text: string | undefined, flags: SumFlags, ui: Ui): Promise<void> {
  const { server, path } = await clusterPath(text, flags.server);
  const request = { path, limit: flags.limit, fresh: flags.fresh === true };
  const reply = await withAdmin(server, ui, (admin) => askIndex(ui, () => admin.indexUsers(request)));
  const { users, total } = reply;
  const rows = users.map(({ uid, name, sums }) => [...cellsOf(sums, total), name === "" ? String(uid) : `${name} (${uid})`]);
  const totalRow = [...cellsOf(total, total), "(total)"].map((cell) => ui.paint("bold", cell));
  ui.result({ path, ...reply }, () => ui.table([...sumColumns, "user"], [...rows, totalRow]));
  noteAge(reply.index, ui);
}

function withLimit(command: Command): Command {
  return withIndexFlags(
    command.option("--limit <count>", "list only the largest ones", flag(orNoLimit(countBetween(1, 10_000), 10_000)), 20),
  );
}

function withDepth(command: Command): Command {
  return withLimit(command.option("--depth <count>", "list the directories so many levels below it", flag(countBetween(1, 64)), 1));
}

export function duCommand(ui: Ui, ended: Ended): Command {
  const command = newCommand({
    name: "du",
    description: "show the size of a directory and of those in it, at once, from the index",
    examples: [
      ["cfs du /mnt/cfs/home", "counts what you may list"],
      ["cfs du -sh /mnt/cfs/home/*", "one line for each"],
      ["cfs du --depth 2 --fresh", "of the working directory, with the latest changes"],
    ],
  })
    .argument("[paths...]", `each is ${clusterPathHelp} (default: .)`)
    .helpOption("--help", "show this help")
    .option("-s, --summarize", "show only the total of each path")
    .option("-h, --human-readable", "changes nothing: sizes always have units");
  return withDepth(command).action((paths: string[], flags: SumFlags) => runDu(paths, flags, ui, ended));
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
  return withDepth(command).action((path: string | undefined, flags: SumFlags) =>
    runTopDirs(path, flags, !ui.isJson && command.getOptionValueSource("depth") === "default", ui),
  );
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
