/** `cfs admin drive locate|auto-drain`: which disk to pull, and what happens before it dies. */
import type { LocatedDrive } from "@cfs/api";
import { diskRows, replaceCommand, slotText } from "@cfs/api/disk-texts";
import { oneOf, shellWord } from "@cfs/core";
import { type Command, Option } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { shortId } from "../admin/server-status.ts";
import { parseDriveOrSerial } from "../input/drive-word.ts";
import { flag, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface LocateFlags extends ServerFlags {
  readonly light?: "on" | "off";
}

const nameOf = ({ driveId, path, node }: LocatedDrive): string => `drive ${shortId(driveId)}${path && ` (${path})`} of server ${node}`;

function printPlace(drive: LocatedDrive, neighbours: readonly LocatedDrive[], ui: Ui): void {
  const { state, host, labels, disks } = drive;
  const row = (name: string, text: string): void => ui.print(`  ${name.padEnd(6)}  ${text}`);
  ui.print(`${nameOf(drive)} is ${state}`);
  row("host", [host || "?", ...labels.filter((label) => !label.startsWith("host="))].join(", "));
  if (disks.length === 0) return ui.print("no disk is known under it; on that host, see: cfs doctor");
  for (const [index, disk] of disks.entries()) {
    if (disks.length > 1) ui.print(`disk ${index + 1} of ${disks.length}`);
    for (const [name, text] of diskRows(disk, Date.now())) row(name, text);
  }
  for (const other of neighbours) ui.print(`${ui.paint("yellow", "on the same disk:")} ${nameOf(other)}, which is ${other.state}`);
  if (state === "away") ui.print("its server does not answer, so these are the last known values");
  if (state === "draining") ui.print("wait until the drive is empty, before you pull the disk; see: cfs admin status");
  if (state === "ok" || state === "suspect") ui.print(`the drive is in use; to move its data first: ${replaceCommand(drive)}`);
}

async function runLocate(word: string, { server, light }: LocateFlags, ui: Ui): Promise<void> {
  if (word.trim() === "") throw new UsageError("name a drive or a serial number", "see: cfs admin drive list --long");
  await withAdmin(server, ui, async (admin) => {
    const [drive, ...neighbours] = (await admin.diskList({ nodes: [], drive: word })).drives;
    // A light that fails must not hide the serial number.
    if (drive !== undefined && !ui.isJson) printPlace(drive, neighbours, ui);
    const switched = light === undefined ? [] : (await admin.diskLight({ drive: word, isOn: light === "on" })).disks;
    ui.result({ drive, neighbours, switched }, () => {
      for (const disk of switched) ui.print(`the light of ${slotText(disk)} is ${light}`);
      const next = light === "on" ? "off" : "on";
      if (light !== "off" && drive?.state !== "away" && drive?.disks.some(({ enclosure }) => enclosure !== ""))
        ui.print(`to switch its light ${next}: cfs admin drive locate ${shellWord(word)} --light ${next}`);
    });
  });
}

export function locateCommand(ui: Ui): Command {
  return newCommand({
    name: "locate",
    description: "say which disk to pull: its host, serial number and slot",
    examples: [
      ["cfs admin drive locate 3f2a91bc", "also if the disk is dead, or its server is down"],
      ["cfs admin drive locate ZL2K8Q4M --light on", "by its serial number; the light of its slot goes on"],
    ],
  })
    .argument("<drive>", "the first digits of its id, its directory or device, or the serial number of its disk", parseDriveOrSerial)
    .addOption(new Option("--light <state>", "switch the light of its slot in an enclosure").choices(["on", "off"]))
    .action((word: string, flags: LocateFlags) => runLocate(word, flags, ui));
}

export function autoDrainCommand(ui: Ui): Command {
  return newCommand({
    name: "auto-drain",
    description: "show or set whether a drive is emptied and removed when its disk announces its failure",
    examples: [
      ["cfs admin drive auto-drain on", "one drive at a time, and only with enough space and redundancy"],
      ["cfs admin drive auto-drain", "the setting, and why a drive waits"],
    ],
  })
    .argument("[state]", "on or off", flag(oneOf(["on", "off"], "a choice")))
    .action(async (state: string | undefined, { server }: ServerFlags) => {
      const { drives, isAutoDrainOn: isOn } = await withAdmin(server, ui, async (admin) => {
        if (state !== undefined) await admin.diskAutoDrain({ isOn: state === "on" });
        return admin.diskList({ nodes: [], drive: "" });
      });
      const waiting = drives.filter(({ whyNotDrained }) => whyNotDrained !== "");
      ui.result({ isOn, waiting }, () => {
        ui.print(
          `the automatic drain is ${isOn ? "on: the drive of a failing disk is emptied and removed" : "off: a failing disk gets only a warning"}`,
        );
        for (const drive of waiting) ui.print(`${nameOf(drive)} waits, because ${drive.whyNotDrained}`);
      });
    });
}
