/**
 * `cfs admin node shrink`: one server takes all data and votes, and the others are removed. It is a
 * drain of all others, which accepts that no server may fail afterwards.
 */
import { CfsError, counted, UsageError } from "@cfs/core";
import type { NodeDetails } from "@cfs/server";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { runJob } from "../admin/run-job.ts";
import { spareText } from "../admin/server-status.ts";
import { confirm } from "../input/confirm.ts";
import { flag, numberBetween, parseAddress, type ServerAddress } from "../input/parse.ts";
import { followWork } from "../output/follow-work.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { exitByHealth, newCommand } from "./command.ts";

interface ShrinkFlags extends ServerFlags {
  readonly keep: number;
  readonly yes?: true;
}

async function mustConfirm({ server, keep }: ShrinkFlags, going: readonly number[], ui: Ui): Promise<void> {
  const { driveCount } = await withAdmin(server, ui, (admin) => admin.preview({ change: "shrink", servers: going, name: "", path: "" }));
  const deed = `move all data to server ${keep}, and remove the ${counted(going.length, "other server")} for good`;
  const risk = driveCount === 1 ? "its only drive then has the only copy" : `its ${driveCount} drives then have all copies`;
  if (!process.stdin.isTTY) throw new UsageError(`this would ${deed}; ${risk}`, "add --yes");
  ui.note(`All programs wait while server ${keep} is down, and ${risk}.`);
  await confirm(`Really ${deed}?`, ui);
}

/** True when only the one server is left. */
async function runShrink(flags: ShrinkFlags, ui: Ui): Promise<boolean> {
  const { keep } = flags;
  const { nodes } = await withAdmin(flags.server, ui, (admin) => admin.nodeList());
  const kept = nodes.find(({ number }) => number === keep);
  if (kept === undefined) throw new CfsError("NOT_FOUND", `there is no server ${keep} in this cluster; see: cfs admin node list`);
  const going = nodes.filter((node) => node !== kept).map(({ number }) => number);
  const [number, ...others] = going;
  // A server that is removed loses its access, so it cannot pass the calls on.
  const by: ServerAddress = kept.isSelf ? flags.server : { ...parseAddress(kept.address), others: [] };
  if (number !== undefined) {
    if (!flags.yes) await mustConfirm(flags, going, ui);
    await runJob(flags.server, ui, (admin) => admin.nodeDrain({ number, others, undo: false, leavesOne: true }));
  }
  const isDrained = ({ drains }: NodeDetails): boolean => {
    if (drains.length < going.length) throw new CfsError("INVALID", "somebody has ended the drain of a server; see: cfs admin node list");
    return drains.every(({ isSafe }) => isSafe);
  };
  const { isDone, details } = await followWork(by, { label: `moving all to server ${keep}`, isDone: isDrained }, ui);
  if (isDone && number !== undefined) await runJob(by, ui, (admin) => admin.nodeRemove({ number, others, force: false }));
  ui.result({ node: keep, removed: isDone ? going : [], isDone }, () => {
    if (isDone) ui.print(`server ${keep} is alone and has all data; these may fail now: ${spareText(details)}`);
    else ui.print("the other servers are still needed, so do not switch them off; see cfs admin status, and repeat this command");
  });
  return isDone;
}

export function shrinkCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "shrink",
    description: "move everything to one server, and remove all others",
    examples: [["cfs admin node shrink --keep 1", "asks first, shows the progress and waits; programs go on meanwhile"]],
  })
    .requiredOption("--keep <number>", "the server that stays", flag(numberBetween(1, 1_000_000)))
    .option("--yes", "do not ask")
    .action((flags: ShrinkFlags) => exitByHealth(ended, runShrink(flags, ui)));
}
