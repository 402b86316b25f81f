/** `cfs warmup`: fetches files before programs need them, to the servers or to this machine. */
import { open } from "node:fs/promises";
import type { TierProgress } from "@cfs/api";
import { CfsError, counted, formatBytes } from "@cfs/core";
import { type Command, Option } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { clusterPath, clusterPathHelp, localPath, pathInMount } from "../input/cluster-path.ts";
import { UsageError } from "../input/parse.ts";
import { listPins, unpin, warmLocally } from "../mount/local-warmup.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { runTierWork } from "../tier/tier-progress.ts";
import type { TierWork } from "../tier/tier-progress.ts";
import { newCommand } from "./command.ts";

interface WarmupFlags extends ServerFlags {
  readonly local?: true;
  readonly pin?: true;
  readonly pins?: true;
  readonly unpin?: true;
  readonly unpinAll?: true;
}

/** The tier counts what it has fetched, and an origin also what the drives had already. */
function summary({ phase, doneBytes, fileCount }: TierProgress): string {
  const [bytes, files] = [formatBytes(doneBytes), counted(fileCount, "file")];
  return phase === "caching" ? `cached ${files} with ${bytes}` : `fetched ${bytes} for ${files}`;
}

/** The servers pass a path without an origin on to the tier. */
function withOriginHint(reason: unknown, path: string): unknown {
  if (!(reason instanceof CfsError) || !reason.text.endsWith("has no S3 tier")) return reason;
  const details = { next: "name a path at or below one of: cfs admin origin status; for the cache of a mount, add --local" };
  return new CfsError(reason.code, `${path} has no origin, and this file system has no S3 tier`, { cause: reason, details });
}

async function runWarmup(named: string, flags: ServerFlags, ui: Ui, ended: Ended): Promise<void> {
  const { server, path } = await clusterPath(named, flags.server);
  const found = await pathInMount(await localPath(named, server));
  // The servers must know the names that this mount has just made.
  await using root = found && (await open(found.mount.mountpoint));
  await root?.sync();
  const steps: TierWork["steps"] = (admin) => admin.warmup({ path });
  await runTierWork(server, { steps, summary }, ui, ended).catch((reason: unknown) => {
    throw withOriginHint(reason, path);
  });
}

export function warmupCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "warmup",
    description: "fetch a file or a tree from the S3 tier or its origin to the drives, or into the cache of a mount",
    examples: [
      ["cfs warmup /mnt/cfs/project", "the exit code is 3 if the bucket lacks some data"],
      ["cfs warmup /data/train", "at or below a directory that shows a bucket"],
      ["cfs warmup /mnt/cfs/imagenet --local", "into the cache of a mount with --cache-dir"],
      ["cfs warmup /mnt/cfs/imagenet/.snapshots/v1 --local --pin", "and keep it there until --unpin"],
      ["cfs warmup /mnt/cfs --pins", "what the cache of this mount keeps"],
    ],
  })
    .argument("<path>", `a file or directory: ${clusterPathHelp}`)
    .option("--local", "fill the cache that the mount has on a disk of this machine")
    .option("--pin", "with --local: never evict the data that the path has now; repeat it after changes")
    .addOption(new Option("--pins", "list the pins of that cache").conflicts(["pin", "unpin", "unpinAll"]))
    .addOption(new Option("--unpin", "remove the pin of the path, also of a deleted one").conflicts(["pin", "unpinAll"]))
    .addOption(new Option("--unpin-all", "remove all pins of that cache, also those of other clusters").conflicts("pin"))
    .addOption(serverOption())
    .action(async (path: string, flags: WarmupFlags) => {
      if (flags.pins) return listPins(await localPath(path, flags.server), ui);
      if (flags.unpin ?? flags.unpinAll) return unpin(await localPath(path, flags.server), flags.unpinAll === true, ui);
      if (flags.local) return warmLocally(await localPath(path, flags.server), flags.pin === true, ui, ended);
      if (flags.pin) throw new UsageError("--pin is for the cache of a mount", "add --local");
      return runWarmup(path, flags, ui, ended);
    });
}
