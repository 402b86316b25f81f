/** `cfs clone`: has the process of a mount copy a tree or a file without its data. */
import { basename, dirname, join, resolve } from "node:path";
import type { ApplyProgress, ApplyResult } from "@cfs/client";
import { formatBytes } from "@cfs/core";
import { callMount } from "@cfs/mount/calls";
import type { Command } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { clusterPathHelp, localPath, notInMount, pathInMount } from "../input/cluster-path.ts";
import { UsageError } from "../input/parse.ts";
import { entriesText, reportProblems } from "../output/copy-report.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

async function runClone(source: string, target: string, ui: Ui, ended: Ended): Promise<void> {
  const from = await pathInMount(source);
  if (from === null) throw notInMount(source);
  // A symbolic link with the name of the target is not followed.
  const above = await pathInMount(dirname(resolve(target)));
  if (above?.mount.mountpoint !== from.mount.mountpoint)
    throw new UsageError(`${target} is not inside the mount ${from.mount.mountpoint}`, "a clone stays in one mount; use cp -a");
  const args = { source: from.path, target: join(above.path, basename(resolve(target))) };
  const bars = new PhaseBars(ui);
  const listener = { signal: ui.signal, onProgress: (progress: ApplyProgress) => bars.update(progress) };
  const result = await callMount<ApplyResult, ApplyProgress>(from.mount, { method: "clone", args }, listener).finally(() => {
    bars.clear();
    if (ui.signal.aborted) ui.note("the clone is not complete; the same command goes on with it");
  });
  reportProblems(result, ui, ended);
  const earlier = result.unchangedCount === 0 ? "" : `; an earlier run had made ${entriesText(result.unchangedCount)}`;
  ui.result(result, () =>
    ui.print(`cloned ${entriesText(result.madeCount)} with ${formatBytes(result.clonedBytes)} to ${target}${earlier}`),
  );
}

export function cloneCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "clone",
    description: "make a writable copy of a tree, a file or a snapshot, without copying data",
    examples: [
      ["cfs clone /mnt/cfs/project /mnt/cfs/experiment", "as cp -a; the two share their data until it changes"],
      ["cfs clone data/.snapshots/weekly/src data/src-old", "gets a directory back from a snapshot"],
    ],
  })
    .argument("<source>", `a file or directory: ${clusterPathHelp}`)
    .argument("<target>", "the name of the copy in the same mount; a directory may exist if it is empty")
    .addOption(serverOption())
    .action(async (source: string, target: string, { server }: ServerFlags) =>
      runClone(await localPath(source, server), await localPath(target, server), ui, ended),
    );
}
