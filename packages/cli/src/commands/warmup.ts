/** `cfs warmup`: has the servers fetch evicted files from the S3 tier before programs need them. */
import { open } from "node:fs/promises";
import type { TierProgress } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core";
import type { Command } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { clusterPath, clusterPathHelp, localPath, pathInMount } from "../input/cluster-path.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { runTierWork } from "../tier/tier-progress.ts";
import type { TierWork } from "../tier/tier-progress.ts";
import { newCommand } from "./command.ts";

async function runWarmup(named: string, flags: ServerFlags, ui: Ui, ended: Ended): Promise<void> {
  const { server, path } = await clusterPath(named, flags.server);
  const found = await pathInMount(await localPath(named, server));
  // The servers must know the names that this mount has just made.
  await using root = found && (await open(found.mount.mountpoint));
  await root?.sync();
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
    .argument("<path>", `a file or directory: ${clusterPathHelp}`)
    .addOption(serverOption())
    .action((path: string, flags: ServerFlags) => runWarmup(path, flags, ui, ended));
}
