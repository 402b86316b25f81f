/** `cfs admin restore`: the restores that the servers run, or have run. */
import { firstUndoSnapshot } from "@cfs/api";
import type { RestoreJob } from "@cfs/api";
import { formatCount, formatDuration, shownMoment } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { serverFlag, undoCommand } from "../admin/restore-job.ts";
import type { ServerAddress } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

function workText({ progress, result }: RestoreJob): string {
  if (result !== null)
    return `${formatCount(result.madeCount)} back, ${formatCount(result.changedCount)} changed, ${formatCount(result.removedCount)} removed`;
  if (progress === null) return "";
  const { phase, doneCount, totalCount, perSecond, leftMs } = progress;
  const left = leftMs === 0 ? "" : `, about ${formatDuration(leftMs / 1000)} left`;
  return `${phase}: ${formatCount(doneCount)}${totalCount === 0 ? "" : ` of ${formatCount(totalCount)}`}, ${formatCount(perSecond)}/s${left}`;
}

function printJobs(jobs: readonly RestoreJob[], server: ServerAddress, ui: Ui): void {
  if (jobs.length === 0) return ui.print("the servers have run no restore; see: cfs admin trash restore --help");
  const rows = jobs.map((job) => [
    job.id,
    shownMoment(job.startedMs),
    job.state,
    job.request.snapshot || "the trash",
    job.target,
    workText(job),
  ]);
  ui.table(["id", "started", "state", "from", "to", "entries"], rows.toReversed());
  for (const job of jobs.filter(({ state }) => state === "incomplete")) {
    ui.print(`${job.id} is not complete: ${job.problem}`);
    ui.print(`  to complete it: ${job.command}${serverFlag(server)}`);
    const undoSnapshot = firstUndoSnapshot(job, jobs);
    if (undoSnapshot !== "") ui.print(`  to undo it: ${undoCommand({ ...job, undoSnapshot }, server)}`);
  }
}

export function adminRestoreCommand(ui: Ui): Command {
  const list = newCommand({
    name: "list",
    description: "show the last restores, and how to finish an incomplete one",
    examples: [["cfs admin restore list", "also those from the dashboard"]],
  }).action(async ({ server }: ServerFlags) => {
    const reply = await withAdmin(server, ui, (admin) => admin.restoreList());
    ui.result(reply, () => printJobs(reply.jobs, server, ui));
  });
  const stop = newCommand({
    name: "stop",
    description: "stop a restore; what it has done so far stays",
    examples: [["cfs admin restore stop 5c1f09ab", "prints the command that completes it"]],
  })
    .argument("<id>", "from cfs admin restore list")
    .action(async (id: string, { server }: ServerFlags) => {
      const reply = await withAdmin(server, ui, (admin) => admin.restoreStop({ id }));
      ui.result(reply, () => printJobs([reply.job], server, ui));
    });
  return newCommand({
    name: "restore",
    description: "watch or stop the restores that the servers run",
    examples: [["cfs admin restore list", "to start one: cfs admin trash restore, or cfs admin snapshot restore"]],
  })
    .addCommand(list)
    .addCommand(stop);
}
