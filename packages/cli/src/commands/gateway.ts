/**
 * `cfs gateway`: servers of other protocols. Each one imports its modules inside its action, so
 * that other commands do not load them.
 */
import { Command } from "commander";
import type { Ui } from "../output/output.ts";
import type { CommandFactory, Ended } from "../program.ts";
import { nbdGatewayCommand } from "./gateway-nbd.ts";
import { nfsCommand } from "./gateway-nfs.ts";
import { s3GatewayCommand } from "./gateway-s3.ts";
import { smbGatewayCommand } from "./gateway-smb.ts";

const gateways: readonly CommandFactory[] = [nfsCommand, nbdGatewayCommand, s3GatewayCommand, smbGatewayCommand];

export function gatewayCommand(ui: Ui, ended: Ended): Command {
  const command = new Command("gateway").description("serve machines that do not have cfs").helpOption("-h, --help", "show this help");
  for (const make of gateways) command.addCommand(make(ui, ended));
  return command;
}
