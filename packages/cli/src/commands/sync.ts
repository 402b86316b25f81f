/** `cfs sync`: makes a directory or a prefix of a bucket equal to another one. */
import { setMaxListeners } from "node:events";
import { resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { formatBytes, formatCount, formatDuration, readConfigText } from "@cfs/core";
import type { TreeListing } from "@cfs/core";
import { callMount, encodeNewFiles } from "@cfs/mount/calls";
import type { Lister, Shortcut, Side, SyncOptions, SyncResult } from "@cfs/sync";
import type { Command } from "commander";
import { exitCodes } from "../exit.ts";
import { pathInMount } from "../input/cluster-path.ts";
import { countBetween, flag, orNoLimit, parsePath, parseRate, UsageError, within } from "../input/parse.ts";
import { stdinText } from "../input/token-input.ts";
import { fromNodeError } from "../node-error.ts";
import { entriesText, reportProblems } from "../output/copy-report.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { parseEndpoint } from "../tier/tier-key.ts";
import { newCommand } from "./command.ts";

type Filter = { readonly rule: string } | { readonly file: string };

interface SyncFlags {
  readonly check?: true;
  readonly dryRun?: true;
  readonly delete?: true;
  readonly verbose?: true;
  /** `--exclude` and `--exclude-from` in the order of the command line. */
  readonly filters: readonly Filter[];
  readonly bwlimit?: number;
  readonly parallel?: number;
  readonly s3Endpoint?: string;
  readonly trustBucket?: true;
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
async function targetSide(target: string, { signal, nowMs }: Ui): Promise<Side> {
  const { LocalSide } = await import("@cfs/sync");
  const place = await pathInMount(target).catch(() => null);
  if (place === null || place.mount.options.split(",").includes("ro")) return new LocalSide(target);
  const top = Buffer.from(place.path).toString("latin1");
  const add: Shortcut = ({ path, inode }, files) => {
    const request = { method: "addFiles", args: { inode }, body: encodeNewFiles(`${top}/${path}`, files) };
    return callMount<boolean[]>(place.mount, request, { signal }).catch(() => []);
  };
  const list: Lister["list"] = ({ path, inode }, names) => {
    const request = { method: "listTrees", args: { inode, path: `${top}/${path}`, names: names.join("/") } };
    return callMount<TreeListing[]>(place.mount, request, { signal }).catch(() => []);
  };
  return new LocalSide(target, add, { list, nowMs });
}

/** rsync counts a bare number in KiB, and all other commands of cfs count it in bytes. */
function parseBandwidth(text: string): number {
  if (/^[\d.,]+$/.test(text.trim()))
    throw new UsageError(`"${text}" has two readings; write ${text}K as rsync reads it, or ${text}B for bytes`);
  return within(parseRate, "1K")(text);
}

async function listText(file: string, ui: Ui): Promise<string> {
  try {
    return file === "-" ? await stdinText("list of patterns", ui.signal) : readConfigText(parsePath(file), "a list of patterns");
  } catch (reason) {
    throw fromNodeError(reason, `the list of patterns ${file}`);
  }
}

async function rulesOf(filters: readonly Filter[], tops: readonly string[], ui: Ui): Promise<string[]> {
  const { rulesOfList } = await import("@cfs/sync");
  const lists: string[][] = [];
  for (const filter of filters) lists.push("rule" in filter ? [filter.rule] : rulesOfList(await listText(filter.file, ui)));
  const rules = lists.flat();
  const whole = rules.find((rule) => tops.some((top) => rule.replace(/^[-+] /, "").startsWith(`${top}/`)));
  if (whole === undefined) return rules;
  throw new UsageError(
    `a pattern begins at the top of the source, and ${whole} is a whole path`,
    "write /NAME; if you mean this path below the top, put its first letter in brackets, as in /[s]rv",
  );
}

async function syncWithProgress(source: string, target: string, flags: SyncFlags, ui: Ui): Promise<SyncResult> {
  const { bucketSide, LocalSide, measure, paceOf, parseExclusions, sync } = await import("@cfs/sync");
  const isExcluded = parseExclusions(await rulesOf(flags.filters, [source, target], ui));
  // Privileges take effect only in a file system.
  const isTrusted = flags.trustBucket ?? isBucket(target);
  const bucket = (url: string): Promise<Side> => bucketSide({ url, endpoint: flags.s3Endpoint, isTrusted });
  using from = isBucket(source) ? await bucket(source) : new LocalSide(source);
  using to = isBucket(target) ? await bucket(target) : await targetSide(target, ui);
  using bar = new Progress(ui, { label: "sync", unit: "bytes", total: null });
  const sleep = (delayMs: number): Promise<void> => delay(delayMs, undefined, { signal: ui.signal });
  // Each file that is under way may wait for its turn.
  setMaxListeners(0, ui.signal);
  let totalBytes: number | null = null;
  const options: SyncOptions = {
    isExcluded,
    deletes: flags.delete ?? false,
    checks: flags.check ?? false,
    isDryRun: flags.dryRun ?? false,
    parallelCount: flags.parallel ?? parallelDefault,
    pace: flags.bwlimit ? paceOf(flags.bwlimit, { nowMs: ui.nowMs, sleep }) : undefined,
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
  const filters: Filter[] = [];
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
    .option("--exclude <pattern>", "leave out what matches, as in rsync; repeat it")
    .option("--exclude-from <file>", "the same with the patterns of a file, one in each line; - reads stdin")
    .on("option:exclude", (rule: string) => filters.push({ rule }))
    .on("option:exclude-from", (file: string) => filters.push({ file }))
    .option("--bwlimit <rate>", "bytes per second for all files together, such as 50M, or none", flag(orNoLimit(parseBandwidth)))
    .option("-v, --verbose", "list each change")
    .option("--parallel <count>", `files and directories at once: 1 to 64 (default: ${parallelDefault})`, flag(countBetween(1, 64)))
    .option("--s3-endpoint <url>", "another store than AWS, such as https://s3.example.org", flag(parseEndpoint))
    .option("--trust-bucket", "also take set-id programs, capabilities and devices from a bucket")
    .action((source: string, target: string, flags: Omit<SyncFlags, "filters">) =>
      runSync(source, target, { ...flags, filters }, ui, ended),
    );
}
