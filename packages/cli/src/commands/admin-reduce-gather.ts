/** `cfs admin reduce gather`: moves stray files, in this process and with a session of its own. */
import { setTimeout } from "node:timers/promises";
import { connectGateway, gatherPath } from "@cfs/client";
import { CfsError, formatBytes, formatCount, shellWord, shownText, silentLogger } from "@cfs/core";
import type { Logger, Name } from "@cfs/core";
import type { Command } from "commander";
import { serverOption, withAdmin } from "../admin/admin-client.ts";
import type { AdminClient, ServerFlags } from "../admin/admin-client.ts";
import { certificateHome } from "../admin/certificate-home.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { confirm } from "../input/confirm.ts";
import { UsageError } from "../input/parse.ts";
import { reportProblems } from "../output/copy-report.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

interface GatherFlags extends ServerFlags {
  readonly dryRun?: true;
  readonly yes?: true;
}

const pollMs = 200;
const warning = 'the servers cannot see which files NFS clients have open; such a program gets "Stale file handle"';

function namesOf(path: string): Name[] {
  const names = Buffer.from(path).toString("latin1").split("/");
  return names.filter((name) => name !== "") as Name[];
}

/** A user waits while a server is away, and must hear why. */
function loggerOf(ui: Ui): Logger {
  const note: Logger["warn"] = (message) => ui.note(shownText(message));
  return { ...silentLogger, warn: note, error: note };
}

/** Waits until each inode knows its setting. */
async function prepare(admin: AdminClient, path: string, ui: Ui): Promise<{ spared: Map<string, string>; totalBytes: number | null }> {
  const status = admin.reduceStatus({ path });
  const top = (await status.next()).value?.directory;
  await status.return();
  let { directories } = await admin.reduceList();
  const isBelow = (one: string): boolean => top?.path === "/" || one.startsWith(`${top?.path}/`);
  if (top?.dedupe !== "on" && !directories.some((one) => one.dedupe === "on" && isBelow(one.path)))
    throw new UsageError(`dedupe is off in ${path}`, `first run: cfs admin reduce set ${shellWord(path)} --dedupe on`);
  for (let count = 0; directories.some(({ isCounting }) => isCounting); count++) {
    if (count === 0) ui.note("waiting until the servers have counted the files");
    await setTimeout(pollMs, undefined, { signal: ui.signal });
    ({ directories } = await admin.reduceList());
  }
  const spared = new Map<string, string>();
  for (const one of (await admin.retentionList()).defaults)
    spared.set(one.path, "the default retention of its directory would lock a copy");
  for (const one of (await admin.siteStatus({ path: "" })).sites)
    spared.set(one.path, "another site shares it, and would take a copy for a change");
  return { spared, totalBytes: directories.find((one) => one.path === top?.path)?.strayBytes ?? null };
}

async function runGather(text: string, flags: GatherFlags, ui: Ui, ended: Ended): Promise<void> {
  const { server, path } = await clusterPath(text, flags.server);
  const { spared, totalBytes } = await withAdmin(server, ui, (admin) => prepare(admin, path, ui));
  const isDryRun = flags.dryRun === true;
  if (!isDryRun && !flags.yes) {
    if (!process.stdin.isTTY) throw new UsageError(`files get new inodes, and ${warning}`, "add --yes, or look first with --dry-run");
    ui.note(`Files get new inodes, and snapshots keep the old data. Files that are open on a mount stay, but ${warning}.`);
    await confirm("Gather them?", ui);
  }
  const options = { server, home: await certificateHome(server, "admin"), name: "reduce gather" };
  const connected = await connectGateway(loggerOf(ui), { ...options, isRepeatable: true, settings: { atime: "noatime" } });
  let result;
  try {
    if (!connected.mayBeRoot) throw new CfsError("ACCESS_DENIED", "your certificate lacks the grant root, which this command needs");
    using bar = new Progress(ui, { label: isDryRun ? "looking" : "gathering", unit: "bytes", total: totalBytes });
    result = await gatherPath(connected, { path: namesOf(path), spared, isDryRun, onBytes: (bytes) => bar.update(bytes) }, ui.signal);
  } catch (reason) {
    if (connected.mayBeRoot && !isDryRun) ui.note("not all files are gathered; the same command goes on");
    // The first error explains the later ones, and would keep the session open.
    await Promise.allSettled([connected.vfs.syncAll()]);
    await Promise.allSettled([connected.close()]);
    throw reason;
  }
  await connected.close();
  const { fileCount, gatheredBytes } = result;
  reportProblems(result, ui, ended);
  ui.result({ path, isDryRun, ...result }, () => {
    const files = `${formatCount(fileCount)} ${fileCount === 1 ? "file" : "files"}`;
    ui.print(`${path}: ${isDryRun ? "would gather" : "gathered"} ${files} with ${formatBytes(gatheredBytes)}`);
    if (!isDryRun && fileCount > 0) ui.print("the servers look for copies in the background; see: cfs admin reduce status --wait");
  });
}

export function reduceGatherCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "gather",
    description: "move files from before the setting into one shard, so that dedupe finds their copies",
    examples: [
      ["cfs admin reduce gather /backup --dry-run", "says what would move, and what would stay"],
      ["cfs admin reduce gather /backup", "paths stay, and inode numbers change"],
    ],
  })
    .argument("<path>", clusterPathHelp)
    .option("--dry-run", "change nothing")
    .option("--yes", "do not ask; files that NFS clients have open become stale")
    .addOption(serverOption())
    .action((path: string, flags: GatherFlags) => runGather(path, flags, ui, ended));
}
