/** `cfs admin ls` and `cfs admin versions`: names and attributes of files, without a mount. */
import type { BrowseDirectoryReply, FileFacts } from "@cfs/api";
import { CfsError, countBetween, formatBytes, shellWord, shownMoment } from "@cfs/core";
import { type Command, Option } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { AdminClient, ServerFlags } from "../admin/admin-client.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag, orNoLimit } from "../input/parse.ts";
import { entriesText } from "../output/copy-report.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface ListFlags extends ServerFlags {
  readonly snapshot?: string;
  readonly limit: number;
}

const pageEntries = 1_000;
const listedMax = 1_000_000;
/** The end of the year 9999. A file can have any time. */
const shownMsMax = 253_402_300_799_000;

export const browsedPathHelp: string = `${clusterPathHelp}; \\xNN stands for a byte`;

export function limitOption(): Option {
  return new Option("--limit <count>", `show so many, up to ${listedMax}`)
    .argParser(flag(orNoLimit(countBetween(1, listedMax), listedMax)))
    .default(pageEntries);
}

/** Without a path, the server takes the top of what the caller may see. */
export async function browsedPath(text: string | undefined, { server }: ServerFlags): Promise<ServerFlags & { readonly path: string }> {
  return text === undefined ? { server, path: "" } : clusterPath(text, server);
}

function cellsOf({ kind, mode, uid, gid, sizeBytes, entryCount, modifiedMs }: FileFacts): string[] {
  const size = kind === "file" ? formatBytes(sizeBytes) : kind === "directory" ? entriesText(entryCount) : kind;
  return [mode.toString(8).padStart(4, "0"), `${uid}:${gid}`, size, Math.abs(modifiedMs) > shownMsMax ? "?" : shownMoment(modifiedMs)];
}

async function readDirectory(admin: AdminClient, path: string, { snapshot = "", limit }: ListFlags): Promise<BrowseDirectoryReply> {
  const entries: BrowseDirectoryReply["entries"][number][] = [];
  for (let after = 0; ;) {
    const page = await admin.browseDirectory({ path, snapshot, after, limit: Math.min(pageEntries, limit - entries.length) });
    entries.push(...page.entries);
    after = page.next;
    if (after === 0 || entries.length >= limit) return { ...page, entries: entries.sort((one, other) => (one.name < other.name ? -1 : 1)) };
  }
}

async function runList(text: string | undefined, flags: ListFlags, ui: Ui): Promise<void> {
  const place = await browsedPath(text, flags);
  const { path, facts, entries, next } = await withAdmin(place.server, ui, (admin) => readDirectory(admin, place.path, flags));
  if (facts === null)
    throw new CfsError("NOT_FOUND", `the ${flags.snapshot === undefined ? "file system" : "snapshot"} has no ${path}`, {
      details: { next: `if it was deleted, see: cfs admin versions ${shellWord(path)}` },
    });
  ui.result({ path, facts, entries, isComplete: next === 0 }, () => {
    const rows = facts.kind === "directory" ? entries : [{ name: path, facts }];
    if (rows.length === 0) return ui.print(`${path} is empty`);
    ui.table(
      ["mode", "owner", "size", "modified", "name"],
      rows.map((row) => [...cellsOf(row.facts), row.name + (row.facts.kind === "directory" ? "/" : "")]),
    );
    if (next !== 0) ui.print(`these are only some of ${entriesText(facts.entryCount)}; for more, use --limit`);
  });
}

async function runVersions(text: string, flags: ServerFlags, ui: Ui): Promise<void> {
  const { server, path } = await browsedPath(text, flags);
  const reply = await withAdmin(server, ui, (admin) => admin.browseVersions({ path }));
  ui.result(reply, () => {
    const versions = reply.versions.map((one) => [
      one.snapshot,
      shownMoment(one.timeMs),
      ...cellsOf(one.facts),
      one.isCurrent ? "as now" : "",
    ]);
    const deleted = reply.deleted.map((one) => [
      one.id,
      shownMoment(one.deletedMs),
      one.kind === "file" ? formatBytes(one.sizeBytes) : one.kind,
    ]);
    if (versions.length > 0) ui.table(["snapshot", "made", "mode", "owner", "size", "modified", ""], versions);
    if (deleted.length > 0) ui.table(["id in the trash", "deleted", "size"], deleted);
    const [older, gone] = [reply.versions.find(({ isCurrent }) => !isCurrent), reply.deleted[0]];
    if (older !== undefined) ui.print(`to restore a version: cfs admin snapshot restore ${older.snapshot} --path ${shellWord(text)}`);
    if (gone !== undefined) ui.print(`to restore a deleted one: cfs admin trash restore ${shellWord(text)} --id ${gone.id}`);
    if (versions.length + deleted.length === 0) ui.print(`neither a snapshot nor the trash has ${reply.path}`);
  });
}

export function adminLsCommand(ui: Ui): Command {
  return newCommand({
    name: "ls",
    description: "list a directory without a mount",
    examples: [
      ["cfs admin ls /data", "names, sizes, owners and times"],
      ["cfs admin ls /data --snapshot weekly", "as it was then"],
    ],
  })
    .argument("[path]", browsedPathHelp)
    .option("--snapshot <name>", "look into this snapshot")
    .addOption(limitOption())
    .action((path: string | undefined, flags: ListFlags) => runList(path, flags, ui));
}

export function adminVersionsCommand(ui: Ui): Command {
  return newCommand({
    name: "versions",
    description: "show what the snapshots and the trash have of a path",
    examples: [["cfs admin versions /data/report.txt", "the newest first"]],
  })
    .argument("<path>", browsedPathHelp)
    .action((path: string, flags: ServerFlags) => runVersions(path, flags, ui));
}
