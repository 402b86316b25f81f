/**
 * The steps of `cfs upgrade`. The old program serves the old drives and this one the new drives, so
 * no code for old formats is needed here.
 *
 * Invariant: the old file system is mounted read-only, and the new drives lose their mark only
 * after a server that has started again on them has shown the same tree.
 */
import { stat } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { CfsError, formatCount } from "@cfs/core";
import { fromNodeError } from "../node-error.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { compareTrees } from "./compare-trees.ts";
import type { Comparison } from "./compare-trees.ts";
import { copyTree, mustHaveRsync } from "./copy-tree.ts";
import type { Copied } from "./copy-tree.ts";
import { checkNewDrives, mustNameAllDrives, mustNotOverlap, oldFileSystemId } from "./drive-checks.ts";
import { mustBeProgram } from "./old-program.ts";
import { serveTree } from "./served-tree.ts";
import type { Running, TreeOptions } from "./served-tree.ts";
import { addMark, markAsDiffering, removeMark, upgradeVariable } from "./unfinished-mark.ts";
import { Workplace } from "./workplace.ts";

export interface UpgradeOptions {
  readonly oldCfs: string;
  readonly from: readonly string[];
  readonly data: readonly string[];
  readonly degraded?: true;
}

export interface UpgradeReport extends Copied {
  readonly entryCount: number;
  readonly isResumed: boolean;
}

/** A server runs as the owner of its drives, who could not open files that root has made there. */
async function ownerOf(path: string): Promise<NonNullable<TreeOptions["user"]>> {
  const { uid, gid } = await stat(path);
  return { uid, gid };
}

async function serveOld(workplace: Workplace, { oldCfs, from, degraded }: UpgradeOptions): Promise<Running> {
  const user = await ownerOf(`${from[0]}/identity.json`);
  const serverFlags = degraded === true ? ["--degraded"] : [];
  return serveTree(workplace, { side: "old", program: [oldCfs], drives: from, user, serverFlags, mountFlags: ["--ro"] });
}

async function serveNew(workplace: Workplace, drives: readonly string[], mountFlags: readonly string[]): Promise<Running> {
  const program = [process.execPath, ...process.execArgv, fileURLToPath(new URL("../main.ts", import.meta.url))];
  const user = await ownerOf(drives[0] ?? "");
  return serveTree(workplace, { side: "new", program, drives, user, env: { [upgradeVariable]: "1" }, serverFlags: [], mountFlags });
}

async function compare(workplace: Workplace, sizeBytes: number, ui: Ui): Promise<Comparison> {
  using progress = new Progress(ui, { label: "comparing", unit: "bytes", total: sizeBytes });
  const options = { signal: workplace.signal, onProgress: (doneBytes: number): void => progress.update(doneBytes) };
  return await workplace.unlessFailed(compareTrees(workplace.mountpoint("old"), workplace.mountpoint("new"), options));
}

function differenceError({ differenceCount, differences }: Comparison): CfsError {
  const next = "give the same command again, which copies what differs; if differences stay, start again with empty new drives";
  return new CfsError("CORRUPT", `the copy differs in ${formatCount(differenceCount)} of its entries: ${differences.join("; ")}`, {
    details: { next },
  });
}

async function runSteps(options: UpgradeOptions, ui: Ui): Promise<UpgradeReport> {
  const { from, data } = options;
  await mustNotOverlap([...from, ...data]);
  const oldId = await oldFileSystemId(from);
  await mustNameAllDrives(from);
  if (process.getuid?.() !== 0) {
    throw new CfsError("NOT_PERMITTED", "only root can read all files and keep their owners", { details: { next: "run it as root" } });
  }
  mustBeProgram(options.oldCfs);
  mustHaveRsync();
  await using workplace = await Workplace.open(data, ui);
  const { isResumed, hasDiffered } = await checkNewDrives(data, oldId);

  ui.print("starting both servers");
  const oldTree = await serveOld(workplace, options);
  for (const drive of data) await addMark(drive, oldId);
  // rsync writes sparse files in pieces of 1 KiB, which the kernel collects in this mode.
  const written = await serveNew(workplace, data, ["--cache-mode", "writeback", "-o", "noatime"]);
  ui.print(isResumed ? "copying the files that are still missing" : "copying the files");
  const copied = await copyTree(workplace, hasDiffered, ui);
  await written.stop();

  ui.print("starting the new server again, and comparing both trees");
  const stored = await serveNew(workplace, data, ["--ro"]);
  const comparison = await compare(workplace, copied.sizeBytes, ui);
  if (comparison.differenceCount > 0) {
    for (const drive of data) await markAsDiffering(drive);
    throw differenceError(comparison);
  }
  await Promise.all([stored.stop(), oldTree.stop()]);
  for (const drive of data) await removeMark(drive);
  return { entryCount: comparison.entryCount, ...copied, isResumed };
}

export async function upgrade(options: UpgradeOptions, ui: Ui): Promise<UpgradeReport> {
  try {
    return await runSteps(options, ui);
  } catch (reason) {
    throw fromNodeError(reason, (reason as NodeJS.ErrnoException).path ?? "the upgrade");
  }
}
