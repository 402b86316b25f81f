/** `cfs trash`: a user's deleted files. The mount does the work, with the rights of that user. */
import { basename, dirname, join, resolve } from "node:path";
import { CfsError, countBetween, formatBytes, formatCount, placeOf, shellWord, shownMoment, shownText } from "@cfs/core";
import type { MountEntry } from "@cfs/core";
import { callMount } from "@cfs/mount/calls";
import type { Restored, TrashItem, TrashListed, TrashProgress, TrashTotals } from "@cfs/mount";
import { type Command, Option } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { clusterPathHelp, localPath, localPaths, notInMount, pathInMount } from "../input/cluster-path.ts";
import { confirm } from "../input/confirm.ts";
import { flag, orNoLimit, parsePath, parseSince, UsageError } from "../input/parse.ts";
import { entriesText } from "../output/copy-report.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { newestFirst, removerText, rowOf, treeRows } from "../output/trash-rows.ts";
import type { TrashRow } from "../output/trash-rows.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

interface RestoreFlags extends ServerFlags {
  readonly to?: string;
  readonly id?: string;
  readonly since?: number;
}

interface ListFlags extends ServerFlags {
  readonly limit: number;
  readonly all?: true;
}

interface EmptyFlags extends ServerFlags {
  readonly yes?: true;
}

interface Place {
  readonly mount: MountEntry;
  /** From the root of the file system. */
  readonly path: string;
}

/** The path need not exist. Inside a mount, its last name is no link to follow. */
async function placeIn(text: string, { server }: ServerFlags): Promise<Place> {
  const local = resolve(await localPath(text, server));
  const above = placeOf(dirname(local)).mount === null ? null : await pathInMount(dirname(local));
  const place = above === null ? await pathInMount(local) : { ...above, path: join(above.path, basename(local)) };
  if (place === null) throw notInMount(local);
  return place;
}

/** So many of the newest entries are gathered into trees. */
const gatheredMax = 100_000;

async function readTrash({ mount, path }: Place, ui: Ui, take: (item: TrashItem) => void): Promise<TrashListed> {
  using progress = new Progress(ui, { label: "reading the trash", unit: "items", total: null });
  let doneCount = 0;
  const onItem = (item: TrashItem): void => {
    take(item);
    progress.update(++doneCount);
  };
  return await callMount<TrashListed, never, TrashItem>(mount, { method: "trashList", args: { path } }, { signal: ui.signal, onItem });
}

function printRows(rows: readonly TrashRow<TrashItem>[], localOf: (path: string) => string, ui: Ui): void {
  const cellsOf = ({ item, insideCount, sizeBytes }: TrashRow<TrashItem>): string[] => [
    shownMoment(item.deletedMs),
    removerText(item),
    item.expiresMs === 0 ? "" : shownMoment(item.expiresMs).slice(0, 10),
    String(item.uid),
    item.kind === "file" || insideCount > 0 ? formatBytes(sizeBytes) : item.kind,
    item.id,
    `${item.path === null ? `?/${item.name}` : localOf(item.path)}${insideCount > 0 ? `/ with ${entriesText(insideCount)}` : ""}`,
  ];
  const columns = ["deleted", "by", "kept until", "owner", "size", "id", "path"];
  ui.table(columns, rows.toReversed().map(cellsOf));
}

async function runList(text: string, { limit, all, ...flags }: ListFlags, ui: Ui): Promise<void> {
  const place = await placeIn(text, flags);
  const localOf = localPaths(place.mount);
  const keptMax = all || ui.isJson ? limit : Math.max(limit, gatheredMax);
  let items: TrashItem[] = [];
  const keepNewest = (): TrashItem[] => (items = items.sort(newestFirst).slice(0, keptMax));
  const { count, heldBytes, isUnset } = await readTrash(place, ui, (item) => items.push(item) > 2 * keptMax && keepNewest());
  const entries = keepNewest()
    .slice(0, limit)
    .map((item) => ({ ...item, localPath: item.path === null ? null : localOf(item.path) }));
  ui.result({ entries, count, heldBytes, isUnset }, () => {
    const rows = all ? items.map(rowOf) : treeRows(items);
    if (count > 0) printRows(rows.slice(0, limit), localOf, ui);
    if (count > items.length || rows.length > limit) ui.print("these are only the newest; for others, name a directory or use --limit");
    const hint = rows.length < items.length ? "; --all shows each one" : "";
    if (count > 0) ui.print(`${entriesText(count)}${hint}; a purge frees at most ${formatBytes(heldBytes)}`);
    if (isUnset)
      ui.print(`no trash is set for ${localOf(place.path)}, so deletes there are final; an administrator can run: cfs admin trash set`);
    else if (count === 0) ui.print(`your trash has nothing from ${localOf(place.path)}`);
  });
}

async function withProgress<Result>(mount: MountEntry, request: { method: string; args: object }, label: string, ui: Ui): Promise<Result> {
  using progress = new Progress(ui, { label, unit: "items", total: null });
  const onProgress = ({ doneCount, totalCount }: TrashProgress): void => progress.update(doneCount, totalCount);
  return await callMount<Result, TrashProgress>(mount, request, { signal: ui.signal, onProgress });
}

/** Without a trash, a snapshot may still have the file. */
function withVersionsHint(reason: unknown, path: string): unknown {
  if (!(reason instanceof CfsError) || !reason.text.includes("your trash has no")) return reason;
  const next = `a snapshot may have it: cfs admin versions ${shellWord(path)}; to see your trash: cfs trash list`;
  return new CfsError(reason.code, reason.text, { cause: reason, details: { next } });
}

async function runRestore(text: string, flags: RestoreFlags, ui: Ui, ended: Ended): Promise<void> {
  const { mount, path } = await placeIn(text, flags);
  const target = flags.to === undefined ? null : await placeIn(flags.to, flags);
  if (target !== null && target.mount.mountpoint !== mount.mountpoint) throw new UsageError(`--to must be a path in ${mount.mountpoint}`);
  const sinceSec = flags.since === undefined ? null : Math.floor(flags.since / 1000);
  const args = { path, to: target?.path, id: flags.id, sinceSec };
  const result = await withProgress<Restored>(mount, { method: "trashRestore", args }, "restoring", ui).catch((reason: unknown) => {
    throw withVersionsHint(reason, localPaths(mount)(path));
  });
  const { restoredCount, olderCount, takenCount, refusedCount, firstRefusal } = result;
  ui.result(result, () => {
    ui.print(`restored ${entriesText(restoredCount)} to ${localPaths(mount)(target?.path ?? path)}`);
    if (olderCount > 0) ui.print(`left in the trash, deleted earlier: ${entriesText(olderCount)}; --since brings them too`);
    if (takenCount > 0) ui.print(`left in the trash, the name exists: ${entriesText(takenCount)}; restore one with --id and --to`);
    const why = firstRefusal === undefined ? "they may have expired" : `the first is ${shownText(firstRefusal)}`;
    if (refusedCount > 0) ui.print(`not restored: ${entriesText(refusedCount)}; ${why}`);
  });
  if (refusedCount > 0 || restoredCount === 0) ended.exitCode = 1;
}

/** Without a terminal, only root's purge of the files of others needs a yes. */
async function askToEmpty(place: Place, ui: Ui): Promise<void> {
  const uid = process.getuid?.();
  if (!process.stdin.isTTY && uid !== 0) return;
  let othersCount = 0;
  const { count } = await readTrash(place, ui, (item) => (othersCount += Number(item.uid !== uid)));
  const dueCount = uid === 0 ? count : count - othersCount;
  const ofOthers = uid === 0 && othersCount > 0 ? `, ${formatCount(othersCount)} of them of other users` : "";
  const what = `${entriesText(dueCount)} from ${shownText(localPaths(place.mount)(place.path))} for good${ofOthers}`;
  if (process.stdin.isTTY && dueCount > 0) await confirm(`Purge ${what}?`, ui);
  else if (ofOthers !== "") throw new UsageError(`this would purge ${what}`, "add --yes");
}

async function runEmpty(text: string, flags: EmptyFlags, ui: Ui): Promise<void> {
  const { mount, path } = await placeIn(text, flags);
  // A script that meant a directory of this machine must not purge one of the cluster.
  if (!flags.yes && !process.stdin.isTTY && placeOf(parsePath(text)).mount === null)
    throw new UsageError(`${text} is not in a cfs mount, so it means ${localPaths(mount)(path)}`, "to purge there, add --yes");
  if (!flags.yes) await askToEmpty({ mount, path }, ui);
  const totals = await withProgress<TrashTotals>(mount, { method: "trashEmpty", args: { path } }, "emptying", ui);
  ui.result(totals, () => {
    ui.print(`purged ${entriesText(totals.count)}; at most ${formatBytes(totals.heldBytes)} come back in the background`);
    if (totals.leftCount > 0) ui.print(`left for their owners: ${entriesText(totals.leftCount)}`);
  });
}

export function trashCommand(ui: Ui, ended: Ended): Command {
  const pathHelp = `only what was at or below it: ${clusterPathHelp}`;
  const limit = new Option("--limit <count>", "show the newest so many, up to 1000000").argParser(
    flag(orNoLimit(countBetween(1, 1_000_000), 1_000_000)),
  );
  const list = newCommand({
    name: "list",
    description: "show your deleted files; root sees those of all users",
    examples: [["cfs trash list /mnt/cfs/data", "the newest is the last"]],
  })
    .argument("[path]", pathHelp, ".")
    .addOption(limit.default(1_000))
    .option("--all", "show each entry of a deleted tree, as --json does")
    .addOption(serverOption())
    .action((path: string, flags: ListFlags) => runList(path, flags, ui));
  const restore = newCommand({
    name: "restore",
    description: "bring a deleted file or tree back; this replaces nothing",
    examples: [
      ["cfs trash restore project", "undoes rm -rf project, and also rm -rf project/*"],
      ["cfs trash restore notes.txt --to notes.old", "when the name exists again"],
    ],
  })
    .argument("<path>", `where it was: ${clusterPathHelp}`)
    .option("--to <path>", "its new path, in the same mount")
    .option("--id <id>", "this entry of cfs trash list (default: the newest of the path)")
    .option(
      "--since <when>",
      "in a directory, all that was deleted since then, such as 2h or a moment (default: what was deleted together)",
      flag(parseSince),
    )
    .addOption(serverOption())
    .action((path: string, flags: RestoreFlags) => runRestore(path, flags, ui, ended));
  const empty = newCommand({
    name: "empty",
    description: "purge your deleted files for good; root purges those of all users",
    examples: [["cfs trash empty /mnt/cfs", "also works on full drives"]],
  })
    .argument("[path]", pathHelp, ".")
    .option("--yes", "do not ask; without a terminal, root needs it to purge files of other users")
    .addOption(serverOption())
    .action((path: string, flags: EmptyFlags) => runEmpty(path, flags, ui));
  return newCommand({
    name: "trash",
    description: "list, restore or purge deleted files",
    examples: [["cfs trash restore project", "works where an administrator has run cfs admin trash set"]],
  })
    .addCommand(list)
    .addCommand(restore)
    .addCommand(empty);
}
