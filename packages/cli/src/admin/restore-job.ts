/** Starts a restore on the servers, and waits for its end. */
import { setTimeout as delay } from "node:timers/promises";
import { firstUndoSnapshot, tooManyRestores } from "@cfs/api";
import type { RestoreJob, RestoreRequest, RestoreResult } from "@cfs/api";
import {
  BackOff,
  CfsError,
  compareReleases,
  counted,
  errnoByCode,
  formatBytes,
  serverReleasesText,
  shellWord,
  shownMoment,
} from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { formatServers } from "../input/parse.ts";
import type { ServerAddress } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import { defaultServer, withAdmin } from "./admin-client.ts";
import type { AdminClient } from "./admin-client.ts";
import { insist, insistOnRepeatable } from "./insist.ts";
import { nodesWithReleases } from "./old-servers.ts";

interface JobParts {
  readonly server: ServerAddress;
  readonly ui: Ui;
  readonly connect: typeof withAdmin;
}

const lookMs = 250;
const stopTimeoutMs = 15_000;
const retryMsMax = 10_000;
/** So that a restore which brings its server down does not go on doing so. */
const runsMax = 4;

const isAway = ({ code }: CfsError): boolean => code === "UNREACHABLE" || code === "TIMED_OUT" || code === "AGAIN";
const lacksTurn = ({ code, text }: CfsError): boolean => code === "BUSY" && text.includes(tooManyRestores);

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

/** Repeats the call for as long as its error `passes`, and says once why it waits. */
async function waitingOut<Result>(passes: (error: CfsError) => boolean, ui: Ui, call: () => Promise<Result>): Promise<Result> {
  const pauses = new BackOff(lookMs, retryMsMax);
  for (let isFirst = true; ; isFirst = false) {
    ui.signal.throwIfAborted();
    try {
      return await call();
    } catch (reason) {
      if (!(reason instanceof CfsError) || !passes(reason)) throw reason;
      if (isFirst) ui.note(`the restore waits: ${reason.text}`);
    }
    await delay(pauses.next(), undefined, { signal: ui.signal });
  }
}

/** In 0.3.0 the command of root did the work itself, so those servers refuse some targets. */
export async function withOldTargets<Reply>(admin: AdminClient, request: RestoreRequest, call: Promise<Reply>): Promise<Reply> {
  try {
    return await call;
  } catch (reason) {
    const isRoot = ["admin", "root"].every((grant) => admin.grants?.includes(grant) ?? true);
    if (!(reason instanceof CfsError) || !isRoot || request.snapshot === "" || request.path !== "") throw reason;
    if (reason.code !== "NOT_PERMITTED" && reason.code !== "EXISTS" && !reason.text.includes("is in a cache")) throw reason;
    const nodes = await admin.nodeList().then(nodesWithReleases, () => []);
    const old = nodes.filter(({ version }) => version !== "" && compareReleases(version, "0.4.0") < 0);
    if (old.length === 0) throw reason;
    const next = "servers before 0.4.0 accept fewer targets; run this command with the cfs of their release, or upgrade all servers first";
    throw new CfsError(reason.code, `${reason.text} (${serverReleasesText(old)})`, { cause: reason, details: { next } });
  }
}

/** Returns the id of the job. Ctrl-C does not cancel the call, because a stop needs that id. */
async function start({ server, connect }: JobParts, request: RestoreRequest, mayAskAny: boolean): Promise<string> {
  const repeat = request.snapshot === "" ? insist : insistOnRepeatable;
  const { signal } = new AbortController();
  const { job } = await repeat(() =>
    connect(server, { signal }, (admin) => withOldTargets(admin, request, admin.restoreStart(request)), { mayAskAny }),
  );
  return job.id;
}

async function stop({ server, ui, connect }: JobParts, id: string): Promise<void> {
  const signal = AbortSignal.timeout(stopTimeoutMs);
  try {
    const { job } = await connect(server, { signal }, (admin) => admin.restoreStop({ id }), { mayAskAny: true });
    noteUndo(job, server, ui);
  } catch (reason) {
    ui.note(`the restore ${id} may still run: ${CfsError.from(reason).text}`);
  }
}

async function follow(parts: JobParts, id: string): Promise<RestoreJob> {
  const { server, ui, connect } = parts;
  try {
    const job = await waitingOut(isAway, ui, () => connect(server, ui, (admin) => untilEnded(admin, id, ui), { mayAskAny: true }));
    noteUndo(job, server, ui);
    return job;
  } catch (reason) {
    ui.note(`the restore ${id} may not be complete; this says how to complete it: cfs admin restore list${serverFlag(server)}`);
    if (ui.signal.aborted) await stop(parts, id);
    throw reason;
  }
}

/**
 * Ctrl-C stops the job. A command that is killed leaves it running. The restore of a snapshot goes
 * on after the loss of its coordinator, because each run of it leads to the same tree.
 */
export async function runRestoreJob(
  server: ServerAddress,
  request: RestoreRequest,
  ui: Ui,
  connect: typeof withAdmin = withAdmin,
): Promise<RestoreJob & { readonly result: RestoreResult }> {
  const parts = { server, ui, connect };
  let job = await follow(parts, await waitingOut(lacksTurn, ui, () => start(parts, request, false)));
  const passes = (error: CfsError): boolean => lacksTurn(error) || isAway(error);
  for (let runCount = 1; job.problemCode === "AGAIN" && request.snapshot !== "" && runCount < runsMax; runCount++) {
    ui.note(`the restore ${job.id} is not complete: ${job.problem}; it starts again`);
    const planned = job.request;
    job = await follow(parts, await waitingOut(passes, ui, () => start(parts, planned, true)));
  }
  if (job.result !== null) return { ...job, result: job.result };
  const code = Object.hasOwn(errnoByCode, job.problemCode) ? (job.problemCode as ErrorCode) : "IO";
  throw new CfsError(code, `the restore is not complete: ${job.problem}`, {
    details: { next: `to complete it: ${job.command}${serverFlag(server)}` },
  });
}
