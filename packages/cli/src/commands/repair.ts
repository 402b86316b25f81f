/** `cfs repair --from-s3`: makes a new cluster from the bucket of one that is lost. */
import type { RestoreReport } from "@cfs/server/restore";
import { resolve } from "node:path";
import { formatBytes, formatCount, shellWord, shownText } from "@cfs/core";
import { Option } from "commander";
import type { Command } from "commander";
import { exitCodes } from "../exit.ts";
import type { Ui } from "../output.ts";
import { flag, parseDuration, parsePath, repeatedFlag, UsageError } from "../parse.ts";
import type { Ended } from "../program.ts";
import { keysForRestore, parseBucket, withBucketFlags } from "../tier-key.ts";
import type { BucketFlags } from "../tier-key.ts";
import { PhaseBars } from "../tier-progress.ts";
import { newCommand } from "./command.ts";

interface RepairFlags extends BucketFlags {
  readonly fromS3: string;
  readonly data?: readonly string[];
  readonly at?: number;
  readonly list?: true;
  readonly copy?: true;
  readonly takeOver?: true;
  readonly force?: true;
  readonly verify?: true;
}

/** A date with a time, or a duration before now. Returns milliseconds since 1970. */
function parseMoment(text: string): number {
  if (/^[\d.]+\s*[a-z]+$/.test(text)) return Date.now() - parseDuration(text);
  const timeMs = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d/.test(text) ? Date.parse(text) : Number.NaN;
  if (Number.isNaN(timeMs)) throw new UsageError(`"${text}" is not a time; expected 2026-12-24T18:00:00Z, or 2h for two hours ago`);
  return timeMs;
}

function printReport({ timeMs, inodeCount, dataBytes, isCopy, missing }: RestoreReport, data: readonly string[], ui: Ui): void {
  for (const { path, missingBytes, reason } of missing)
    ui.print(`${ui.paint("yellow", "!")} ${shownText(path)} lacks ${formatBytes(missingBytes)}: ${reason}`);
  ui.print(
    `restored the state of ${new Date(timeMs).toISOString()}: ${formatCount(inodeCount)} files and directories with ${formatBytes(dataBytes)}`,
  );
  ui.print(
    missing.length === 0
      ? "no object is missing in the bucket"
      : `files that lack data: ${formatCount(missing.length)}; reading these parts fails with EIO`,
  );
  ui.print(isCopy ? "this is a copy: it reads the bucket, and never changes it" : "the bucket belongs to the new cluster now");
  const drives = data.map((path) => `--data ${shellWord(path)}`).join(" ");
  ui.print("start it with one of these; it fetches file data when programs read it:");
  ui.print(`  cfs server start ${drives}${isCopy ? " --listen 127.0.0.1:9410" : ""}    # for this machine`);
  ui.print(`  cfs server init ${drives}${isCopy ? " --listen 0.0.0.0:9410  " : ""}     # for other machines and more servers`);
}

async function runRepair(flags: RepairFlags, ui: Ui, ended: Ended): Promise<void> {
  const { fromS3: url, s3Endpoint: endpoint = "", data = [], at: atMs = null } = flags;
  if (data.length === 0 && flags.list !== true)
    throw new UsageError("no drive is given; use --data DIR for each empty drive of the first server");
  const { listSets, newProgress, restore } = await import("@cfs/server/restore");
  const source = { url, endpoint, keys: () => keysForRestore(url, flags, ui) };
  const progress = newProgress();
  using stack = new DisposableStack();
  const bars = stack.use(new PhaseBars(ui));
  // The timer also keeps the process alive between two attempts.
  stack.adopt(
    setInterval(() => bars.update(progress), 100),
    clearInterval,
  );
  if (flags.list === true) {
    const sets = (await listSets(source)).map((timeMs) => new Date(timeMs).toISOString());
    return ui.result({ sets }, () => ui.print(sets.join("\n")));
  }
  const isCopy = flags.copy === true || (atMs !== null && flags.takeOver !== true);
  const report = await restore(
    { ...source, data, atMs, isCopy, isForced: flags.force === true, isThorough: flags.verify === true },
    { progress, signal: ui.signal },
  );
  stack.dispose();
  if (report.missing.length > 0) ended.exitCode = exitCodes.unhealthy;
  return ui.result(report, () => printReport(report, data, ui));
}

export function repairCommand(ui: Ui, ended: Ended): Command {
  const command = newCommand({
    name: "repair",
    description: "restore a file system from its S3 tier onto empty drives; after a kill, the same command goes on",
    examples: [
      ["cfs repair --from-s3 s3://backup/cfs --key-file cfs.key --data /srv/d1", "the exit code is 3 if files lack data"],
      ["cfs repair --from-s3 s3://backup/cfs --at 2h --data /tmp/earlier", "a copy of the state two hours ago"],
    ],
  }).requiredOption("--from-s3 <url>", "s3://BUCKET/PREFIX", flag(parseBucket));
  return withBucketFlags(command)
    .option(
      "--data <dir>",
      "the directory of one empty drive; repeat it for each",
      repeatedFlag((text) => resolve(parsePath(text))),
    )
    .option("--list", "show the times of all sets, and restore nothing")
    .option("--at <time>", "restore a copy of the last set before this time: 2026-12-24T18:00:00Z, or 2h", flag(parseMoment))
    .option("--copy", "leave the bucket to its cluster; the new one only reads it")
    .addOption(new Option("--take-over", "with --at: the new cluster gets the bucket").conflicts("copy"))
    .option("--force", "take the bucket without asking whether its cluster still runs")
    .option("--verify", "also download and verify all file data")
    .action((flags: RepairFlags) => runRepair(flags, ui, ended));
}
