/** `cfs admin snapshot`: makes, lists and deletes the snapshots of directories. */
import type { SnapshotCreateReply, SnapshotInfo, SnapshotListReply } from "@cfs/api";
import { CfsError, formatBytes, mountName, nameByTime, shellWord, shownMoment, snapshotName } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist, insistOnRepeatable } from "../admin/insist.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag } from "../input/parse.ts";
import type { ServerAddress } from "../input/parse.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { snapshotDiffCommand } from "./admin-snapshot-diff.ts";
import { snapshotScheduleCommand } from "./admin-snapshot-schedule.ts";
import { snapshotRestoreCommand } from "./admin-snapshot-restore.ts";
import { newCommand } from "./command.ts";

interface CreateFlags extends ServerFlags {
  readonly name?: string;
}

/** A longer count goes on in the background. */
const countWaitMs = 2_000;

/** Each attempt connects again, because the server that was asked may be the one that has gone. */
async function snapshotsOf(server: ServerAddress, ui: Ui, waitMs = 0): Promise<SnapshotListReply> {
  return insistOnRepeatable(() => withAdmin(server, ui, (admin) => admin.snapshotList({ waitMs })));
}

/** ZFS writes DIRECTORY@NAME. A directory may have such a name, so it is tried first. */
function withNameHint(reason: unknown, text: string): unknown {
  const [, directory, name = ""] = /^(.+)@([\w.-]+)$/.exec(text) ?? [];
  if (directory === undefined || !(reason instanceof CfsError) || reason.code !== "NOT_FOUND") return reason;
  const next = `the name of a snapshot needs --name: cfs admin snapshot create ${shellWord(directory)} --name ${name}`;
  return new CfsError(reason.code, reason.text, { cause: reason, details: { next } });
}

async function runCreate(text: string, flags: CreateFlags, ui: Ui): Promise<void> {
  const { server, path } = await clusterPath(text, flags.server);
  const { snapshots: before } = await snapshotsOf(server, ui);
  const name = flags.name ?? nameByTime("", Date.now(), before);
  // An older snapshot of this name lacks the latest changes, so it never counts as the result.
  const madeUnheard = async (): Promise<SnapshotCreateReply | undefined> => {
    const snapshot = (await snapshotsOf(server, ui)).snapshots.find((one) => one.name === name);
    if (snapshot === undefined || before.some((one) => one.name === name)) return undefined;
    ui.note("the first answer was lost, so it is not known whether all mounts had sent their changes");
    return { snapshot, unflushed: [] };
  };
  const create = (): Promise<SnapshotCreateReply> => withAdmin(server, ui, (admin) => admin.snapshotCreate({ path, name }));
  const reply = await insist(create, { code: "EXISTS", result: madeUnheard }).catch((reason: unknown) => {
    throw withNameHint(reason, text);
  });
  ui.result(reply, () => ui.print(`made the snapshot ${name} of ${reply.snapshot.path}; it is in .snapshots/${name} of that directory`));
  for (const mount of reply.unflushed)
    ui.note(`the mount ${mountName(mount)} did not answer; the snapshot lacks the changes that it had not sent`);
}

async function runList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const reply = await snapshotsOf(server, ui, countWaitMs);
  const hasBucket = reply.snapshots.some(({ bucketOnlyBytes }) => bucketOnlyBytes > 0);
  const rowOf = ({ name, path, timeMs, isScheduled, ownBytes, bucketOnlyBytes }: SnapshotInfo): string[] => [
    name,
    shownMoment(timeMs),
    isScheduled ? "schedule" : "hand",
    formatBytes(ownBytes),
    ...(hasBucket ? [formatBytes(bucketOnlyBytes)] : []),
    path,
  ];
  ui.result(reply, () => {
    if (reply.snapshots.length === 0) return ui.print("there are no snapshots; to make one: cfs admin snapshot create PATH");
    const columns = ["name", "made", "by", right("only here"), ...(hasBucket ? [right("only in the bucket")] : []), "directory"] as const;
    ui.table(columns, reply.snapshots.map(rowOf));
    ui.print(`only snapshots hold ${formatBytes(reply.heldBytes)}${reply.isCurrent ? "" : " at the last count; a new one is under way"}`);
  });
}

async function runDelete(name: string, { server }: ServerFlags, ui: Ui): Promise<void> {
  const known = (await snapshotsOf(server, ui)).snapshots.find((one) => one.name === name);
  const remove = (): Promise<SnapshotInfo> => withAdmin(server, ui, async (admin) => (await admin.snapshotDelete({ name })).snapshot);
  const snapshot = await insist(remove, { code: "NOT_FOUND", result: async () => known });
  ui.result({ snapshot }, () => ui.print(`deleted the snapshot ${name} of ${snapshot.path}; its space comes back in the background`));
}

export function adminSnapshotCommand(ui: Ui, ended: Ended): Command {
  const create = newCommand({
    name: "create",
    description: "keep a directory as it is now; this copies no data",
    examples: [
      ["cfs admin snapshot create /data --name weekly", "then read it in /data/.snapshots/weekly of a mount"],
      ["cfs admin snapshot create /mnt/cfs/data", "asks the servers of this mount; the name is the time"],
    ],
  })
    .argument("<path>", clusterPathHelp)
    .option("--name <name>", "up to 128 of A-Z a-z 0-9 . _ - (default: the time in UTC)", flag(snapshotName))
    .action((path: string, flags: CreateFlags) => runCreate(path, flags, ui));
  const list = newCommand({
    name: "list",
    description: "show the snapshots, and the space that only they hold",
    examples: [["cfs admin snapshot list", '"only here" is what the deletion of that snapshot frees']],
  }).action((flags: ServerFlags) => runList(flags, ui));
  const remove = newCommand({
    name: "delete",
    description: "delete a snapshot; this also works on full drives",
    examples: [["cfs admin snapshot delete weekly", "its space comes back in the background"]],
  })
    .argument("<name>", "the snapshot", flag(snapshotName))
    .action((name: string, flags: ServerFlags) => runDelete(name, flags, ui));
  return newCommand({
    name: "snapshot",
    description: "keep directories as they were at one moment",
    examples: [
      ["cfs admin snapshot create /data --name weekly", "takes the same time for any number of files"],
      ["cfs admin snapshot list", "all snapshots, and their space"],
    ],
  })
    .addCommand(create)
    .addCommand(list)
    .addCommand(snapshotDiffCommand(ui))
    .addCommand(snapshotScheduleCommand(ui, ended))
    .addCommand(snapshotRestoreCommand(ui, ended))
    .addCommand(remove);
}
