/** `cfs sync`: makes a directory or a prefix of a bucket equal to another one. */
import { setMaxListeners } from "node:events";
import { resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { formatBytes, formatCount, formatDuration } from "@cfs/core";
import { callMount, encodeNewFiles } from "@cfs/mount";
import type { Shortcut, Side, SyncOptions, SyncResult } from "@cfs/sync";
import type { Command } from "commander";
import { exitCodes } from "../exit.ts";
import { pathInMount } from "../input/cluster-path.ts";
import { countBetween, flag, parsePath, repeatedFlag, UsageError } from "../input/parse.ts";
import { entriesText, reportProblems } from "../output/copy-report.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { parseEndpoint } from "../tier/tier-key.ts";
import { newCommand } from "./command.ts";

interface SyncFlags {
  readonly check?: true;
  readonly dryRun?: true;
  readonly delete?: true;
  readonly verbose?: true;
  readonly exclude?: readonly string[];
  readonly parallel?: number;
  readonly s3Endpoint?: string;
}

/** A mount takes 16 calls of one user at once. */
const parallelDefault = 12;
/** Only a long run is worth a second walk over the source. */
const measureAfterMs = 5_000;

function isBucket(text: string): boolean {
  return /^s3:\/\//i.test(text);
}

function parsePlace(text: string): string {
  if (isBucket(text)) return text;
  if (text === "" || /^[\w.@+-]+:/.test(text))
    throw new UsageError(`"${text}" is no directory of this machine and no s3:// URL; mount it, or write ./ before a name with a colon`);
  return resolve(parsePath(text));
}

/**
 * Whatever the mount does not take goes through the kernel: it may be older, busy or a bind mount.
 */
async function shortcutTo(target: string, signal: AbortSignal): Promise<Shortcut | null> {
  const place = await pathInMount(target).catch(() => null);
  if (place === null || place.mount.options.split(",").includes("ro")) return null;
  const top = Buffer.from(place.path).toString("latin1");
  setMaxListeners(0, signal);
  return ({ path, inode }, files) => {
    const request = { method: "addFiles", args: { inode }, body: encodeNewFiles(`${top}/${path}`, files) };
    return callMount<boolean[]>(place.mount, request, { signal }).catch(() => []);
  };
}

async function syncWithProgress(source: string, target: string, flags: SyncFlags, ui: Ui): Promise<SyncResult> {
  const { bucketSide, LocalSide, measure, parseExclusions, sync } = await import("@cfs/sync");
  const isExcluded = parseExclusions(flags.exclude ?? []);
  const bucket = (url: string): Promise<Side> => bucketSide({ url, endpoint: flags.s3Endpoint });
  using from = isBucket(source) ? await bucket(source) : new LocalSide(source);
  using to = isBucket(target) ? await bucket(target) : new LocalSide(target, await shortcutTo(target, ui.signal));
  using bar = new Progress(ui, { label: "sync", unit: "bytes", total: null });
  let totalBytes: number | null = null;
  const options: SyncOptions = {
    isExcluded,
    deletes: flags.delete ?? false,
    checks: flags.check ?? false,
    isDryRun: flags.dryRun ?? false,
    parallelCount: flags.parallel ?? parallelDefault,
    signal: ui.signal,
    onProgress: (doneBytes) => bar.update(doneBytes, totalBytes),
    onChange(action, path) {
      if (!flags.dryRun && !flags.verbose) return;
      bar.end();
      ui.item("changes", { action, path }, () => ui.print(`${action.padEnd(6)} ${path}`));
    },
  };
  const end = new AbortController();
  const measuring = delay(measureAfterMs, null, { signal: end.signal }).then(
    async () => (totalBytes = ui.isJson ? null : await measure(from, { isExcluded, signal: end.signal })),
    () => null,
  );
  try {
    return await sync(from, to, options);
  } finally {
    end.abort();
    await measuring;
  }
}

async function runSync(source: string, target: string, flags: SyncFlags, ui: Ui, ended: Ended): Promise<void> {
  if (flags.s3Endpoint !== undefined && !isBucket(source) && !isBucket(target)) throw new UsageError("--s3-endpoint needs an s3:// URL");
  const whole = flags.exclude?.find((pattern) => [source, target].some((top) => pattern.startsWith(`${top}/`)));
  if (whole !== undefined)
    throw new UsageError(
      `a pattern begins at the top of the source, and ${whole} is a whole path`,
      "write /NAME; if you mean this path below the top, write ./ before it",
    );
  // Each call on a file holds a thread while it waits for a drive or a server.
  process.env["UV_THREADPOOL_SIZE"] ??= `${Math.max(4, flags.parallel ?? parallelDefault)}`;
  const beginMs = ui.nowMs();
  const result = await syncWithProgress(source, target, flags, ui).finally(() => {
    if (ui.signal.aborted && !flags.dryRun) ui.note("the sync is not complete; the same command goes on with it");
  });
  const { copiedCount, copiedBytes, updatedCount, deletedCount, unchangedCount, checkedCount, problems } = result;
  reportProblems(result, ui, ended);
  const differs = problems.some(({ code }) => code === "CORRUPT") || (flags.dryRun && copiedCount + updatedCount + deletedCount > 0);
  if (flags.check && differs) ended.exitCode = exitCodes.unhealthy;
  const elapsedMs = Math.round(ui.nowMs() - beginMs);
  const listed = flags.dryRun || flags.verbose ? { changes: [] } : {};
  ui.result({ ...listed, source, target, isDryRun: flags.dryRun ?? false, ...result, elapsedMs }, () => {
    const copied = `${entriesText(copiedCount)} with ${formatBytes(copiedBytes)}`;
    const [updated, deleted, unchanged] = [updatedCount, deletedCount, unchangedCount].map((count) => formatCount(count));
    if (flags.dryRun) ui.print(`would copy ${copied}, update ${updated} and delete ${deleted}; ${unchanged} unchanged`);
    else
      ui.print(`copied ${copied} in ${formatDuration(elapsedMs / 1000)}; ${updated} updated, ${deleted} deleted, ${unchanged} unchanged`);
    if (flags.check) ui.print(`files with the same bytes on both sides: ${formatCount(checkedCount)}`);
  });
}

export function syncCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "sync",
    description: "copy a tree into cfs, out of it, or to and from a bucket; a second run copies only the changes",
    examples: [
      ["cfs sync /srv/home /mnt/cfs/home", "as rsync -aHAXS /srv/home/ /mnt/cfs/home"],
      ["cfs sync /srv/home /mnt/cfs/home --check --dry-run", "compares all bytes, and changes nothing"],
      ["cfs sync /mnt/cfs/site s3://www/site --delete --exclude '*.tmp'", "also deletes what the source lacks"],
    ],
  })
    .argument("<source>", "a directory, or s3://BUCKET/PREFIX", flag(parsePlace))
    .argument("<target>", "the same; it gets what is inside the source, with or without a slash at the end", flag(parsePlace))
    .option("--check", "also read each file on both sides, and report those that differ")
    .option("-n, --dry-run", "list the changes, and make none")
    .option("--delete", "delete what the source lacks, unless it is excluded")
    .option("--exclude <pattern>", "leave out what matches, as in rsync; repeat it", repeatedFlag(String))
    .option("--verbose", "list each change")
    .option("--parallel <count>", `files and directories at once: 1 to 64 (default: ${parallelDefault})`, flag(countBetween(1, 64)))
    .option("--s3-endpoint <url>", "another store than AWS, such as https://s3.example.org", flag(parseEndpoint))
    .action((source: string, target: string, flags: SyncFlags) => runSync(source, target, flags, ui, ended));
}
