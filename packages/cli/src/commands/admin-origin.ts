/** `cfs admin origin`: directories that show a bucket, with the drives as their cache. */
import { resolve } from "node:path";
import type { OriginAddRequest, OriginInfo, TierProgress } from "@cfs/api";
import { CfsError, counted, formatBytes, shownName } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { dirtyText, fetchedText, printConflicts, printOrigin, printOrigins } from "../admin/origin-status.ts";
import { exitCodes } from "../exit.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import type { ClusterPath } from "../input/cluster-path.ts";
import { confirm } from "../input/confirm.ts";
import { flag, orNoLimit, parseDuration, parseSize, UsageError, within } from "../input/parse.ts";
import type { ServerAddress } from "../input/parse.ts";
import { ownerOf } from "../input/quota-values.ts";
import type { Ui } from "../output/output.ts";
import type { PhaseStep } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { endpointOption } from "../tier/tier-key.ts";
import { followSteps, runTierWork } from "../tier/tier-progress.ts";
import { newCommand } from "./command.ts";

interface AddFlags extends ServerFlags {
  readonly s3Endpoint?: string;
  readonly region?: string;
  readonly profile?: string;
  readonly refresh?: number;
  readonly size?: number;
  readonly owner?: string;
  readonly writeBack?: true;
}

interface RemoveFlags extends ServerFlags {
  readonly yes?: true;
  readonly force?: true;
}

interface Place extends ClusterPath {
  readonly origin: OriginInfo;
  /** Only then do the figures of the origin tell how much work the path is. */
  readonly isTop: boolean;
}

async function originsAt({ server, path }: ClusterPath, ui: Ui): Promise<readonly OriginInfo[]> {
  return (await insist(() => withAdmin(server, ui, (admin) => admin.originStatus({ path })))).origins;
}

async function placeOf(text: string, asked: ServerAddress, ui: Ui): Promise<Place> {
  const { server, path } = await clusterPath(text, asked);
  const [origin] = await originsAt({ server, path }, ui);
  if (origin === undefined) throw new CfsError("NOT_FOUND", `${path} has no origin`);
  return { server, path, origin, isTop: origin.path === shownName(Buffer.from(resolve(path)).toString("latin1")) };
}

/** `totalCount` is from before the work, which can find more files. */
function byFiles(totalCount: number | null): (step: TierProgress) => PhaseStep {
  return ({ phase, fileCount }) => ({ phase, doneCount: fileCount, totalCount: totalCount && fileCount <= totalCount ? totalCount : null });
}

async function runAdd(text: string, url: string, flags: AddFlags, ui: Ui): Promise<void> {
  if (/^s3:/i.test(text)) throw new UsageError("the directory comes before its bucket", "write: cfs admin origin add PATH s3://BUCKET");
  // The servers check the rest. They would repeat these secrets in their error.
  if (/^s3:\/\/[^/]*[:@]/i.test(url.trim()))
    throw new UsageError("s3:// takes no credentials and no port", "name the store with --s3-endpoint; keys go into ~/.aws/credentials");
  const { s3Endpoint: endpoint, region, profile, refresh: refreshMs, size: sizeBytes } = flags;
  const owner = flags.owner === undefined ? {} : await ownerOf(flags.owner, ui.signal);
  const { server, path } = await clusterPath(text, flags.server);
  const limits = { ...(refreshMs !== undefined && { refreshMs }), ...(sizeBytes !== undefined && { sizeBytes }) };
  const request: OriginAddRequest = {
    path,
    url,
    endpoint,
    region,
    profile,
    ...limits,
    ...owner,
    ...(flags.writeBack && { hasWriteBack: true }),
  };
  const origin = await insist(() => withAdmin(server, ui, (admin) => admin.originAdd(request)));
  ui.result(origin, () => printOrigin(origin, ui));
}

function addCommand(ui: Ui): Command {
  return newCommand({
    name: "add",
    description:
      "show a bucket in a new or empty directory, which only its owner can enter until a chmod; or change the options of an origin",
    examples: [
      ["cfs admin origin add /data s3://datasets/imagenet", "each server needs the AWS credentials"],
      ["cfs admin origin add /results s3://lab/results --write-back", "programs can write, and the bucket gets their files"],
      ["cfs admin origin add /logs s3://logs --s3-endpoint http://minio:9000", "another store than AWS"],
      ["cfs admin origin add /data s3://datasets/imagenet --size 2T", "again: the other options stay"],
    ],
  })
    .argument("<path>", clusterPathHelp)
    .argument("<url>", "s3://BUCKET or s3://BUCKET/PREFIX")
    .addOption(endpointOption())
    .option(
      "--write-back",
      "programs can change the directory, and the servers send that to the bucket; it cannot change later (default: read-only)",
    )
    .option("--region <name>", "the region of the bucket (at first: that of each server)")
    .option("--profile <name>", "a profile in ~/.aws of each server (at first: their usual credentials)")
    .option(
      "--refresh <duration>",
      "a directory in use is listed again after so long: from 1s to 365d (at first: 1m)",
      flag(within(parseDuration, "1s", "365d")),
    )
    .option("--size <size>", "the most that the drives keep of its files, or none (at first: none)", flag(orNoLimit(parseSize)))
    .option("--owner <user[:group]>", "of all its files, by name or number; it cannot change later (default: that of the directory)")
    .action((path: string, url: string, flags: AddFlags) => runAdd(path, url, flags, ui));
}

function statusCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "status",
    description: "show what is listed, cached and dirty, the requests to the bucket, and its problem",
    examples: [
      ["cfs admin origin status", "all origins; the exit code is 3 if one has a problem or a conflict"],
      ["cfs admin origin status /data", "also names the keys that it does not show"],
    ],
  })
    .argument("[path]", clusterPathHelp)
    .action(async (text: string | undefined, { server }: ServerFlags) => {
      const origins = await originsAt(text === undefined ? { server, path: "" } : await clusterPath(text, server), ui);
      ui.result({ origins }, () => printOrigins(origins, ui));
      if (origins.some(({ problem, conflictCount }) => problem !== "" || conflictCount > 0)) ended.exitCode = exitCodes.unhealthy;
    });
}

function refreshCommand(ui: Ui): Command {
  return newCommand({
    name: "refresh",
    description: "list a directory and those below it again, so that they show the bucket as it is now",
    examples: [
      ["cfs admin origin refresh /data/today", "the directories that have been used"],
      ["cfs admin origin refresh /data --all", "each directory, with one request or more for each"],
    ],
  })
    .argument("<path>", clusterPathHelp)
    .option("--all", "also list the directories that nobody has used yet")
    .action(async (text: string, flags: ServerFlags & { readonly all?: true }) => {
      const { server, path, origin, isTop } = await placeOf(text, flags.server, ui);
      const isAll = flags.all === true;
      const barOf = byFiles(isTop && !isAll ? origin.fileCount : null);
      const { fileCount } = await followSteps(server, { steps: (admin) => admin.originRefresh({ path, isAll }), barOf }, ui);
      ui.result({ path, fileCount }, () => ui.print(`listed ${counted(fileCount, "file")} in ${path}`));
    });
}

function evictCommand(ui: Ui): Command {
  return newCommand({
    name: "evict",
    description: "drop the cached bytes of a file or a tree from the drives; the names stay",
    examples: [["cfs admin origin evict /data/2024", "the next read fetches them again"]],
  })
    .argument("<path>", clusterPathHelp)
    .action(async (text: string, flags: ServerFlags) => {
      const { server, path, origin, isTop } = await placeOf(text, flags.server, ui);
      const barOf = (step: TierProgress): PhaseStep => ({ ...step, totalBytes: isTop ? origin.cachedBytes : 0 });
      const { doneBytes, fileCount } = await followSteps(server, { steps: (admin) => admin.originEvict({ path }), barOf }, ui);
      ui.result({ path, fileCount, evictedBytes: doneBytes }, () =>
        ui.print(`evicted ${formatBytes(doneBytes)} of ${counted(fileCount, "file")} in ${path}`),
      );
    });
}

function flushCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "flush",
    description: "wait until the bucket has all that programs have written to an origin so far",
    examples: [["cfs admin origin flush /results", "the exit code is 3 if the origin has conflicts"]],
  })
    .argument("<path>", clusterPathHelp)
    .action(async (text: string, flags: ServerFlags) => {
      const { server, path, origin } = await placeOf(text, flags.server, ui);
      const summary = ({ fileCount, doneBytes, findings }: TierProgress): string =>
        `${counted(fileCount, "change")} with ${formatBytes(doneBytes)} had waited; ${origin.url} has all ${findings.length > 0 ? "the rest " : ""}of ${origin.path}`;
      await runTierWork(server, { steps: (admin) => admin.originFlush({ path }), summary }, ui, ended);
    });
}

function conflictsCommand(ui: Ui): Command {
  return newCommand({
    name: "conflicts",
    description: "list the files that were not sent, because another program had changed their key first",
    examples: [["cfs admin origin conflicts /results", "up to 1,000, the oldest first"]],
  })
    .argument("<path>", clusterPathHelp)
    .action(async (text: string, flags: ServerFlags) => {
      const { server, path } = await clusterPath(text, flags.server);
      const reply = await insist(() => withAdmin(server, ui, (admin) => admin.originConflicts({ path })));
      ui.result(reply, () => printConflicts(reply, ui));
    });
}

async function runRemove(text: string, flags: RemoveFlags, ui: Ui): Promise<void> {
  const { server, path, origin, isTop } = await placeOf(text, flags.server, ui);
  const { url } = origin;
  if (!isTop) throw new CfsError("INVALID", `${path} lies inside an origin`, { details: { next: `name its top, ${origin.path}` } });
  if (!flags.yes) {
    if (!process.stdin.isTTY) throw new UsageError(`this would empty ${path}, and delete no object of ${url}`, "add --yes");
    ui.note(`${path} becomes an empty directory. No object of ${url} is deleted.`);
    ui.note(`It has ${fetchedText(origin)}.`);
    if (origin.hasWriteBack && flags.force)
      ui.note(`This is lost: ${counted(origin.conflictCount, "conflict")}, and what is dirty: ${dirtyText(origin)}.`);
    await confirm("Remove this origin?", ui);
  }
  const last = await followSteps(
    server,
    { steps: (admin) => admin.originRemove({ path, force: flags.force === true }), barOf: byFiles(origin.fileCount) },
    ui,
  );
  const result = { path, url, fileCount: last.fileCount, listedBytes: last.totalBytes, cachedBytes: last.doneBytes };
  ui.result(result, () => {
    ui.print(`${path} is an ordinary, empty directory now; no object of ${url} was deleted`);
    ui.print(`it had ${fetchedText(result)}`);
  });
}

function removeCommand(ui: Ui): Command {
  return newCommand({
    name: "remove",
    description: "stop showing the bucket, and leave an empty directory; no object is deleted",
    examples: [
      ["cfs admin origin remove /data", "asks first"],
      ["cfs admin origin remove /data --yes", "for scripts; it also ends a removal that was interrupted"],
    ],
  })
    .argument("<path>", clusterPathHelp)
    .option("--yes", "do not ask")
    .option("--force", "with write-back: give up the changes that the bucket lacks, and the conflicts")
    .action((path: string, flags: RemoveFlags) => runRemove(path, flags, ui));
}

export function adminOriginCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "origin",
    description: "show an existing S3 bucket as a directory, with the drives as its cache",
    examples: [
      ["cfs admin origin add /data s3://datasets/imagenet", "one key is one file"],
      ["cfs warmup /data/train", "fetch a tree before programs read it"],
    ],
  })
    .addCommand(addCommand(ui))
    .addCommand(statusCommand(ui, ended))
    .addCommand(refreshCommand(ui))
    .addCommand(flushCommand(ui, ended))
    .addCommand(evictCommand(ui))
    .addCommand(conflictsCommand(ui))
    .addCommand(removeCommand(ui));
}
