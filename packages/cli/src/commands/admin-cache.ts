/** `cfs admin cache`: directories whose files go by themselves, by age and by last use. */
import type { CacheInfo, CacheListReply } from "@cfs/api";
import { formatBytes, formatCount, formatDuration } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag, orNoLimit, parseDuration, parseSize } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface SetFlags extends ServerFlags {
  readonly ttl?: number;
  readonly size?: number;
}

function printSetting({ path, ttlMs, sizeBytes }: CacheInfo, ui: Ui): void {
  ui.print(`${path} is a cache: its files are in no snapshot, trash or S3 tier`);
  if (ttlMs > 0) ui.print(`a file is deleted ${formatDuration(ttlMs / 1000)} after its last change`);
  if (sizeBytes > 0) ui.print(`above ${formatBytes(sizeBytes)}, the files are deleted that were not used for longest`);
}

function printList({ caches }: CacheListReply, ui: Ui): void {
  if (caches.length === 0) return ui.print("no directory is a cache; to set one: cfs admin cache set PATH --ttl 1h --size 2T");
  const rows = caches.map(({ path, ttlMs, sizeBytes, countedMs, usedBytes, fileCount, expiredCount, evictedCount }) => [
    ttlMs === 0 ? "none" : formatDuration(ttlMs / 1000),
    sizeBytes === 0 ? "none" : formatBytes(sizeBytes),
    ...(countedMs === 0 ? ["?", "?"] : [formatBytes(usedBytes), formatCount(fileCount)]),
    formatCount(expiredCount),
    formatCount(evictedCount),
    path,
  ]);
  ui.table(["ttl", "size", "used", "files", "expired", "evicted", "directory"], rows);
}

async function runSet(text: string, { ttl, size, ...flags }: SetFlags, ui: Ui): Promise<void> {
  const { server, path } = await clusterPath(text, flags.server);
  const request = { path, ...(ttl !== undefined && { ttlMs: ttl }), ...(size !== undefined && { sizeBytes: size }) };
  const info = await insist(() => withAdmin(server, ui, (admin) => admin.cacheSet(request)));
  ui.result(info, () => printSetting(info, ui));
}

export function adminCacheCommand(ui: Ui): Command {
  const set = newCommand({
    name: "set",
    description: "make an empty directory a cache, or change the limits of a cache",
    examples: [
      ["cfs admin cache set /kv --ttl 1h --size 2T", "files go after an hour, and sooner when it is full"],
      ["cfs admin cache set /kv --ttl none", "the size stays as it is"],
    ],
  })
    .argument("<path>", clusterPathHelp)
    .option("--ttl <duration>", "delete a file so long after its last change: from 1s to 3650d, or none", flag(orNoLimit(parseDuration)))
    .option("--size <size>", "above this, delete the files that were not used for longest: from 1M, or none", flag(orNoLimit(parseSize)))
    .action((path: string, flags: SetFlags) => runSet(path, flags, ui));
  const list = newCommand({
    name: "list",
    description: "list the cache directories with their limits and their use",
    examples: [["cfs admin cache list", "the figures are those of the last pass through each"]],
  }).action(async ({ server }: ServerFlags) => {
    const reply = await insist(() => withAdmin(server, ui, (admin) => admin.cacheList()));
    ui.result(reply, () => printList(reply, ui));
  });
  const remove = newCommand({
    name: "remove",
    description: "make an empty cache an ordinary directory again",
    examples: [["cfs admin cache remove /kv", "delete all that is in it first"]],
  })
    .argument("<path>", clusterPathHelp)
    .action(async (text: string, flags: ServerFlags) => {
      const { server, path } = await clusterPath(text, flags.server);
      const reply = await insist(() => withAdmin(server, ui, (admin) => admin.cacheRemove({ path })));
      ui.result(reply, () => ui.print(`${path} is an ordinary directory now`));
    });
  return newCommand({
    name: "cache",
    description: "keep data that can be computed again, within an age and a size",
    examples: [["cfs admin cache set /kv --ttl 1h --size 2T", "for the KV caches of inference servers"]],
  })
    .addCommand(set)
    .addCommand(list)
    .addCommand(remove);
}
