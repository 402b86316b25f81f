/**
 * Ends a server at a defect, and keeps the worker that had it stopped over restarts.
 *
 * A worker is stopped while any drive has the file `stopped-WORKER.txt`, which holds the report. An
 * empty file counts too, because a full drive may take no more than a name.
 */
import { existsSync, writeFileSync } from "node:fs";
import { readdir, readFile, rm } from "node:fs/promises";
import { defects, ownVersion, shownLines, shownText, writeToStderr } from "@cfs/core";
import type { Logger, WorkWatches } from "@cfs/core";
import { currentWorker, WorkerGuard } from "@cfs/engine";
import { exitAfter } from "@cfs/native";
import type { TextCipher } from "@cfs/storage";

/** The drives that are in service now. */
type Drives = readonly { readonly path: string }[];

const fileOf = (worker: string): string => `stopped-${worker}.txt`;
const filePattern = /^stopped-([a-z-]{1,40})\.txt$/;
const defectCharsMax = 300;
const exitStatus = 1;
/** A drive that hangs must not keep the process alive. */
const writeMsMax = 3_000;

export async function openWorkerGuard(drives: Drives, keys: TextCipher, logger: Logger, watches?: WorkWatches): Promise<WorkerGuard> {
  const stopped = new Map<string, string>();
  for (const { path } of drives) {
    // Others find out that a drive has failed.
    for (const name of await readdir(path).catch(() => [])) {
      const worker = filePattern.exec(name)?.[1];
      if (worker === undefined) continue;
      const report = keys.openText(`${path}/${name}`, await readFile(`${path}/${name}`, "utf8").catch(() => ""));
      const defect = report.slice(0, defectCharsMax).split("\n")[0] ?? "";
      if (defect !== "" || !stopped.has(worker)) stopped.set(worker, defect || "its report is only in the log");
    }
  }
  for (const [worker, defect] of stopped) logger.warn("a worker stays stopped after a defect; see: cfs admin workers", { worker, defect });
  const forget = async (worker: string): Promise<void> => {
    await Promise.all(drives.map(({ path }) => rm(`${path}/${fileOf(worker)}`, { force: true })));
  };
  return new WorkerGuard(stopped, forget, watches);
}

/** Without an orderly stop: that would write state which may be wrong. It is as safe as a kill. */
export function endAtDefects(drives: Drives, keys: TextCipher): void {
  const end = (defect: unknown): never => {
    exitAfter(writeMsMax, exitStatus, "");
    const worker = currentWorker();
    const message = shownText(defect instanceof Error ? defect.message : String(defect));
    const report = `${message}\ncfs ${ownVersion()}, ${new Date().toISOString()}\n${shownLines(traceOf(defect))}\n`;
    const rest = worker === null ? "" : `; its worker ${worker} stays stopped then, see: cfs admin workers`;
    writeToStderr(`cfs: BUG: ${message}\n  what was acknowledged is on the drives: start the server again${rest}\n`);
    writeToStderr(`  this is a bug in cfs; please report it with the lines below\n${report}`);
    if (worker !== null) for (const { path } of drives) keepStopped(keys, path, worker, report);
    process.exit(exitStatus);
  };
  defects.onDefect = end;
  process.on("uncaughtException", end);
}

function traceOf(defect: unknown, depth = 0): string {
  if (!(defect instanceof Error)) return shownText(String(defect));
  const own = (defect.stack ?? defect.message).split("\n").map(shownText).join("\n");
  return defect.cause === undefined || depth === 4 ? own : `${own}\ncaused by ${traceOf(defect.cause, depth + 1)}`;
}

function keepStopped(keys: TextCipher, drive: string, worker: string, report: string): void {
  const file = `${drive}/${fileOf(worker)}`;
  try {
    // A drive that was unmounted leaves a directory that is not ours.
    if (existsSync(`${drive}/identity.json`)) writeFileSync(file, keys.sealText(file, report), { flush: true, mode: 0o600 });
  } catch (reason) {
    writeToStderr(`cfs: ${shownText(drive)} did not take the report: ${(reason as NodeJS.ErrnoException).code ?? ""}\n`);
  }
}
