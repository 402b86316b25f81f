/** `cfs admin notify`: the notices of a cluster. */
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { notifyCommand } from "./notify.ts";

export function adminNotifyCommand(ui: Ui, ended: Ended): Command {
  return notifyCommand<ServerFlags>("admin", ({ server }, call) => withAdmin(server, ui, call), ui, ended);
}
