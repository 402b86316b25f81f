/** `cfs admin tier` and `cfs admin drill`: the S3 tier of a file system. */
import { existsSync } from "node:fs";
import type { TierProgress, TierReply, TierSetRequest } from "@cfs/api";
import { formatCount } from "@cfs/core";
import { Option } from "commander";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { AdminClient, ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { exitCodes } from "../exit.ts";
import { countBetween, flag, orNoLimit, parseDuration, parseRate, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import {
  addKey,
  handOverKey,
  keyAdvice,
  keyFileOf,
  keyFileOption,
  keyForNewTier,
  keySavedAdvice,
  keysForRestore,
  parseBucket,
  withBucketFlags,
} from "../tier/tier-key.ts";
import type { BucketFlags } from "../tier/tier-key.ts";
import { runTierWork } from "../tier/tier-progress.ts";
import type { TierWork } from "../tier/tier-progress.ts";
import { printTier } from "../tier/tier-status.ts";
import { newCommand } from "./command.ts";
import type { CommandText } from "./command.ts";

interface SetFlags extends ServerFlags, BucketFlags {
  readonly s3?: string;
  readonly mode?: "cache" | "tiered";
  readonly age?: number;
  readonly interval?: number;
  readonly retention?: number;
  readonly uploadRate?: number;
  readonly downloadRate?: number;
  readonly drillEvery?: number;
  readonly snapshotAge?: number;
}

function tierCommand(name: string, description: string, ...examples: CommandText["examples"]): Command {
  return newCommand({ name, description, examples });
}

function setTier(admin: AdminClient, request: TierSetRequest): Promise<TierReply> {
  return insist(() => admin.tierSet(request));
}

async function runSet(flags: SetFlags, ui: Ui): Promise<void> {
  const { s3: url, s3Endpoint: endpoint, mode, age: ageMs, interval: intervalMs, retention: retentionMs, drillEvery: drillEveryMs } = flags;
  const all = {
    mode,
    ageMs,
    intervalMs,
    retentionMs,
    drillEveryMs,
    snapshotAgeMs: flags.snapshotAge,
    uploadBytesPerSecond: flags.uploadRate,
    downloadBytesPerSecond: flags.downloadRate,
  };
  const options = Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
  await withAdmin(flags.server, ui, async (admin) => {
    const keyFile = url !== undefined && (await admin.tierStatus()).tier === null ? keyFileOf(url, flags) : null;
    if (keyFile === null && flags.keyFile !== undefined)
      ui.note("--key-file counts only for a new tier; see: cfs admin tier rotate-key --help");
    const key = keyFile === null ? undefined : await keyForNewTier(keyFile);
    const isKeySaved = key === undefined ? flags.keySaved : await handOverKey(key, flags, ui);
    const { tier } = await setTier(admin, { url, endpoint, options, key, ...(isKeySaved !== undefined && { isKeySaved }) });
    ui.result({ tier, keyFile, ...(isKeySaved === false && { key }) }, () => printTier(tier, ui));
    if (flags.snapshotAge !== undefined && tier?.options.snapshotAgeMs !== flags.snapshotAge)
      ui.note("this server does not know --snapshot-age; set it again after the upgrade");
    // A run that was interrupted may have made the tier, and never have named the file.
    if (url !== undefined && existsSync(keyFileOf(url, flags))) ui.printLines(keyAdvice(keyFileOf(url, flags)));
    if (isKeySaved === false) ui.printLines([`  or save the key itself: ${key}`, keySavedAdvice]);
  });
}

function setCommand(ui: Ui): Command {
  const command = tierCommand(
    "set",
    "give the file system an S3 tier, or change its options; the servers need the AWS credentials",
    ["cfs admin tier set --s3 s3://backup/cfs", "the bucket must exist, and the prefix must be empty"],
    ["cfs admin tier set --upload-rate 20M --drill-every 1d", "the other options stay"],
    ["cfs admin tier set --snapshot-age 2d", "older snapshots keep their data in the bucket only"],
  ).option("--s3 <url>", "s3://BUCKET/PREFIX", flag(parseBucket));
  return withBucketFlags(command)
    .option("--key-saved", "the key has a copy outside the cluster, so do not ask for one, and do not warn")
    .addOption(new Option("--mode <mode>", "cache uploads all data, tiered only old data (at first: cache)").choices(["cache", "tiered"]))
    .option("--age <duration>", "in tiered mode, a file is old after this time without use (at first: 7d)", flag(parseDuration))
    .option("--interval <duration>", "the time from one consistent set to the next (at first: 5s)", flag(parseDuration))
    .option("--retention <duration>", "how long older sets and their data stay (at first: 7d)", flag(parseDuration))
    .option("--upload-rate <rate>", "bytes per second for each server, or none", flag(orNoLimit(parseRate)))
    .option("--download-rate <rate>", "bytes per second for each server, or none", flag(orNoLimit(parseRate)))
    .option("--drill-every <duration>", "run a drill by itself, or never", flag(orNoLimit(parseDuration)))
    .option(
      "--snapshot-age <duration>",
      "data that only older snapshots use leaves the drives, or never (at first: 7d)",
      flag(orNoLimit(parseDuration)),
    )
    .action((flags: SetFlags) => runSet(flags, ui));
}

function rotateCommand(ui: Ui): Command {
  return tierCommand("rotate-key", "replace the key of the bucket; no data is rewritten", [
    "cfs admin tier rotate-key",
    "adds the new key to the key file",
  ])
    .addOption(keyFileOption())
    .action((flags: ServerFlags & BucketFlags) =>
      withAdmin(flags.server, ui, async (admin) => {
        const { tier } = await admin.tierStatus();
        if (tier === null) throw new UsageError("this file system has no S3 tier");
        const keyFile = keyFileOf(tier.url, flags);
        const key = await addKey(keyFile);
        const isKeySaved = await handOverKey(key, flags, ui);
        await setTier(admin, { isNewKey: true, key, isKeySaved });
        ui.result({ keyFile, ...(!isKeySaved && { key }) }, () => {
          ui.printLines(["older copies of the key file do not open the bucket any more", ...keyAdvice(keyFile)]);
          if (!isKeySaved) ui.printLines([`  or save the key itself: ${key}`, keySavedAdvice]);
        });
      }),
    );
}

function takeBackCommand(ui: Ui): Command {
  return tierCommand("take-back", "get the bucket back after a restore or a clone has taken it; stop that cluster first", [
    "cfs admin tier take-back --key-file cfs.key",
    "the state of this cluster becomes the newest set",
  ])
    .addOption(keyFileOption())
    .action((flags: ServerFlags & BucketFlags) =>
      withAdmin(flags.server, ui, async (admin) => {
        const { tier } = await admin.tierStatus();
        if (tier === null) throw new UsageError("this file system has no S3 tier");
        const reply = await setTier(admin, { isTakeBack: true, key: (await keysForRestore(tier.url, flags, ui)).join("\n") });
        ui.result(reply, () => ui.print("the bucket belongs to this cluster; to check that it has all data: cfs admin drill"));
      }),
    );
}

export function adminTierCommand(ui: Ui, ended: Ended): Command {
  const status = async ({ server }: ServerFlags): Promise<void> => {
    const { tier } = await withAdmin(server, ui, (admin) => admin.tierStatus());
    ui.result({ tier }, () => printTier(tier, ui));
    if (tier !== null && tier.warnings.length > 0) ended.exitCode = exitCodes.unhealthy;
  };
  const pause =
    (isPaused: boolean) =>
    async ({ server }: ServerFlags) => {
      const reply = await withAdmin(server, ui, (admin) => admin.tierSet({ isPaused }));
      ui.result(reply, () => ui.print(isPaused ? "uploads, eviction and deletion are paused" : "the tier works again"));
    };
  const work =
    (steps: TierWork["steps"], summary: TierWork["summary"]) =>
    ({ server }: ServerFlags) =>
      runTierWork(server, { steps, summary }, ui, ended);
  const flush = work(
    (admin) => admin.tierFlush(),
    ({ findings }) =>
      findings.length === 0
        ? "the bucket has everything that was acknowledged before this command"
        : "the bucket has a new set, without this data",
  );
  const remove = work(
    (admin) => admin.tierRemove(),
    ({ findings }) =>
      findings.length === 0
        ? "all data is on the drives, and the tier is removed; its objects stay in the bucket"
        : "the tier stays, and uploads nothing; delete these files, and the snapshots that have them, and try again",
  );
  return newCommand({
    name: "tier",
    description: "manage the S3 tier below the drives",
    examples: [["cfs admin tier status", "how far the bucket is behind"]],
  })
    .addCommand(
      tierCommand("status", "show the lag, the bytes at risk, and where the data is", [
        "cfs admin tier status",
        "the exit code is 3 if there is a warning",
      ]).action(status),
    )
    .addCommand(setCommand(ui))
    .addCommand(
      tierCommand("flush", "upload everything now, and wait for it", ["sync && cfs admin tier flush", "also in tiered mode"]).action(flush),
    )
    .addCommand(
      tierCommand("pause", "stop uploads, eviction and deletion", ["cfs admin tier pause", "evicted files stay readable"]).action(
        pause(true),
      ),
    )
    .addCommand(tierCommand("resume", "end a pause", ["cfs admin tier resume", "the bucket catches up"]).action(pause(false)))
    .addCommand(rotateCommand(ui))
    .addCommand(takeBackCommand(ui))
    .addCommand(
      tierCommand("remove", "fetch all data, and stop using the bucket", ["cfs admin tier remove", "deletes nothing in the bucket"]).action(
        remove,
      ),
    );
}

export function adminDrillCommand(ui: Ui, ended: Ended): Command {
  const summary = ({ fileCount, findings }: TierProgress): string =>
    findings.length === 0
      ? `the drill has passed: the newest set is sound, and ${formatCount(fileCount)} compared files are equal`
      : "the drill has failed; cfs uploads again what the drives still have, so repeat the drill after: cfs admin tier flush";
  return tierCommand(
    "drill",
    "restore the newest set of the bucket into a scratch directory, check it, and compare files",
    ["cfs admin drill", "the exit code is 3 if a restore would lack something"],
    ["cfs admin tier set --drill-every 1d", "a drill each day"],
  )
    .option("--sample <count>", "how many files to compare", flag(countBetween(0, 100_000)), 100)
    .action(({ server, sample }: ServerFlags & { readonly sample: number }) =>
      runTierWork(server, { steps: (admin) => admin.drill({ sampleCount: sample }), summary }, ui, ended),
    );
}
