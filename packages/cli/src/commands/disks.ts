/** `cfs disks`: the jobs on disks that need root. systemd runs them beside the servers. */
import { CfsError, counted, systemClock } from "@cfs/core";
import { collectHealth, disksRoot, noteCollectorOff, serveLightRequests } from "@cfs/disks";
import type { Command } from "commander";
import { printDisks } from "../admin/disk-tables.ts";
import { fromNodeError } from "../node-error.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

async function asRoot<Result>(name: string, work: (root: string) => Promise<Result>): Promise<Result> {
  if (process.geteuid?.() !== 0)
    throw new CfsError("NOT_PERMITTED", "only root may send commands to disks", { details: { next: `run: sudo cfs disks ${name}` } });
  return work(disksRoot()).catch((reason: unknown) => {
    throw fromNodeError(reason, (reason as NodeJS.ErrnoException).path ?? "/run/cfs-disks");
  });
}

export function disksCommand(ui: Ui): Command {
  const collect = newCommand({
    name: "collect",
    description: "read the health of this machine's disks with smartctl, for its servers and pools; it wakes no disk",
    examples: [["cfs disks collect", "now; cfs-disks.timer does it every ten minutes"]],
  })
    .option("--quiet", "print no table")
    .action(async ({ quiet }: { readonly quiet?: true }) => {
      const disks = await asRoot("collect", (root) => collectHealth({ root, clock: systemClock() }));
      ui.result({ disks }, () => (quiet ? undefined : printDisks(disks, ui)));
    });
  const lights = newCommand({
    name: "lights",
    description: "switch the lights of slots that the servers of this machine have asked for",
    examples: [["cfs disks lights", "cfs-disk-lights.path does it for each request"]],
  }).action(async () => {
    const switchedCount = await asRoot("lights", serveLightRequests);
    ui.result({ switchedCount }, () => ui.print(`switched ${counted(switchedCount, "light")}`));
  });
  const ignore = newCommand({
    name: "ignore",
    description: "tell this machine's servers and pools that nobody reads the health of its disks any more",
    examples: [["systemctl mask --now cfs-disks.timer && cfs disks ignore", "ends the warning disks-unwatched"]],
  }).action(async () => {
    await asRoot("ignore", (root) => noteCollectorOff({ root, clock: systemClock() }));
    ui.result({ isOff: true }, () => ui.print("cfs expects no check of this machine's disks, until the next cfs disks collect"));
  });
  return newCommand({
    name: "disks",
    description: "read the health of this machine's disks, as root",
    examples: [["cfs disks collect", "the servers show the result in: cfs admin drive list --long"]],
  })
    .addCommand(collect)
    .addCommand(lights)
    .addCommand(ignore);
}
