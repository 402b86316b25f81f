/** `cfs trash`: a user's deleted files. The mount does the work, with the rights of that user. */
import { basename, dirname, join, resolve } from "node:path";
import { countBetween, formatBytes, formatCount, placeOf } from "@cfs/core";
import type { MountEntry } from "@cfs/core";
import { callMount } from "@cfs/mount";
import type { Restored, TrashItem, TrashProgress, TrashTotals } from "@cfs/mount";
import { type Command, Option } from "commander";
import { pathInMount } from "../input/cluster-path.ts";
import { flag, parseDuration, parsePath, UsageError } from "../input/parse.ts";
import { shownMoment } from "../output/moment.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

interface RestoreFlags {
  readonly to?: string;
  readonly id?: string;
  readonly since?: number;
}

interface Place {
  readonly mount: MountEntry;
  /** From the root of the file system. */
  readonly path: string;
}

/** The path need not exist. Inside a mount, its last name is no link to follow. */
async function placeIn(text: string): Promise<Place> {
  const local = resolve(parsePath(text));
  const above = placeOf(dirname(local)).mount === null ? null : await pathInMount(dirname(local));
  const place = above === null ? await pathInMount(local) : { ...above, path: join(above.path, basename(local)) };
  if (place === null) throw new UsageError(`${local} is not in a cfs mount; name a path in one`);
  return place;
}

const entriesText = (count: number): string => `${formatCount(count)} ${count === 1 ? "entry" : "entries"}`;

async function runList(text: string, limit: number, ui: Ui): Promise<void> {
  const { mount, path } = await placeIn(text);
  let entries: TrashItem[] = [];
  const keepNewest = (): TrashItem[] => (entries = entries.sort((one, other) => other.deletedMs - one.deletedMs).slice(0, limit));
  using progress = new Progress(ui, { label: "reading the trash", unit: "items", total: null });
  let doneCount = 0;
  const onItem = (item: TrashItem): void => {
    if (entries.push(item) > 2 * limit) keepNewest();
    progress.update(++doneCount);
  };
  const request = { method: "trashList", args: { path } };
  const { count, heldBytes } = await callMount<TrashTotals, never, TrashItem>(mount, request, { signal: ui.signal, onItem });
  progress.end();
  const rowOf = (item: TrashItem): string[] => [
    shownMoment(item.deletedMs),
    item.expiresMs === 0 ? "" : shownMoment(item.expiresMs).slice(0, 10),
    String(item.uid),
    item.kind === "file" ? formatBytes(item.sizeBytes) : item.kind,
    item.id,
    item.path === null ? `?/${item.name}` : join(mount.mountpoint, item.path),
  ];
  ui.result({ entries: keepNewest(), count, heldBytes }, () => {
    if (count === 0) return ui.print(`your trash has nothing from ${join(mount.mountpoint, path)}`);
    const columns = ["deleted", "kept until", "owner", "size", "id", "path"].map((title) => ({ title }));
    ui.table(columns, entries.toReversed().map(rowOf));
    if (count > limit) ui.print(`these are the newest ${formatCount(limit)}; for others, name a directory or use --limit`);
    ui.print(`${entriesText(count)}; only the trash holds ${formatBytes(heldBytes)} of them`);
  });
}

async function withProgress<Result>(mount: MountEntry, request: { method: string; args: object }, label: string, ui: Ui): Promise<Result> {
  using progress = new Progress(ui, { label, unit: "items", total: null });
  const onProgress = ({ doneCount, totalCount }: TrashProgress): void => progress.update(doneCount, totalCount);
  return await callMount<Result, TrashProgress>(mount, request, { signal: ui.signal, onProgress });
}

async function runRestore(text: string, flags: RestoreFlags, ui: Ui, ended: Ended): Promise<void> {
  const { mount, path } = await placeIn(text);
  const target = flags.to === undefined ? null : await placeIn(flags.to);
  if (target !== null && target.mount.mountpoint !== mount.mountpoint) throw new UsageError(`--to must be a path in ${mount.mountpoint}`);
  const sinceSec = flags.since === undefined ? null : Math.max(0, Math.floor((Date.now() - flags.since) / 1000));
  const args = { path, to: target?.path, id: flags.id, sinceSec };
  const result = await withProgress<Restored>(mount, { method: "trashRestore", args }, "restoring", ui);
  const { restoredCount, olderCount, takenCount, refusedCount } = result;
  ui.result(result, () => {
    ui.print(`restored ${entriesText(restoredCount)} to ${join(mount.mountpoint, target?.path ?? path)}`);
    if (olderCount > 0) ui.print(`left in the trash, deleted earlier: ${entriesText(olderCount)}; --since brings them too`);
    if (takenCount > 0) ui.print(`left in the trash, the name exists: ${entriesText(takenCount)}; restore one with --id and --to`);
    if (refusedCount > 0) ui.print(`not restored, you may not write their directory or they have expired: ${entriesText(refusedCount)}`);
  });
  if (refusedCount > 0 || restoredCount === 0) ended.exitCode = 1;
}

async function runEmpty(text: string, ui: Ui): Promise<void> {
  const { mount, path } = await placeIn(text);
  const totals = await withProgress<TrashTotals>(mount, { method: "trashEmpty", args: { path } }, "emptying", ui);
  ui.result(totals, () => {
    ui.print(`purged ${entriesText(totals.count)}; ${formatBytes(totals.heldBytes)} come back in the background`);
    if (totals.leftCount > 0) ui.print(`left for their owners: ${entriesText(totals.leftCount)}`);
  });
}

export function trashCommand(ui: Ui, ended: Ended): Command {
  const pathHelp = "only what was at or below this path in a cfs mount";
  const limit = new Option("--limit <count>", "show the newest so many, up to 1000000").argParser(flag(countBetween(1, 1_000_000)));
  const list = newCommand({
    name: "list",
    description: "show your deleted files; root sees those of all users",
    examples: [["cfs trash list /mnt/cfs/data", "the newest is the last"]],
  })
    .argument("[path]", pathHelp, ".")
    .addOption(limit.default(1_000))
    .action((path: string, flags: { readonly limit: number }) => runList(path, flags.limit, ui));
  const restore = newCommand({
    name: "restore",
    description: "bring a deleted file or tree back; this replaces nothing",
    examples: [
      ["cfs trash restore project", "undoes rm -rf project, and also rm -rf project/*"],
      ["cfs trash restore notes.txt --to notes.old", "when the name exists again"],
    ],
  })
    .argument("<path>", "the path that it had in a cfs mount")
    .option("--to <path>", "its new path, in the same mount")
    .option("--id <id>", "this entry of cfs trash list (default: the newest of the path)")
    .option(
      "--since <duration>",
      "in a directory, all that was deleted in this time (default: what was deleted together)",
      flag(parseDuration),
    )
    .action((path: string, flags: RestoreFlags) => runRestore(path, flags, ui, ended));
  const empty = newCommand({
    name: "empty",
    description: "purge your deleted files for good; root purges those of all users",
    examples: [["cfs trash empty /mnt/cfs", "also works on full drives"]],
  })
    .argument("[path]", pathHelp, ".")
    .action((path: string) => runEmpty(path, ui));
  return newCommand({
    name: "trash",
    description: "list, restore or purge deleted files",
    examples: [["cfs trash restore project", "works where an administrator has run cfs admin trash set"]],
  })
    .addCommand(list)
    .addCommand(restore)
    .addCommand(empty);
}
