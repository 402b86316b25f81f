/** `cfs salvage`: copies the files of drives into a directory, without a server. */
import { resolve } from "node:path";
import { formatBytes, formatCount } from "@cfs/core";
import type { Finding } from "@cfs/server/salvage";
import type { Command } from "commander";
import { exitCodes } from "../exit.ts";
import { withDriveKeyFlags } from "../input/drive-key-flags.ts";
import { flag, parsePath, repeatedFlag, UsageError } from "../input/parse.ts";
import { parseDirectory } from "../input/server-flags.ts";
import { countsText, printFinding } from "../output/findings.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";
import { serverOptions, sizeThreadPool } from "./server.ts";
import type { ServerStartFlags } from "./server.ts";

interface SalvageFlags extends Pick<ServerStartFlags, "data" | "config" | "driveKeyFile" | "driveKeyCommand"> {
  readonly to: string;
  readonly snapshots: boolean;
  readonly beforeRepair?: true;
}

function parseTarget(text: string): string {
  if (text === "") throw new UsageError("--to needs a directory, not an empty text");
  return resolve(parsePath(text));
}

async function runSalvage(flags: SalvageFlags, ui: Ui, ended: Ended): Promise<void> {
  sizeThreadPool();
  const { data, driveKey } = await serverOptions({ ...flags, isExact: true });
  const { newProgress, salvage } = await import("@cfs/server/salvage");
  const progress = newProgress();
  using bars = new PhaseBars(ui);
  using _timer = setInterval(() => bars.update(progress), 100);
  const onFinding = (finding: Finding): void => {
    bars.clear();
    printFinding(finding, ui);
  };
  const options = { data, driveKey, to: flags.to, hasSnapshots: flags.snapshots, isBeforeRepair: flags.beforeRepair === true, onFinding };
  const report = await salvage(options, { progress, signal: ui.signal });
  bars.clear();
  ui.result({ findings: [], ...report }, () => {
    if (report.isResumed) ui.print("the whole files of an earlier run were kept");
    ui.print(`whole files in ${flags.to}: ${formatCount(report.fileCount)} with ${formatBytes(report.dataBytes)}`);
    if (report.isComplete) return ui.print("nothing that these drives describe is missing");
    return ui.printLines([countsText(report.counts), `the list is in ${report.report}, and the rest of these files lies beside it`]);
  });
  if (!report.isComplete) ended.exitCode = exitCodes.unhealthy;
}

export function salvageCommand(ui: Ui, ended: Ended): Command {
  const command = newCommand({
    name: "salvage",
    description: "copy all that can be read from drives into a directory; it needs no server, and never writes to the drives",
    examples: [
      ["cfs salvage --data /srv/d1 /srv/d2 --to /backup/files", "the exit code is 3 if something is missing"],
      ["cfs salvage --data /mnt/host?/d? --to /backup/files", "drives of several servers complete each other"],
      ["cfs salvage --config /etc/cfs/server.yaml --to /backup/files", "the drives and the key of a stopped server"],
    ],
  })
    .option("--data <dir...>", "the directories of all drives that are left", repeatedFlag(parseDirectory))
    .requiredOption("--to <dir>", "a new or empty directory on another disk", flag(parseTarget))
    .option("--config <file>", "take the drives and their key from the configuration file of a server", flag(parsePath))
    .option("--before-repair", "read the state that cfs repair --force-quorum has replaced, on drives that still have it")
    .option("--no-snapshots", "leave out snapshots and the trash");
  return withDriveKeyFlags(command, "the file with the keys of encrypted drives, one in each line").action((flags: SalvageFlags) =>
    runSalvage(flags, ui, ended),
  );
}
