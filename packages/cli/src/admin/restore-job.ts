/** Starts a restore on the servers, and waits for its end. */
import { setTimeout as delay } from "node:timers/promises";
import { firstUndoSnapshot } from "@cfs/api";
import type { RestoreJob, RestoreRequest, RestoreResult } from "@cfs/api";
import { CfsError, counted, formatBytes, shellWord, shownMoment } from "@cfs/core";
import { formatServers } from "../input/parse.ts";
import type { ServerAddress } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import { defaultServer, withAdmin } from "./admin-client.ts";
import type { AdminClient } from "./admin-client.ts";
import { insist, insistOnRepeatable } from "./insist.ts";

const lookMs = 250;
const stopTimeoutMs = 15_000;

/** For the end of a command that is suggested. */
export function serverFlag(server: ServerAddress): string {
  return formatServers(server) === formatServers(defaultServer) ? "" : ` --server ${shellWord(formatServers(server))}`;
}

export function undoCommand({ undoSnapshot, target }: RestoreJob, server: ServerAddress): string {
  return `cfs admin snapshot restore ${undoSnapshot} --path ${shellWord(target)}${serverFlag(server)}`;
}

export async function printPlan(server: ServerAddress, request: RestoreRequest, ui: Ui): Promise<void> {
  const plan = await withAdmin(server, ui, (admin) => admin.restorePlan(request));
  ui.result(plan, () => {
    const verb = { create: "make", replace: "replace", fill: "bring missing entries back into" }[plan.effect];
    ui.print(`the restore would ${verb} ${plan.target}`);
    const size = `${plan.isCounted ? "" : "more than "}${counted(plan.entryCount, "entry", "entries")} with ${formatBytes(plan.sizeBytes)}`;
    if (plan.timeMs > 0) ui.print(`its source, from ${shownMoment(plan.timeMs)}, has ${size}`);
    for (const note of plan.notes) ui.print(note);
  });
}

async function untilEnded(admin: AdminClient, id: string, ui: Ui): Promise<RestoreJob> {
  using bars = new PhaseBars(ui);
  for (;;) {
    const { jobs } = await admin.restoreList();
    const job = jobs.find((one) => one.id === id);
    if (job === undefined) throw new CfsError("NOT_FOUND", `the servers do not list the restore ${id} any more`);
    if (job.state !== "running") return { ...job, undoSnapshot: firstUndoSnapshot(job, jobs) };
    if (job.progress !== null) bars.update({ ...job.progress, totalCount: job.progress.totalCount || null });
    await delay(lookMs);
  }
}

function noteUndo(job: RestoreJob, server: ServerAddress, ui: Ui): void {
  for (const note of job.notes) ui.note(note);
  if (job.undoSnapshot !== "")
    ui.note(`the snapshot ${job.undoSnapshot} keeps what was there; to undo the restore: ${undoCommand(job, server)}`);
}

/** Ctrl-C stops the job. A command that is killed leaves it running. */
export async function runRestoreJob(
  server: ServerAddress,
  request: RestoreRequest,
  ui: Ui,
): Promise<RestoreJob & { readonly result: RestoreResult }> {
  const { id } = (await insist(() => withAdmin(server, ui, (admin) => admin.restoreStart(request)))).job;
  let job: RestoreJob;
  try {
    job = await insistOnRepeatable(() => withAdmin(server, ui, (admin) => untilEnded(admin, id, ui), { mayAskAny: true }));
  } catch (reason) {
    ui.note(`the restore ${id} may not be complete; this says how to complete it: cfs admin restore list${serverFlag(server)}`);
    if (ui.signal.aborted) {
      const stopped = await withAdmin(server, { signal: AbortSignal.timeout(stopTimeoutMs) }, (admin) => admin.restoreStop({ id }));
      noteUndo(stopped.job, server, ui);
    }
    throw reason;
  }
  noteUndo(job, server, ui);
  if (job.result !== null) return { ...job, result: job.result };
  throw new CfsError("IO", `the restore is not complete: ${job.problem}`, {
    details: { next: `to complete it: ${job.command}${serverFlag(server)}` },
  });
}
