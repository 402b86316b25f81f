/**
 * `cfs admin drive list|add|set|remove|replace`. Removing and replacing begin at the server at once and go on there whether or not somebody watches;
 * the command follows with a progress bar until everything that lay on the drive is elsewhere.
 */
import { resolve } from "node:path";
import { usedText } from "@cfs/api";
import type { DeviceWish, Drive, StatusReply } from "@cfs/api";
import { isFailing } from "@cfs/api/disk-texts";
import { CfsError, parseDriveClass, shownText } from "@cfs/core";
import type { Command } from "commander";
import { type AdminClient, type ServerFlags, type WaitFlags, withAdmin } from "../admin/admin-client.ts";
import { printDisksOfDrives } from "../admin/disk-tables.ts";
import { mustBeUpgraded } from "../admin/old-servers.ts";
import { runJob } from "../admin/run-job.ts";
import { insistOnRepeatable } from "../admin/insist.ts";
import { detailsOf, driveWord, placeText, printDrives, shortId } from "../admin/server-status.ts";
import { mustHaveDevice, type WipeFlags, wipingIfAllowed, withDeviceFlag } from "../input/device-flags.ts";
import { parseDrive } from "../input/drive-word.ts";
import { flag, numberBetween, parsePath } from "../input/parse.ts";
import { classesNear } from "../input/plan-values.ts";
import { followWork } from "../output/follow-work.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { autoDrainCommand, locateCommand } from "./admin-drive-disks.ts";
import { exitByHealth, newCommand } from "./command.ts";

export async function runDriveList({ server }: ServerFlags, ui: Ui): Promise<boolean> {
  const { drives } = await withAdmin(server, ui, (admin) => admin.driveList());
  ui.result({ drives }, () => printDrives(drives, ui));
  return drives.every(({ state }) => state === "DRIVE_ONLINE");
}

async function runLongDriveList({ server }: ServerFlags, ui: Ui): Promise<boolean> {
  const [{ drives }, { drives: located }] = await withAdmin(
    server,
    ui,
    async (admin) => [await admin.driveList(), await admin.diskList({ nodes: [], drive: "" })] as const,
  );
  const byId = new Map(located.map(({ driveId, host, path, disks }) => [driveId, { host, path, disks }]));
  const long = drives.map((drive) => ({ ...drive, host: "", disks: [], ...byId.get(drive.driveId) }));
  ui.result({ drives: long, removed: located.filter(({ state }) => state === "removed") }, () => {
    printDrives(long, ui);
    ui.print("");
    printDisksOfDrives(located, ui);
  });
  return long.every(({ state, disks }) => state === "DRIVE_ONLINE" && !disks.some(isFailing));
}

function driveIn(reply: { readonly drive: Drive | null }, what: string): Drive {
  if (reply.drive === null)
    throw new CfsError("CORRUPT", `the server's answer to ${what} names no drive; compare \`cfs version\` on both sides`);
  return reply.drive;
}

interface Follow {
  readonly label: string;
  readonly driveId: string;
}

/**
 * Watches the move of a drive to its end. False when fragments are left that could not be moved.
 */
async function follow({ server }: ServerFlags, { label, driveId }: Follow, ui: Ui): Promise<boolean> {
  return (await followWork(server, { label, isDone: ({ repair }) => repair.moves.every((move) => move.driveId !== driveId) }, ui)).isDone;
}

interface DeviceFlags extends WipeFlags {
  readonly device?: string;
}

/** Makes the call that opens a drive, with the device that the flags name. */
async function withWish<Reply>(
  admin: AdminClient,
  flags: DeviceFlags,
  ui: Ui,
  call: (more: { device?: DeviceWish }) => Promise<Reply>,
): Promise<Reply> {
  const { device: path } = flags;
  mustHaveDevice(flags, path !== undefined);
  if (path === undefined) return call({});
  // An earlier release would ignore the device, and make a drive of the directory alone.
  mustBeUpgraded(await admin.nodeList(), "0.5.0", "raw devices");
  return wipingIfAllowed(flags, ui, (wipe) => call({ device: { path, wipe } }));
}

interface AddFlags extends ServerFlags, DeviceFlags {
  readonly node?: number;
}

interface RemoveFlags extends WaitFlags {
  readonly force?: true;
}

export async function runDriveAdd(path: string, { server, node = 0, ...flags }: AddFlags, ui: Ui): Promise<void> {
  const request = { node, path: resolve(path) };
  const reply = await runJob(server, ui, (admin) => withWish(admin, flags, ui, (more) => admin.driveAdd({ ...request, ...more })));
  const drive = driveIn(reply, "drive add");
  const status = await runJob(server, ui, (admin) => admin.status());
  const conflict = status.verdict?.reasons.find(({ code }) => code === "safety-or-space" || code === "space-unmatched") ?? null;
  ui.result({ drive, availableBytes: status.availableBytes, conflict }, () => {
    ui.print(`drive ${shortId(drive.driveId)} (${placeText(drive)}) is ${driveWord(drive.state)}; new data goes there from now on`);
    ui.print(`file data: ${usedText(status)}`);
    if (conflict !== null) ui.print(`${conflict.text}; ${conflict.advice}`);
  });
}

/** A drive that has left has no path any more. Its id lets the server know a repeated call. */
function wholeIdOf(drives: readonly Drive[], name: string): { readonly wholeId?: string } {
  const [only, second] = drives.filter(({ driveId, path, device }) => path === name || device?.path === name || driveId.startsWith(name));
  return only === undefined || second !== undefined ? {} : { wholeId: only.driveId };
}

export async function runDriveRemove(name: string, flags: RemoveFlags, ui: Ui): Promise<boolean> {
  let drives: readonly Drive[] | undefined;
  return runJob(flags.server, ui, async (admin, server) => {
    drives ??= (await admin.driveList()).drives;
    const drive = driveIn(
      await admin.driveRemove({ driveId: name, force: flags.force ?? false, ...wholeIdOf(drives, name) }),
      "drive remove",
    );
    const isMoved = flags.wait
      ? await follow({ server }, { label: `moving off ${shortId(drive.driveId)}`, driveId: drive.driveId }, ui)
      : true;
    ui.result({ drive, isDone: flags.wait && isMoved }, () => {
      if (!flags.wait) ui.print(`drive ${shortId(drive.driveId)} (${drive.path}) gives its data to the others; see: cfs admin status`);
      else if (isMoved) ui.print(`drive ${shortId(drive.driveId)} (${drive.path}) is empty now; you can remove it`);
      else ui.print(`drive ${shortId(drive.driveId)} (${drive.path}): some data could not be moved; the drive stays, so keep its disk`);
    });
    return isMoved;
  });
}

export async function runDriveReplace(name: string, newPath: string, flags: WaitFlags & DeviceFlags, ui: Ui): Promise<boolean> {
  let first: StatusReply | undefined;
  return runJob(flags.server, ui, async (admin, server) => {
    const before = (first ??= await admin.status());
    const movesBefore = new Set(detailsOf(before).repair.moves.map(({ driveId }) => driveId));
    const request = { oldDriveId: name, newPath: resolve(newPath), ...wholeIdOf(before.drives, name) };
    const drive = driveIn(await withWish(admin, flags, ui, (more) => admin.driveReplace({ ...request, ...more })), "drive replace");
    const { moves } = detailsOf(await insistOnRepeatable(() => admin.status())).repair;
    // None where the drive itself came back, or where everything was moved in the meantime.
    const begun = moves.find(({ driveId, kind }) => kind === "replace" && !movesBefore.has(driveId));
    // A command that is given again follows the move that the first one began.
    const named = before.drives.filter(({ driveId, path, device }) => path === name || device?.path === name || driveId.startsWith(name));
    const old = begun ?? moves.find((move) => named.some(({ driveId }) => driveId === move.driveId));
    const wasOut = ({ state }: Drive): boolean => state !== "DRIVE_ONLINE" && state !== "DRIVE_SUSPECT";
    const isBack = before.drives.some((one) => one.driveId === drive.driveId && wasOut(one));
    const fragments = old?.totalFragments ?? 0;
    const isDone =
      flags.wait && old !== undefined
        ? await follow({ server }, { label: `rebuilding onto ${shortId(drive.driveId)}`, driveId: old.driveId }, ui)
        : true;
    const staying = isDone
      ? undefined
      : (await insistOnRepeatable(() => admin.driveList())).drives.find(({ driveId }) => driveId === old?.driveId);
    const { protection, reencode, layout, repair } = detailsOf(await insistOnRepeatable(() => admin.status()));
    const isRedundant =
      !(protection.isCurrent && protection.degradedBytes > 0) && (reencode.waiting === 0 || protection.drives >= (layout?.m ?? 0));
    const end = replaceEnd({ isBack, isDone, isRedundant, isDamaged: repair.problems.length > 0, staying, wait: flags.wait });
    ui.result({ drive, fragments, isBack, isDone: flags.wait && isDone }, () => {
      ui.print(`drive ${shortId(drive.driveId)} (${shownText(drive.path)}) ${end}`);
      if (staying === undefined) return;
      ui.print(`KEEP the old disk: drive ${shortId(staying.driveId)} stays in the cluster, because files may need it`);
      ui.print("if it or another drive is missing, bring it back; then the replacement goes on by itself");
    });
    return isDone;
  });
}

interface ReplaceEnd {
  /** The directory held the drive that was to be replaced. */
  readonly isBack: boolean;
  readonly isDone: boolean;
  /** False: data was written to too few drives meanwhile, or another drive is missing. */
  readonly isRedundant: boolean;
  /** Some data could not be repaired. */
  readonly isDamaged: boolean;
  /** The old drive, if the cluster keeps it because data depends on it. */
  readonly staying: Drive | undefined;
  readonly wait: boolean;
}

function replaceEnd({ isBack, isDone, isRedundant, isDamaged, staying, wait }: ReplaceEnd): string {
  if (isBack) return "is the same drive as before and is in service again; the server repairs what it missed";
  if (!wait) return "gets the data of the old drive; keep the old disk until that has ended; see: cfs admin status";
  if (isDone && isDamaged) return "has replaced the old drive, but some file data is damaged; see: cfs admin status";
  if (isDone && !isRedundant) return "has replaced the old drive, but other data still lacks redundancy; see: cfs admin status";
  if (isDone) return "has replaced the old drive; all data is redundant again";
  if (staying === undefined) return "has replaced the old drive, but some data is not rebuilt yet; see: cfs admin status";
  return "is added, but cannot get all data of the old drive yet; see: cfs admin status";
}

const driveArgument = "the first digits of its id, its directory or its device, as in `cfs admin drive list`";

function listCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "list",
    description: "show the drives, their state and their errors",
    examples: [
      ["cfs admin drive list", "the exit code is 3 if a drive is not ok"],
      ["cfs admin drive list --long", "also model, serial number, temperature and wear of their disks"],
    ],
  })
    .option("-l, --long", "also show the disks under the drives")
    .action((flags: ServerFlags & { readonly long?: true }) =>
      exitByHealth(ended, (flags.long ? runLongDriveList : runDriveList)(flags, ui)),
    );
}

function addCommand(ui: Ui): Command {
  const command = newCommand({
    name: "add",
    description: "use an empty directory of the server as a new drive",
    examples: [
      ["cfs admin drive add /srv/d7", "the server remembers the drive, also after a restart"],
      ["cfs admin drive add --node 3 /srv/d7", "a directory of server 3, from any machine"],
      ["cfs admin drive add /srv/d8 --device /dev/nvme1n1", "file data goes to this raw device"],
    ],
  });
  return withDeviceFlag(command)
    .argument("<dir>", "an empty directory on the server's machine", flag(parsePath))
    .option("--node <number>", "the server that has the directory; a cluster of several needs it", flag(numberBetween(1, 1_000_000)))
    .action(async (dir: string, flags: AddFlags) => runDriveAdd(dir, flags, ui));
}

function setCommand(ui: Ui): Command {
  return newCommand({
    name: "set",
    description: "give drives a class, by which directories choose where their data lies",
    examples: [
      ["cfs admin drive set 3f2a91bc /srv/d4 --class hdd", "journal and state move to the faster drives"],
      ["cfs admin drive set /srv/d4 --class auto", "ssd or hdd again, as the kernel says"],
    ],
  })
    .argument("<drive...>", driveArgument)
    .requiredOption("--class <name>", "nvme, ssd, hdd, a name of your own, or auto", flag(parseDriveClass))
    .action(async (words: string[], flags: ServerFlags & { readonly class: string }) => {
      const request = { drives: words.map((word) => parseDrive(word)), driveClass: flags.class };
      const { drives } = await withAdmin(flags.server, ui, (admin) => admin.driveSet(request));
      const meant = classesNear(request.driveClass);
      if (meant.length > 0) ui.note(`${request.driveClass} is now a class of your own; did you mean ${meant.join(" or ")}?`);
      ui.result({ drives }, () => printDrives(drives, ui));
    });
}

function removeCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "remove",
    description: "move all data off a drive, then forget the drive",
    examples: [
      ["cfs admin drive remove 3f2a91bc", "shows the progress and waits until the drive is empty"],
      ["cfs admin drive remove /srv/d3 --force", "forget the drive now, and rebuild its data from the others"],
    ],
  })
    .argument("<drive>", driveArgument, parseDrive)
    .option("--force", "forget the drive without moving its data; what only a failed drive had is lost")
    .option("--no-wait", "return at once; the server continues")
    .action((drive: string, flags: RemoveFlags) => exitByHealth(ended, runDriveRemove(drive, flags, ui)));
}

function replaceCommand(ui: Ui, ended: Ended): Command {
  const command = newCommand({
    name: "replace",
    description: "replace a drive by an empty directory, and move or rebuild its data there",
    examples: [
      ["cfs admin drive replace 3f2a91bc /srv/new", "shows the progress and waits until all data is redundant"],
      ["cfs admin drive replace 3f2a91bc /srv/new --device /dev/nvme1n1", "the new drive stores file data on this raw device"],
    ],
  });
  return withDeviceFlag(command)
    .argument("<drive>", driveArgument, parseDrive)
    .argument("<dir>", "an empty directory on the server's machine", flag(parsePath))
    .option("--no-wait", "return at once; the server continues")
    .action((drive: string, dir: string, flags: WaitFlags & DeviceFlags) => exitByHealth(ended, runDriveReplace(drive, dir, flags, ui)));
}

export function adminDriveCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "drive",
    description: "list, locate, add, remove and replace drives, and set their class",
    examples: [
      ["cfs admin drive list", "the drives and their state"],
      ["cfs admin drive replace 3f2a91bc /srv/new", "replace a failed drive"],
    ],
  })
    .addCommand(listCommand(ui, ended))
    .addCommand(locateCommand(ui))
    .addCommand(addCommand(ui))
    .addCommand(setCommand(ui))
    .addCommand(removeCommand(ui, ended))
    .addCommand(replaceCommand(ui, ended))
    .addCommand(autoDrainCommand(ui));
}
