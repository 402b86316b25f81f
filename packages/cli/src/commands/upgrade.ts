/** `cfs upgrade`: copies a file system whose drives have an old format to new drives. */
import { resolve } from "node:path";
import { formatBytes, formatCount, shellWord } from "@cfs/core";
import type { Command } from "commander";
import { flag, parsePath, repeatedFlag } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import type { UpgradeOptions } from "../upgrade/upgrade.ts";
import { newCommand } from "./command.ts";

function absolutePath(text: string): string {
  return resolve(parsePath(text));
}

async function runUpgrade(options: UpgradeOptions, ui: Ui): Promise<void> {
  const { upgrade } = await import("../upgrade/upgrade.ts");
  const report = await upgrade(options, ui);
  ui.result({ from: options.from, data: options.data, ...report }, () => {
    ui.print(`both trees are equal: ${formatCount(report.entryCount)} entries, ${formatBytes(report.sizeBytes)}`);
    ui.print("the old drives still have everything; start the server on the new ones:");
    ui.print(`  cfs server start ${options.data.map((path) => `--data ${shellWord(path)}`).join(" ")}`);
  });
}

export function upgradeCommand(ui: Ui): Command {
  return newCommand({
    name: "upgrade",
    description: "copy the file system on drives of commit 6281954 to new drives, and compare both",
    examples: [
      ["cfs upgrade --old-cfs /opt/old/cfs --from /srv/d1 /srv/d2 --data /srv/n1 /srv/n2", "as root; stop the old server first"],
      ["cfs upgrade --old-cfs /opt/old/cfs --from /srv/d? --data /srv/n?", "the same command resumes after an interruption"],
    ],
  })
    .requiredOption("--old-cfs <path>", "the program `cfs` in a checkout of the old commit that is set up", flag(absolutePath))
    .requiredOption("--from <dir...>", "all old drives; nothing is deleted there", repeatedFlag(absolutePath))
    .requiredOption("--data <dir...>", "the new drives: empty directories", repeatedFlag(absolutePath))
    .option("--degraded", "start the old server although some of its drives are missing or damaged")
    .action((options: UpgradeOptions) => runUpgrade(options, ui));
}
