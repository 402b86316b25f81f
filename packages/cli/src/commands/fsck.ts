/**
 * `cfs fsck`: the server proves that names, extents, reference counts and fragments agree. Reads
 * only, unless `--repair`.
 */
import type { FsckProgress } from "@cfs/api";
import { CfsError, counted, formatCount, formatItemProgress, shownText } from "@cfs/core";
import { type Command, Option } from "commander";
import { type ServerFlags, serverOption, withAdmin } from "../admin/admin-client.ts";
import { runJob } from "../admin/run-job.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { exitByHealth, newCommand } from "./command.ts";

interface FsckFlags extends ServerFlags {
  readonly repair?: true;
  readonly resume?: true;
  readonly status?: true;
  readonly stop?: true;
}

/** True when everything agrees, or was made to. */
export async function runFsck({ server, repair, resume }: FsckFlags, ui: Ui): Promise<boolean> {
  const findings = new Set<string>();
  let last: FsckProgress | null = null;
  return runJob(server, ui, async (admin) => {
    using bars = new PhaseBars(ui);
    for await (const step of admin.fsck({
      repair: repair ?? false,
      ...(resume && { resume }),
      ...(last?.cursor && { cursor: last.cursor }),
    })) {
      if (last?.begunMs === undefined && step.begunMs !== undefined)
        ui.note(`this is the check that began at ${new Date(step.begunMs).toISOString()}; it can miss later damage`);
      last = step;
      bars.update({ phase: step.phase, doneCount: step.itemsChecked, totalCount: step.itemsTotal || null, perSecond: step.itemsPerSecond });
      if (step.findings.length > 0) bars.clear();
      // After a fail-over, the check finds the same problems again.
      for (const finding of step.findings.filter((one) => !findings.has(one))) {
        ui.print(`${ui.paint("yellow", "!")} ${shownText(finding)}`);
        findings.add(finding);
      }
    }
    bars.clear();
    const { problemsFound, problemsRepaired } = last ?? { problemsFound: 0, problemsRepaired: 0 };
    const begun = last?.begunMs === undefined ? {} : { begunMs: last.begunMs };
    ui.result({ problemsFound, problemsRepaired, findings: [...findings], isClean: problemsFound === problemsRepaired, ...begun }, () => {
      if (problemsFound === 0) ui.print("clean: all names, records and counters agree; only cfs admin scrub reads the file data");
      else ui.print(`${counted(problemsFound, "problem")}, ${formatCount(problemsRepaired)} repaired`);
    });
    return problemsFound === problemsRepaired;
  }).catch((reason: unknown) => {
    const isStopped = reason instanceof CfsError && reason.text.includes("has stopped the check");
    if (last?.isInBackground === true && !isStopped)
      ui.note("the servers go on with the check; cfs fsck --resume takes its result, and cfs fsck --stop ends it");
    throw reason;
  });
}

async function showStatus({ server }: FsckFlags, ui: Ui): Promise<boolean> {
  const { workers, silentNodes } = await withAdmin(server, ui, (admin) => admin.workerList({}));
  const servers = workers.flatMap(({ name, node, items }) => (name === "checker" && items ? { node, ...items } : []));
  const isRunning = servers.some(({ phase }) => phase !== "done");
  ui.result({ isRunning, servers, silentNodes }, () => {
    for (const one of isRunning ? servers : []) ui.print(`server ${one.node}: ${shownText(formatItemProgress(one))}`);
    for (const node of silentNodes) ui.print(`server ${node} does not answer`);
    if (!isRunning)
      ui.print(servers.length > 0 ? "the servers have ended their part; run cfs fsck --resume for the result" : "no check is running");
  });
  return true;
}

async function stop({ server }: FsckFlags, ui: Ui): Promise<boolean> {
  const { isStopped } = await withAdmin(server, ui, (admin) => admin.fsckStop({}));
  ui.result({ isStopped }, () => ui.print(isStopped ? "the check is stopped" : "no check is running in the background"));
  return true;
}

export function fsckCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "fsck",
    description: "check that names, records and counters agree; cfs admin scrub checks the file data",
    examples: [
      ["cfs fsck", "changes nothing; the exit code is 3 if there are problems"],
      ["cfs fsck --repair", "repair what can be repaired safely"],
      ["cfs fsck --resume", "the result of a check that has ended without its command"],
      ["cfs fsck --status --json", "progress, rate and remaining time of a long check"],
      ["cfs fsck --stop", "end a check that goes on without its command"],
    ],
  })
    .addOption(serverOption())
    .option("--repair", "repair what can be repaired safely")
    .addOption(new Option("--resume", "take the result that the servers have, however old it is").conflicts(["status", "stop"]))
    .addOption(new Option("--status", "only show how far the running check is").conflicts(["repair", "stop"]))
    .addOption(new Option("--stop", "end the check that runs in the background").conflicts("repair"))
    .action((flags: FsckFlags) => exitByHealth(ended, (flags.status ? showStatus : flags.stop ? stop : runFsck)(flags, ui)));
}
