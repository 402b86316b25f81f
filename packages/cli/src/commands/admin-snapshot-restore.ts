/**
 * `cfs admin snapshot restore`: runs the applier in this process, with a session of its own. For a
 * caller who is not root, and for a part of a snapshot, a server runs it.
 *
 * Invariant: nothing in the directory changes before a snapshot of its present state exists.
 */
import { addAbortListener } from "node:events";
import type { RestoredSetting, RestoreRequest, RestoreResult, SnapshotCreateReply, SnapshotInfo } from "@cfs/api";
import { connectGateway, restoreSnapshot } from "@cfs/client";
import type { ApplyProgress, ApplyResult } from "@cfs/client";
import { CfsError, formatBytes, formatCount, mountName, nameByTime, shownText, silentLogger, snapshotName } from "@cfs/core";
import type { Logger, Name } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { certificateHome } from "../admin/certificate-home.ts";
import { insist, insistOnRepeatable } from "../admin/insist.ts";
import { printPlan, runRestoreJob, serverFlag } from "../admin/restore-job.ts";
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

interface Restored extends ApplyResult {
  readonly path: string;
  /** It has the directory as it was before. Null with `--to`. */
  readonly undoSnapshot: string | null;
}

type Outcome = Pick<Restored, "path" | "undoSnapshot"> & Omit<RestoreResult, "olderCount" | "takenCount">;

async function ask({ name, path, timeMs }: Pick<SnapshotInfo, "name" | "path" | "timeMs">, ui: Ui): Promise<void> {
  if (!process.stdin.isTTY)
    throw new UsageError(`a restore replaces what is in ${path} now`, "add --yes, or name a new directory with --to");
  ui.note(`${path} becomes what it was in the snapshot ${name} of ${new Date(timeMs).toUTCString()}.`);
  ui.note("Newer files and changes go away. A new snapshot keeps them, so that you can undo this.");
  await confirm("Restore it?", ui);
}

async function snapshotsOf(server: ServerAddress, ui: Ui): Promise<readonly SnapshotInfo[]> {
  return (await insistOnRepeatable(() => withAdmin(server, ui, (admin) => admin.snapshotList({ waitMs: 0 })))).snapshots;
}

async function restoreSettings(server: ServerAddress, name: string, ui: Ui): Promise<readonly RestoredSetting[]> {
  try {
    return (await insistOnRepeatable(() => withAdmin(server, ui, (admin) => admin.snapshotRestoreSettings({ name })))).settings;
  } catch (reason) {
    if (CfsError.from(reason).code !== "NOT_SUPPORTED") {
      ui.note("the files are restored, but directories can lack their settings; the same command completes that");
      throw reason;
    }
    ui.note("a server runs an earlier release, so directories that were made again lack their quotas and other settings");
    return [];
  }
}

async function keepPresent(server: ServerAddress, path: string, inode: number, ui: Ui): Promise<string> {
  const snapshots = await snapshotsOf(server, ui);
  const name = nameByTime("before-restore-", Date.now(), snapshots);
  const madeUnheard = async (): Promise<SnapshotCreateReply | undefined> => {
    const made = (await snapshotsOf(server, ui)).find((one) => one.name === name);
    return made && { snapshot: made, unflushed: [] };
  };
  const create = (): Promise<SnapshotCreateReply> => withAdmin(server, ui, (admin) => admin.snapshotCreate({ path, name }));
  const { snapshot, unflushed } = await insist(create, { code: "EXISTS", result: madeUnheard });
  if (snapshot.inode !== inode) throw new CfsError("AGAIN", `another program has just replaced ${path}; nothing was restored`);
  for (const mount of unflushed)
    ui.note(`the mount ${mountName(mount)} did not answer; the snapshot ${name} lacks the changes that it had not sent`);
  const where = serverFlag(server);
  ui.note(`the snapshot ${name} keeps ${path} as it is now; to undo the restore: cfs admin snapshot restore ${name}${where}`);
  return name;
}

function textOf(names: readonly Name[]): string {
  const bytes = Buffer.from(`/${names.join("/")}`, "latin1");
  if (bytes.equals(Buffer.from(bytes.toString()))) return bytes.toString();
  throw new CfsError("NOT_SUPPORTED", `the path ${bytes.toString()} is not UTF-8, so its present state cannot be kept`, {
    details: { next: "restore to another place with --to" },
  });
}

export function namesOf(path: string): Name[] {
  const names = Buffer.from(path).toString("latin1").split("/");
  return names.filter((name) => name !== "") as Name[];
}

/** A user waits while a server is away, and must hear why. */
export function loggerOf(ui: Ui): Logger {
  const note: Logger["warn"] = (message) => ui.note(shownText(message));
  return { ...silentLogger, warn: note, error: note };
}

async function apply(server: ServerAddress, snapshot: SnapshotInfo, to: string | null, ui: Ui): Promise<Restored> {
  const options = { server, home: await certificateHome(server, "admin"), name: `restore of ${snapshot.name}` };
  const connected = await connectGateway(loggerOf(ui), { ...options, isRepeatable: true, settings: { atime: "noatime" } });
  let [path, undoSnapshot]: [string, string | null] = [to ?? "", null];
  const keep = async (inode: number, names: readonly Name[]): Promise<void> => {
    path = textOf(names);
    undoSnapshot = await keepPresent(server, path, inode, ui);
  };
  let hasBegun = false;
  const sayHowToFinish = (): void => {
    if (hasBegun || undoSnapshot !== null) ui.note("the restore is not complete; the same command completes it");
  };
  // At once: while the server is away, only a second signal ends the process.
  using listener = addAbortListener(ui.signal, sayHowToFinish);
  let result: ApplyResult;
  try {
    using bars = new PhaseBars(ui);
    const place = to === null ? { keepPresent: keep } : { to: namesOf(to) };
    const onProgress = (step: ApplyProgress): void => {
      hasBegun = true;
      bars.update(step);
    };
    result = await restoreSnapshot(connected, snapshot, place, { signal: ui.signal, onProgress });
  } catch (reason) {
    if (!ui.signal.aborted) sayHowToFinish();
    // The first error explains the later ones, and would keep the session open.
    await Promise.allSettled([connected.vfs.syncAll()]);
    await Promise.allSettled([connected.close()]);
    throw reason;
  }
  listener[Symbol.dispose]();
  await connected.close();
  return { path, undoSnapshot, ...result };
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

async function restoreHere(server: ServerAddress, { snapshot: name, to }: RestoreRequest, flags: RestoreFlags, ui: Ui): Promise<Outcome> {
  const snapshot = (await snapshotsOf(server, ui)).find((one) => one.name === name);
  if (snapshot === undefined)
    throw new CfsError("NOT_FOUND", `there is no snapshot ${name}`, { details: { next: "see: cfs admin snapshot list" } });
  if (to === "" && !flags.yes) await ask(snapshot, ui);
  const restored = await apply(server, snapshot, to || null, ui);
  return { ...restored, settings: to === "" ? await restoreSettings(server, name, ui) : [] };
}

async function restoreOnServer(server: ServerAddress, request: RestoreRequest, flags: RestoreFlags, ui: Ui): Promise<Outcome> {
  if (request.to === "" && !flags.yes) {
    const plan = await withAdmin(server, ui, (admin) => admin.restorePlan(request));
    if (plan.effect === "replace") await ask({ ...plan, name: request.snapshot }, ui);
  }
  const { target, undoSnapshot, result } = await runRestoreJob(server, request, ui);
  const { olderCount: _olderCount, takenCount: _takenCount, ...rest } = result;
  return { path: target, undoSnapshot: undoSnapshot || null, ...rest };
}

async function runRestore(name: string, flags: RestoreFlags, ui: Ui, ended: Ended): Promise<void> {
  const part = await browsedPath(flags.path, flags);
  const { server, path: to } = await browsedPath(flags.to, part);
  const request = { snapshot: name, path: part.path, to, entryId: "", sinceMs: 0 };
  if (flags.dryRun) return printPlan(server, request, ui);
  if (flags.fromS3 && (await insistOnRepeatable(() => withAdmin(server, ui, (admin) => admin.tierStatus()))).tier === null)
    throw new UsageError("this file system has no S3 tier", "all its data is on the drives, so leave --from-s3 out");
  const grants = await insistOnRepeatable(() => withAdmin(server, ui, async (admin) => admin.grants));
  const isHere = part.path === "" && (grants === null || (grants.includes("admin") && grants.includes("root")));
  const { settings, ...restored } = await (isHere ? restoreHere : restoreOnServer)(server, request, flags, ui);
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
    .option("--dry-run", "only say what a server would do")
    .option("--yes", "do not ask before a restore in place")
    .option("--from-s3", "fetch the data of the restored files from the S3 tier; otherwise the first read does")
    .action((name: string, flags: RestoreFlags) => runRestore(name, flags, ui, ended));
}
