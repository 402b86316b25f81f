/**
 * `cfs csi`: the processes of the driver for Kubernetes. Each one imports its modules inside its
 * action, so that other commands do not load them.
 */
import { Command } from "commander";
import type { Ui } from "../output/output.ts";
import type { CommandFactory, Ended } from "../program.ts";
import { csiControllerCommand } from "./csi-controller.ts";
import { csiKeeperCommand } from "./csi-keeper.ts";
import { csiNodeCommand } from "./csi-node.ts";

const processes: readonly CommandFactory[] = [csiControllerCommand, csiNodeCommand, csiKeeperCommand];

export function csiCommand(ui: Ui, ended: Ended): Command {
  const command = new Command("csi").description("give volumes to the pods of Kubernetes").helpOption("-h, --help", "show this help");
  for (const make of processes) command.addCommand(make(ui, ended));
  return command;
}
