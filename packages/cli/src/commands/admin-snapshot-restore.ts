/** `cfs admin snapshot restore`: asks, has the coordinator run the job, and shows the result. */
import type { RestoreRequest } from "@cfs/api";
import { formatBytes, formatCount, shownText, snapshotName } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insistOnRepeatable } from "../admin/insist.ts";
import { printPlan, runRestoreJob, withOldTargets } from "../admin/restore-job.ts";
import { exitCodes } from "../exit.ts";
import { clusterPathHelp } from "../input/cluster-path.ts";
import { confirm } from "../input/confirm.ts";
import { flag, UsageError } from "../input/parse.ts";
import type { ServerAddress } from "../input/parse.ts";
import { entriesText, reportProblems } from "../output/copy-report.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { browsedPath, browsedPathHelp } from "./admin-browse.ts";
import { newCommand } from "./command.ts";

interface RestoreFlags extends ServerFlags {
  readonly to?: string;
  readonly path?: string;
  readonly dryRun?: true;
  readonly yes?: true;
  readonly fromS3?: true;
}

async function askBeforeReplacing(server: ServerAddress, request: RestoreRequest, ui: Ui): Promise<void> {
  const { effect, path, timeMs } = await insistOnRepeatable(() =>
    withAdmin(server, ui, (admin) => withOldTargets(admin, request, admin.restorePlan(request))),
  );
  if (effect !== "replace") return;
  if (!process.stdin.isTTY)
    throw new UsageError(`a restore replaces what is in ${path} now`, "add --yes, or name a new directory with --to");
  ui.note(`${path} becomes what it was in the snapshot ${request.snapshot} of ${new Date(timeMs).toUTCString()}.`);
  ui.note("Newer files and changes go away. A new snapshot keeps them, so that you can undo this.");
  await confirm("Restore it?", ui);
}

async function fetchData(server: ServerAddress, path: string, ui: Ui): Promise<{ fetchedBytes: number; findings: string[] }> {
  const fetched = { fetchedBytes: 0, findings: [] as string[] };
  await withAdmin(server, ui, async (admin) => {
    using bars = new PhaseBars(ui);
    for await (const step of admin.warmup({ path })) {
      bars.update(step);
      fetched.fetchedBytes = step.doneBytes;
      fetched.findings.push(...step.findings);
    }
  }).catch((reason: unknown) => {
    ui.note(`${shownText(path)} is restored, but some data is still only in the bucket; to fetch it, run cfs warmup on a mount`);
    throw reason;
  });
  return fetched;
}

async function runRestore(name: string, flags: RestoreFlags, ui: Ui, ended: Ended): Promise<void> {
  const part = await browsedPath(flags.path, flags);
  const { server, path: to } = await browsedPath(flags.to, part);
  const request = { snapshot: name, path: part.path, to, entryId: "", sinceMs: 0 };
  if (flags.dryRun) return printPlan(server, request, ui);
  if (flags.fromS3 && (await insistOnRepeatable(() => withAdmin(server, ui, (admin) => admin.tierStatus()))).tier === null)
    throw new UsageError("this file system has no S3 tier", "all its data is on the drives, so leave --from-s3 out");
  if (to === "" && !flags.yes) await askBeforeReplacing(server, request, ui);
  const { target, undoSnapshot, result } = await runRestoreJob(server, request, ui);
  const { settings, olderCount: _olderCount, takenCount: _takenCount, ...copied } = result;
  const restored = { path: target, undoSnapshot: undoSnapshot || null, ...copied };
  const { fetchedBytes, findings } = flags.fromS3 ? await fetchData(server, restored.path, ui) : { fetchedBytes: 0, findings: [] };
  for (const finding of findings) ui.print(`${ui.paint("yellow", "!")} ${shownText(finding)}`);
  if (findings.length > 0) ended.exitCode = exitCodes.unhealthy;
  reportProblems(restored, ui, ended);
  for (const { path, kind, problem } of settings.filter((one) => one.problem !== "")) {
    ui.note(`cfs: ${path} lacks its ${kind}: ${problem}`);
    ended.exitCode = exitCodes.failed;
  }
  ui.result({ snapshot: name, ...restored, settings, fetchedBytes, findings }, () => {
    const { path, madeCount, changedCount, removedCount, unchangedCount } = restored;
    const counts = `${formatCount(changedCount)} changed, ${formatCount(removedCount)} removed, ${formatCount(unchangedCount)} unchanged`;
    ui.print(`restored ${path} from the snapshot ${name}: ${entriesText(madeCount)} brought back, ${counts}`);
    for (const one of settings) if (one.problem === "") ui.print(`${one.path} has its ${one.kind} again`);
    if (madeCount > 0 && removedCount > 0)
      ui.print("a file that was deleted and made again, also by a restore, counts as removed and brought back, whatever its content");
    if (flags.fromS3) ui.print(`fetched ${formatBytes(fetchedBytes)} from the bucket`);
  });
}

export function snapshotRestoreCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "restore",
    description: "make a directory again what it was in a snapshot; this copies no data",
    examples: [
      ["cfs admin snapshot restore weekly", "in place; a new snapshot keeps the present state"],
      ["cfs admin snapshot restore weekly --to /data-old", "leaves the directory of the snapshot alone"],
      ["cfs admin snapshot restore weekly --path /data/report.txt", "only this file or directory"],
      ["cfs admin snapshot restore weekly --from-s3", "also brings the data back from the bucket to the drives"],
    ],
  })
    .argument("<name>", "the snapshot", flag(snapshotName))
    .option("--to <path>", `a new or empty directory: ${clusterPathHelp}`)
    .option("--path <path>", `only this file or directory: ${browsedPathHelp}`)
    .option("--dry-run", "only say what the restore would do")
    .option("--yes", "do not ask before a restore in place")
    .option("--from-s3", "fetch the data of the restored files from the S3 tier; otherwise the first read does")
    .action((name: string, flags: RestoreFlags) => runRestore(name, flags, ui, ended));
}
