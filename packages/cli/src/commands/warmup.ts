/** `cfs warmup`: has the servers fetch evicted files from the S3 tier before programs need them. */
import { open, realpath } from "node:fs/promises";
import type { TierProgress } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core";
import type { Command } from "commander";
import { serversOfMount } from "../admin/mount-servers.ts";
import { pathInMount } from "../input/cluster-path.ts";
import { flag, parsePath, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { runTierWork } from "../tier/tier-progress.ts";
import type { TierWork } from "../tier/tier-progress.ts";
import { newCommand } from "./command.ts";

async function runWarmup(named: string, ui: Ui, ended: Ended): Promise<void> {
  const found = await pathInMount(await realpath(named));
  if (found === null) throw new UsageError(`${named} is not in a cfs mount`);
  const { path, mount } = found;
  const server = await serversOfMount(mount);
  // The servers must know the names that this mount has just made.
  await using root = await open(mount.mountpoint);
  await root.sync();
  const steps: TierWork["steps"] = (admin) => admin.warmup({ path });
  const summary = ({ doneBytes, fileCount }: TierProgress): string => `fetched ${formatBytes(doneBytes)} for ${counted(fileCount, "file")}`;
  await runTierWork(server, { steps, summary }, ui, ended);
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
