/** `cfs warmup`: has the servers fetch evicted files from the S3 tier before programs need them. */
import { open, realpath } from "node:fs/promises";
import { relative } from "node:path";
import type { TierProgress } from "@cfs/api";
import { formatBytes, formatCount, placeOf } from "@cfs/core";
import type { Command } from "commander";
import { flag, parsePath, parseServers, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { runTierWork } from "../tier/tier-progress.ts";
import type { TierWork } from "../tier/tier-progress.ts";
import { newCommand } from "./command.ts";

async function runWarmup(named: string, ui: Ui, ended: Ended): Promise<void> {
  const { path, mount } = placeOf(await realpath(named));
  if (mount === null) throw new UsageError(`${named} is not in a cfs mount`);
  // The servers must know the names that this mount has just made.
  await using root = await open(mount.mountpoint);
  await root.sync();
  const steps: TierWork["steps"] = (admin) => admin.warmup(`/${relative(mount.mountpoint, path)}`);
  const summary = ({ doneBytes, fileCount }: TierProgress): string =>
    `fetched ${formatBytes(doneBytes)} for ${formatCount(fileCount)} file${fileCount === 1 ? "" : "s"}`;
  await runTierWork(parseServers(mount.source), { steps, summary }, ui, ended);
}

export function warmupCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "warmup",
    description: "bring a file or a tree back from the S3 tier to the drives",
    examples: [["cfs warmup /mnt/cfs/project", "the exit code is 3 if the bucket lacks some data"]],
  })
    .argument("<path>", "a file or directory in a cfs mount", flag(parsePath))
    .action((path: string) => runWarmup(path, ui, ended));
}
