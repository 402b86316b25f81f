/** `cfs admin reduce`: dedupe and compression, and what they save. */
import { setTimeout } from "node:timers/promises";
import type { ReduceDirectory, ReduceListReply, ReduceSavings, ReduceSetRequest, ReduceStatusProgress } from "@cfs/api";
import { CfsError, formatBytes, formatCount, formatDuration, oneOf, parseSwitch, shellWord } from "@cfs/core";
import type { Command } from "commander";
import { serverOption, withAdmin } from "../admin/admin-client.ts";
import type { AdminClient, ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { exitCodes } from "../exit.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag, parseDuration, parsePath, UsageError, within } from "../input/parse.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { reduceGatherCommand } from "./admin-reduce-gather.ts";
import { newCommand } from "./command.ts";

interface SetFlags extends ServerFlags, Pick<ReduceSetRequest, "dedupe" | "compress"> {
  readonly after?: number;
}

interface StatusFlags extends ServerFlags {
  readonly wait?: true;
}

const pollMs = 500;
/** `set` waits for the count of a small directory. */
const countPollsMax = 6;

function parseAge(text: string): number {
  return Math.ceil(within(parseDuration, "0", "3650d")(text) / 1000);
}

function parseDedupe(text: string): "on" | "off" | "inherit" {
  if (text.trim().toLowerCase() === "inherit") return "inherit";
  try {
    return parseSwitch(text) ? "on" : "off";
  } catch {
    throw new UsageError(`"${text}" is not a choice for dedupe; expected on, off, inherit`);
  }
}

function settingText({ path, dedupe, compress, afterSec }: ReduceDirectory): string {
  const when = afterSec === 0 ? "at once" : `after ${formatDuration(afterSec)}`;
  return `${path}: dedupe ${dedupe}, compress ${compress === "zstd" ? `zstd ${when}` : compress}`;
}

function printStrays({ path, dedupe, strayBytes, isCounting }: ReduceDirectory, ui: Ui): void {
  const cure = `cfs admin reduce gather ${shellWord(path)}`;
  if (strayBytes > 0)
    ui.print(`  ${isCounting ? "at least " : ""}${formatBytes(strayBytes)} lie in other shards, and find fewer copies; run: ${cure}`);
  else if (isCounting && dedupe === "on")
    ui.print("  the servers still count its files; the status will say whether some must be gathered");
}

function printSavings({ logicalBytes, storedBytes, ...saved }: ReduceSavings, ui: Ui): void {
  const row = (name: string, bytes: number): string[] => [
    name,
    formatBytes(bytes),
    `${((100 * bytes) / (logicalBytes || 1)).toFixed(1)} %`,
  ];
  ui.table(
    ["", right(""), right("")],
    [
      row("file data", logicalBytes),
      row("saved by dedupe", saved.dedupeSavedBytes),
      row("saved by compression", saved.compressionSavedBytes),
      row("saved by deltas", saved.deltaSavedBytes),
      row("after reduction", storedBytes),
    ],
  );
}

async function runSet(text: string, { dedupe, compress, after, ...flags }: SetFlags, ui: Ui): Promise<void> {
  if ((dedupe ?? compress ?? after) === undefined) throw new UsageError("there is nothing to set", "give --dedupe, --compress or --after");
  const { server, path } = await clusterPath(text, flags.server);
  const request = { path, ...(dedupe && { dedupe }), ...(compress && { compress }), ...(after !== undefined && { afterSec: after }) };
  let directory = await insist(() => withAdmin(server, ui, (admin) => admin.reduceSet(request)));
  for (let count = 0; dedupe === "on" && directory.isCounting && count < countPollsMax; count++) {
    await setTimeout(pollMs, undefined, { signal: ui.signal });
    const { directories } = await insist(() => withAdmin(server, ui, (admin) => admin.reduceList()));
    for (const one of directories) if (one.path === directory.path) directory = one;
  }
  ui.result(directory, () => {
    ui.print(settingText(directory));
    printStrays(directory, ui);
    if (dedupe === "on") {
      const which = directory.path === "/" ? "of the whole file system, outside tenants," : "below it";
      ui.print(`new files ${which} go to one shard, so one server leads their metadata`);
    }
    if (directory.dedupe === "on" || directory.compress === "zstd")
      ui.print("the servers work in the background; see: cfs admin reduce status");
  });
}

async function listed(admin: AdminClient, mustSettle: boolean, ui: Ui): Promise<ReduceListReply> {
  using bar = new Progress(ui, { label: "reducing", unit: "bytes", total: null });
  for (let firstBytes: number | undefined; ; await setTimeout(pollMs, undefined, { signal: ui.signal })) {
    const list = await admin.reduceList();
    if (list.isSettled || !mustSettle) return list;
    const doneBytes = Math.max(0, list.doneBytes - (firstBytes ??= list.doneBytes));
    bar.update(doneBytes, list.waitingBytes === 0 ? null : doneBytes + list.waitingBytes);
  }
}

async function counted(admin: AdminClient, path: string, ui: Ui): Promise<ReduceStatusProgress> {
  using bar = new Progress(ui, { label: "counting", unit: "bytes", total: null });
  let last: ReduceStatusProgress | undefined;
  for await (last of admin.reduceStatus({ path })) bar.update(last.savings.logicalBytes);
  if (last === undefined) throw new CfsError("UNREACHABLE", "the server has ended the count without a result");
  return last;
}

async function runStatus(text: string | undefined, flags: StatusFlags, ui: Ui): Promise<void> {
  const { server, path } = await clusterPath(text, flags.server);
  const [list, { directory, savings }] = await withAdmin(server, ui, async (admin) => {
    // Before its first message, a count checks the path and has the mounts send their changes.
    const first = admin.reduceStatus({ path });
    await first.next();
    await first.return();
    return [await listed(admin, flags.wait === true, ui), await counted(admin, path, ui)] as const;
  });
  const { isSettled, waitingBytes, directoryCount } = list;
  const directories = list.directories.filter((one) => directory.path === "/" || `${one.path}/`.startsWith(`${directory.path}/`));
  ui.result({ ...directory, ...savings, isSettled, waitingBytes, directories }, () => {
    for (const one of [directory, ...directories.filter((other) => other.path !== directory.path)]) {
      ui.print(settingText(one));
      printStrays(one, ui);
    }
    if (directoryCount > list.directories.length)
      ui.print(`${formatCount(directoryCount)} directories have a setting, and not all are shown`);
    ui.print();
    printSavings(savings, ui);
    if (!isSettled) ui.print("the servers are still at work; to wait for them, add --wait");
    if (directoryCount === 0) ui.print("to store less: cfs admin reduce set PATH --dedupe on --compress zstd");
  });
}

async function runEstimate(path: string, { server }: ServerFlags, ui: Ui, ended: Ended): Promise<void> {
  const { estimate } = await import("../reduce/estimate.ts");
  const result = await estimate(path, server, ui);
  if (result.unreadableCount > 0) ended.exitCode = exitCodes.failed;
  ui.result(result, () => {
    ui.print(`${result.path}: ${formatCount(result.fileCount)} files, with --dedupe on --compress zstd`);
    printSavings(result, ui);
    if (result.isSampled) ui.print("all data was read, and a sample of it was compressed");
    if (result.unreadableCount > 0) ui.print(`${formatCount(result.unreadableCount)} files or directories could not be read`);
  });
}

function removeCommand(ui: Ui): Command {
  return newCommand({
    name: "remove",
    description: "remove the setting of a directory, so that it follows the one above",
    examples: [["cfs admin reduce remove /backup", "data that is reduced stays so"]],
  })
    .argument("<path>", clusterPathHelp)
    .action((path: string, flags: ServerFlags) => runSet(path, { ...flags, dedupe: "inherit", compress: "inherit" }, ui));
}

export function adminReduceCommand(ui: Ui, ended: Ended): Command {
  const set = newCommand({
    name: "set",
    description: "choose dedupe and compression for all files below a directory, old and new",
    examples: [
      ["cfs admin reduce set /backup --dedupe on --compress zstd", "stores the least"],
      ["cfs admin reduce set /logs --compress zstd --after 1h", "sooner than after a day"],
      ["cfs admin reduce set /backup/db --dedupe inherit", "as the directory above"],
    ],
  })
    .argument("<path>", clusterPathHelp)
    .option("--dedupe <on|off|inherit>", "store equal chunks once", flag(parseDedupe))
    .option(
      "--compress <lz4|zstd|inherit>",
      "zstd: recompress old data, and store similar chunks as deltas",
      flag(oneOf(["lz4", "zstd", "inherit"], "a compression")),
    )
    .option("--after <duration>", "the age at which data gets zstd: from 0 to 3650d; at first 1d", flag(parseAge))
    .action((path: string, flags: SetFlags) => runSet(path, flags, ui));
  const status = newCommand({
    name: "status",
    description: "show the settings, and what each step has saved",
    examples: [
      ["cfs admin reduce status", "of the whole file system"],
      ["cfs admin reduce status /backup --wait --json", "of one directory, when the work is done"],
    ],
  })
    .argument("[path]", clusterPathHelp)
    .option("--wait", "first wait until all data that is old enough has been reduced")
    .action((path: string | undefined, flags: StatusFlags) => runStatus(path, flags, ui));
  const estimate = newCommand({
    name: "estimate",
    description: "read a directory, and say what dedupe and zstd would save",
    examples: [["cfs admin reduce estimate /srv/backups", "needs no server, and changes nothing"]],
  })
    .argument("<path>", "a directory or file of this machine, inside or outside a cfs mount", flag(parsePath))
    // It only chooses among the mounts of several clusters.
    .addOption(serverOption().hideHelp())
    .action((path: string, flags: ServerFlags) => runEstimate(path, flags, ui, ended));
  return newCommand({
    name: "reduce",
    description: "store less, by dedupe and compression",
    examples: [["cfs admin reduce set /backup --dedupe on --compress zstd", "for daily backups"]],
  })
    .addCommand(set)
    .addCommand(removeCommand(ui))
    .addCommand(status)
    .addCommand(reduceGatherCommand(ui, ended))
    .addCommand(estimate);
}
