/** `cfs admin time show|confirm`: the time by which things expire, and the end of a doubt in it. */
import type { TimeReply } from "@cfs/api";
import { formatDuration, shownMoment } from "@cfs/core";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { confirm } from "../input/confirm.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

const span = (ms: number): string => formatDuration(Math.round(Math.abs(ms) / 1000));

function printTime({ nowMs, jumpMs, holdLeftMs, wrongClocks }: TimeReply, ui: Ui): void {
  ui.print(`the time of the cluster is ${shownMoment(nowMs)}`);
  for (const { node, aheadMs } of wrongClocks)
    ui.print(`the clock of server ${node} is ${span(aheadMs)} ${aheadMs > 0 ? "ahead" : "behind"}; set it by NTP`);
  if (jumpMs === 0) return ui.print("it is not in doubt, and all expires by it");
  ui.print(`without a jump of the clocks or a time without power, it would be ${shownMoment(nowMs - jumpMs)}`);
  ui.print(`for ${span(holdLeftMs)} more, only what is due by both times expires`);
  ui.print("if the time is wrong, set the clocks; if it is right: cfs admin time confirm");
}

async function runShow({ server }: ServerFlags, ui: Ui): Promise<void> {
  const reply = await withAdmin(server, ui, (admin) => admin.timeShow());
  ui.result(reply, () => printTime(reply, ui));
}

async function runConfirm({ server, yes }: ServerFlags & { readonly yes?: true }, ui: Ui): Promise<void> {
  const { nowMs, jumpMs } = await withAdmin(server, ui, (admin) => admin.timeShow());
  // The command is a confirmation itself, so only a person at a terminal is shown the date first.
  if (jumpMs !== 0 && !yes && process.stdin.isTTY) {
    ui.note("All that has expired by this time is deleted or unlocked for good.");
    await confirm(`Is it ${shownMoment(nowMs)} now?`, ui);
  }
  const reply = await withAdmin(server, ui, (admin) => admin.timeConfirm({ nowMs }));
  ui.result(reply, () => printTime(reply, ui));
}

export function adminTimeCommand(ui: Ui): Command {
  const show = newCommand({
    name: "show",
    description: "show the time of the cluster, wrong clocks, and whether deleting by age waits",
    examples: [["cfs admin time show", "when the status reports a jump of the clocks"]],
  }).action(async (flags: ServerFlags) => runShow(flags, ui));
  const confirmTime = newCommand({
    name: "confirm",
    description: "confirm the time after a jump of the clocks, so that deleting by age goes on",
    examples: [["cfs admin time confirm", "after the cluster was off for days"]],
  })
    .option("--yes", "do not ask")
    .action(async (flags: ServerFlags) => runConfirm(flags, ui));
  return newCommand({
    name: "time",
    description: "show or confirm the time by which the trash, locks and caches expire",
    examples: [["cfs admin time show", "also names the servers whose clocks are wrong"]],
  })
    .addCommand(show)
    .addCommand(confirmTime);
}
