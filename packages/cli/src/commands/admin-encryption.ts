/** `cfs admin encryption`: which drives are encrypted, their conversion, and new master keys. */
import type { DriveEncryption, EncryptionConvertProgress, EncryptionStatusReply } from "@cfs/api";
import { formatBytes } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import { runJob } from "../admin/run-job.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { flag, orNoLimit, parseRate } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { exitByHealth, newCommand } from "./command.ts";

interface ConvertFlags extends ServerFlags {
  readonly rate?: number;
}

function printDrives(drives: readonly DriveEncryption[], ui: Ui): void {
  ui.table(
    ["drive", "server", "state", "plain", "key id", "path"],
    drives.map(({ driveId, node, state, plainBytes, keyIds, path }) => [
      driveId.slice(0, 8),
      String(node),
      state,
      state === "unknown" ? "?" : formatBytes(plainBytes),
      keyIds.join(" ") || "-",
      path,
    ]),
  );
}

function printStatus({ isEncrypted, drives }: EncryptionStatusReply, ui: Ui): void {
  const has = (wanted: string): boolean => drives.some(({ state }) => state === wanted);
  printDrives(drives, ui);
  if (isEncrypted) ui.print("all drives are encrypted");
  if (has("plain")) ui.print("to encrypt plain drives, restart their server with --drive-key-file or --drive-key-command");
  if (has("converting")) ui.print("file data from before the key is still plain; encrypt it: cfs admin encryption convert");
  if (has("unknown")) ui.print("some drives are not in service; see: cfs admin drive list");
  const servers = [...Map.groupBy(drives, ({ node }) => node).values()];
  if (servers.some((own) => new Set(own.flatMap(({ keyIds }) => keyIds)).size > 1))
    ui.print("a rotation is not complete; keep the old key, and run: cfs admin encryption rotate");
}

function printProblems(problems: readonly string[], ui: Ui): void {
  for (const problem of problems) ui.print(`${ui.paint("yellow", "!")} ${problem}`);
}

/** True when it has reached all drives. */
async function runRotate({ server }: ServerFlags, ui: Ui): Promise<boolean> {
  const reply = await insist(() => withAdmin(server, ui, (admin) => admin.encryptionRotate()));
  const { drives, problems, rotatedCount } = reply;
  ui.result(reply, () => {
    printDrives(drives, ui);
    printProblems(problems, ui);
    if (problems.length > 0) ui.print("keep the old key; solve this, and run the command again");
    else if (rotatedCount > 0)
      ui.print(`${rotatedCount} of ${drives.length} drives got a new key; each server needs only its last key now`);
    else ui.print("nothing has changed: each drive has the last key of its server; to add a new one: cfs admin encryption rotate --help");
  });
  return problems.length === 0;
}

/** True when no plain data is left. */
async function runConvert({ server, rate = 0 }: ConvertFlags, ui: Ui): Promise<boolean> {
  let last: EncryptionConvertProgress = { doneBytes: 0, totalBytes: 0, problems: [] };
  await runJob(server, ui, async (admin) => {
    using progress = new Progress(ui, { label: "encrypting", unit: "bytes", total: null });
    for await (last of admin.encryptionConvert({ bytesPerSecond: rate })) progress.update(last.doneBytes, last.totalBytes);
  });
  const { doneBytes, problems } = last;
  ui.result(last, () => {
    printProblems(problems, ui);
    const rest = problems.length === 0 ? "all drives are encrypted" : "for the rest, solve this and run the command again";
    ui.print(`converted ${formatBytes(doneBytes)}; ${rest}`);
    if (doneBytes > 0) ui.print("the free blocks of these disks may still hold plain data; see docs/operating/encryption.md");
  });
  return problems.length === 0;
}

export function adminEncryptionCommand(ui: Ui, ended: Ended): Command {
  const status = newCommand({
    name: "status",
    description: "show which drives are encrypted, and the ids of their master keys",
    examples: [["cfs admin encryption status --json", "for scripts: isEncrypted is true when all drives are"]],
  }).action(async ({ server }: ServerFlags) => {
    const reply = await insist(() => withAdmin(server, ui, (admin) => admin.encryptionStatus()));
    ui.result(reply, () => printStatus(reply, ui));
  });
  const rotate = newCommand({
    name: "rotate",
    description: "let each server read its keys again, and make the last one the master key of its drives",
    examples: [["cfs admin encryption rotate", "after this on each server: openssl rand -hex 32 >> KEYFILE"]],
  }).action((flags: ServerFlags) => exitByHealth(ended, runRotate(flags, ui)));
  const convert = newCommand({
    name: "convert",
    description: "encrypt the file data from before the key, drive by drive, while programs work",
    examples: [
      ["cfs admin encryption convert", "after each server was restarted with a key; it goes on where it was stopped"],
      ["cfs admin encryption convert --rate 50M", "leaves more of the drives to programs"],
    ],
  })
    .option("--rate <rate>", "bytes per second for each server (default: no limit)", flag(orNoLimit(parseRate)))
    .action((flags: ConvertFlags) => exitByHealth(ended, runConvert(flags, ui)));
  return newCommand({
    name: "encryption",
    description: "see and manage the encryption of the drives",
    examples: [["cfs admin encryption status", "a server encrypts when it starts with --drive-key-file or --drive-key-command"]],
  })
    .addCommand(status)
    .addCommand(convert)
    .addCommand(rotate);
}
