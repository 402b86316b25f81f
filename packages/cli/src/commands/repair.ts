/** `cfs repair --from-s3`: makes a new cluster from the bucket of one that is lost. */
import { formatBytes, formatCount, formatDuration, shownText } from "@cfs/core";
import type { RestoreOptions, RestoreReport } from "@cfs/server/restore";
import { Option } from "commander";
import type { Command } from "commander";
import { exitCodes } from "../exit.ts";
import { confirm } from "../input/confirm.ts";
import { driveWords } from "../input/drive-key-flags.ts";
import { flag, formatAddress, parseDuration, parseSince, UsageError } from "../input/parse.ts";
import { devicesOption, wipeOption } from "../input/device-flags.ts";
import { withServerFlags } from "../input/server-flags.ts";
import { confirmDevices } from "../server/new-devices.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { keysForRestore, parseBucket, withBucketFlags } from "../tier/tier-key.ts";
import { newCommand } from "./command.ts";
import { runForceQuorum, withQuorumFlags } from "./repair-quorum.ts";
import type { QuorumFlags } from "./repair-quorum.ts";
import { runServerStart, serverOptions, sizeThreadPool } from "./server.ts";

interface RepairFlags extends QuorumFlags {
  readonly fromS3?: string;
  readonly start?: true;
  readonly init?: true;
  readonly wait?: number;
  readonly at?: number;
  readonly list?: true;
  readonly copy?: true;
  readonly takeOver?: true;
  readonly verify?: true;
}

/** A server needs less for a restart, or to give up a request that hangs. */
const silenceMsDefault = 30_000;

function printReport({ timeMs, inodeCount, dataBytes, isCopy, missing, noticeTargets }: RestoreReport, ui: Ui): void {
  for (const { path, missingBytes, reason } of missing)
    ui.print(`${ui.paint("yellow", "!")} ${shownText(path)} lacks ${formatBytes(missingBytes)}: ${reason}`);
  ui.print(
    `restored the state of ${new Date(timeMs).toISOString()}: ${formatCount(inodeCount)} files and directories with ${formatBytes(dataBytes)}`,
  );
  ui.print(
    missing.length === 0
      ? "no object is missing in the bucket"
      : `files that lack data: ${formatCount(missing.length)}; reading these parts fails with EIO`,
  );
  ui.print(isCopy ? "this is a copy: it reads the bucket, and never changes it" : "the bucket belongs to the new cluster now");
  if (noticeTargets.length === 0) return;
  const names = shownText(noticeTargets.map(({ name }) => name).join(", "));
  if (isCopy) ui.print(`the copy sends no notices; the original has these targets: ${names}`);
  else ui.print(`${ui.paint("yellow", "!")} these targets get no notices until you add them again: ${names}; see: cfs admin notify list`);
}

function printNextSteps({ isCopy, ...options }: RestoreOptions, ui: Ui): void {
  const drives = driveWords(options);
  ui.print("start it with one of these; it fetches file data when programs read it:");
  ui.print(`  cfs server start ${drives}${isCopy ? " --listen 127.0.0.1:9440" : ""}    # for this machine`);
  ui.print(`  cfs server init ${drives}${isCopy ? " --listen 0.0.0.0:9440  " : ""}     # for other machines and more servers`);
}

async function restoreWithProgress(options: RestoreOptions, ui: Ui): Promise<RestoreReport> {
  const { newProgress, restore } = await import("@cfs/server/restore");
  const progress = newProgress();
  using bars = new PhaseBars(ui);
  using _timer = setInterval(() => bars.update(progress), 100);
  return await restore(options, { progress, signal: ui.signal });
}

/**
 * A cluster that is only switched off is as silent as one that is lost. Only a person knows which
 * it is.
 */
async function confirmTakeOver(url: string, flags: RepairFlags, ui: Ui): Promise<void> {
  if (flags.takeOver === true || flags.force === true) return;
  const effect = `the restore would take ${url} from its cluster, which could then upload nothing`;
  if (!process.stdin.isTTY) throw new UsageError(effect, "add --take-over if that cluster is lost for good, or --copy for a trial");
  ui.note(`${effect}; --copy leaves the bucket to it`);
  await confirm("is that cluster lost for good?", ui);
}

async function runRepair(flags: RepairFlags, ui: Ui, ended: Ended): Promise<void> {
  const { fromS3: url, s3Endpoint: endpoint = "", at: atMs = null } = flags;
  if (url === undefined) throw new UsageError("a repair needs --force-quorum or --from-s3 <url>", "see: cfs repair --help");
  const source = { url, endpoint, keys: () => keysForRestore(url, flags, ui) };
  // The pause between two attempts does not keep the process alive.
  using _alive = setInterval(() => undefined, 60_000);
  if (flags.list === true) {
    const sets = (await (await import("@cfs/server/restore")).listSets(source)).map((timeMs) => new Date(timeMs).toISOString());
    return ui.result({ sets }, () => ui.printLines(sets));
  }
  sizeThreadPool();
  const server = await serverOptions({ ...flags, isExact: true }, flags.init === true ? "init" : "start");
  let nodeToken: string | undefined;
  const options: RestoreOptions = {
    ...source,
    data: server.data,
    devices: await confirmDevices(server, flags, ui),
    driveKey: server.driveKey,
    atMs,
    isCopy: flags.copy === true || (atMs !== null && flags.takeOver !== true),
    confirmTakeOver: () => confirmTakeOver(url, flags, ui),
    silenceMs: flags.force === true ? null : (flags.wait ?? silenceMsDefault),
    isThorough: flags.verify === true,
    server: (flags.start ?? flags.init) === true ? server : null,
    onWaiting: (waitMs) =>
      ui.note(`the old cluster has ${formatDuration(waitMs / 1000)} to show that it still runs; --force does not wait`),
    onReadable: ({ address, tokens }) => {
      nodeToken = tokens?.nodeToken;
      ui.result({ isReadOnly: true, address: formatAddress(address), clientToken: tokens?.clientToken }, () => {
        ui.print("you can read the files now, and change them when the restore has ended:");
        ui.print(`  cfs mount ${tokens === null ? `--server ${formatAddress(address)}` : `--token ${tokens.clientToken}`} DIR`);
      });
    },
  };
  const report = await restoreWithProgress(options, ui);
  ui.result({ ...report, nodeToken }, () => {
    printReport(report, ui);
    if (options.server === null) return printNextSteps(options, ui);
    if (nodeToken !== undefined) ui.printLines(["add a server on another machine:", `  cfs server join --token ${nodeToken} --data DIR`]);
    if (server.isInit) ui.print("tokens for more machines: cfs admin token create --help");
    return ui.print("the server starts now; the next time use cfs server start with the same --data");
  });
  if (options.server !== null) await runServerStart({ ...server, isInit: false }, ui);
  else if (report.missing.length > 0) ended.exitCode = exitCodes.unhealthy;
}

export function repairCommand(ui: Ui, ended: Ended): Command {
  const command = newCommand({
    name: "repair",
    description: "make a cluster of the servers that are left, or from its S3 tier; after a kill, the same command goes on",
    examples: [
      ["cfs repair --force-quorum --data /srv/d1 --data /srv/d2", "most servers are lost for good; it asks first"],
      ["cfs repair --force-quorum --assist --data /srv/d1", "before that, on each other server that is left"],
      ["cfs repair --from-s3 s3://backup/cfs --key-file cfs.key --data /srv/d1", "it asks first; the exit code is 3 if files lack data"],
      ["cfs repair --from-s3 s3://backup/cfs --data /srv/d1 --take-over --start", "mounts can read while the restore runs"],
      ["cfs repair --from-s3 s3://backup/cfs --at 2h --data /tmp/earlier", "a copy of the state two hours ago"],
    ],
  }).option("--from-s3 <url>", "restore onto empty drives from s3://BUCKET/PREFIX", flag(parseBucket));
  withBucketFlags(command)
    .option("--start", "serve this machine: read-only at once, then as cfs server start does")
    .addOption(
      new Option("--init", "serve other machines and more servers: read-only at once, then as cfs server init does").conflicts("start"),
    )
    .option("--list", "show the times of all sets, and restore nothing")
    .option(
      "--at <when>",
      "restore a copy of the last set before this time: 2026-12-24T18:00:00Z, or 2h",
      flag((text) => parseSince(text, { wasLocal: true })),
    )
    .option("--copy", "leave the bucket to its cluster; the new one only reads it")
    .addOption(
      new Option("--take-over", "the old cluster is lost, so the new one gets the bucket without a question; also with --at").conflicts(
        "copy",
      ),
    )
    .option("--wait <duration>", "how long the old cluster must be silent before it loses the bucket (default: 30s)", flag(parseDuration))
    .option(
      "--force",
      "as --take-over, and do not look whether the old cluster still runs; with --force-quorum: repair a majority that cannot start",
    )
    .option("--verify", "also download and verify all file data");
  // People come here from `cfs salvage`, with the same list of drives.
  return withServerFlags(withQuorumFlags(command), "<dir...>")
    .addOption(devicesOption())
    .addOption(wipeOption())
    .option("--yes", "do not ask before --force-quorum or --wipe")
    .action((flags: RepairFlags) => (flags.forceQuorum === true ? runForceQuorum : runRepair)(flags, ui, ended));
}
