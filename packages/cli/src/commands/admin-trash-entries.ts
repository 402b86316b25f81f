/** `cfs admin trash list` and `restore`: the deleted files of all users, without a mount. */
import type { DeletedEntry } from "@cfs/api";
import { formatBytes, shownMoment } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { printPlan, runRestoreJob } from "../admin/restore-job.ts";
import { exitCodes } from "../exit.ts";
import { flag, parseSince } from "../input/parse.ts";
import { entriesText, reportProblems } from "../output/copy-report.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { newestFirst, removerText } from "../output/trash-rows.ts";
import type { Ended } from "../program.ts";
import { browsedPath, browsedPathHelp, limitOption } from "./admin-browse.ts";
import { newCommand } from "./command.ts";

interface ListFlags extends ServerFlags {
  readonly limit: number;
}

interface RestoreFlags extends ServerFlags {
  readonly to?: string;
  readonly id?: string;
  readonly since?: number;
  readonly dryRun?: true;
}

function cellsOf({ deletedMs, expiresMs, uid, removerUid, kind, sizeBytes, id, path }: DeletedEntry): string[] {
  const until = expiresMs === 0 ? "" : shownMoment(expiresMs).slice(0, 10);
  return [
    shownMoment(deletedMs),
    removerText({ removerUid }),
    until,
    String(uid),
    kind === "file" ? formatBytes(sizeBytes) : kind,
    id,
    path,
  ];
}

async function runList(text: string | undefined, flags: ListFlags, ui: Ui): Promise<void> {
  const { server, path } = await browsedPath(text, flags);
  const found = { entries: [] as DeletedEntry[], count: 0, isUnset: false };
  await withAdmin(server, ui, async (admin) => {
    using progress = new Progress(ui, { label: "reading the trash", unit: "items", total: null });
    let after = "";
    do {
      const page = await admin.browseTrash({ path, after });
      after = page.next;
      found.entries.push(...page.entries);
      found.count += page.entries.length;
      found.isUnset = page.isUnset;
      if (after === "" || found.entries.length > 2 * flags.limit) found.entries = found.entries.sort(newestFirst).slice(0, flags.limit);
      progress.update(found.count);
    } while (after !== "");
  });
  ui.result(found, () => {
    if (found.count > 0) ui.table(["deleted", "by", "kept until", "owner", "size", "id", "path"], found.entries.toReversed().map(cellsOf));
    else ui.print(found.isUnset ? "no trash is set there; to set one: cfs policy set PATH trash=7d" : "the trash has nothing from there");
    if (found.count > flags.limit) ui.print("these are only the newest; for others, name a directory or use --limit");
  });
}

async function runRestore(text: string, flags: RestoreFlags, ui: Ui, ended: Ended): Promise<void> {
  const { server, path } = await browsedPath(text, flags);
  const to = (await browsedPath(flags.to, flags)).path;
  const sinceMs = flags.since === undefined ? 0 : Math.max(1, Math.floor(flags.since));
  const request = { snapshot: "", path, to, entryId: flags.id ?? "", sinceMs };
  if (flags.dryRun) return printPlan(server, request, ui);
  const { id, target, result } = await runRestoreJob(server, request, ui);
  const { madeCount: restoredCount, olderCount, takenCount, problemCount: refusedCount, problems } = result;
  reportProblems(result, ui, ended);
  ui.result({ id, path: target, restoredCount, olderCount, takenCount, refusedCount, firstRefusal: problems[0]?.message }, () => {
    ui.print(`restored ${entriesText(restoredCount)} to ${target}`);
    if (olderCount > 0) ui.print(`left in the trash, deleted earlier: ${entriesText(olderCount)}; --since brings them too`);
    if (takenCount > 0) ui.print(`left in the trash, the name exists: ${entriesText(takenCount)}; restore one with --id and --to`);
  });
  if (restoredCount === 0) ended.exitCode = exitCodes.failed;
}

export function trashListCommand(ui: Ui): Command {
  return newCommand({
    name: "list",
    description: "show the deleted files and trees of all users, without a mount",
    examples: [["cfs admin trash list /data", "the newest is the last; name a deleted directory to look into it"]],
  })
    .argument("[path]", browsedPathHelp)
    .addOption(limitOption())
    .action((path: string | undefined, flags: ListFlags) => runList(path, flags, ui));
}

export function trashRestoreCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "restore",
    description: "bring a deleted file or tree back without a mount; this replaces nothing",
    examples: [
      ["cfs admin trash restore /data/project", "undoes rm -rf project, and also rm -rf project/*"],
      ["cfs admin trash restore /data/notes.txt --to /data/notes.old", "when the name exists again"],
    ],
  })
    .argument("<path>", `where it was: ${browsedPathHelp}`)
    .option("--to <path>", "its new path, in the same directory")
    .option("--id <id>", "this entry of cfs admin trash list (default: the newest of the path)")
    .option(
      "--since <when>",
      "in a directory, all that was deleted since then, such as 2h (default: what was deleted together)",
      flag(parseSince),
    )
    .option("--dry-run", "only say what would happen")
    .action((path: string, flags: RestoreFlags) => runRestore(path, flags, ui, ended));
}
