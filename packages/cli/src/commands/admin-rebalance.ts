/** `cfs admin rebalance`: spreads the data over all drives, in proportion to their sizes. */
import { formatBytes } from "@cfs/core";
import type { Command } from "commander";
import type { AdminClient, WaitFlags } from "../admin/admin-client.ts";
import { runJob } from "../admin/run-job.ts";
import { followWork } from "../output/follow-work.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { exitByHealth, newCommand } from "./command.ts";

/** False when some data could not be moved. */
export async function runRebalance({ server, wait }: WaitFlags, ui: Ui): Promise<boolean> {
  const { remainingBytes: bytes } = await runJob(server, ui, (admin) => admin.rebalance());
  // A server that has taken over meanwhile knows nothing of the request, so it is repeated.
  const isEven = async ({ healing }: { readonly healing: unknown }, admin: AdminClient): Promise<boolean> =>
    healing === null && (await admin.rebalance()).remainingBytes === 0;
  const isDone = bytes === 0 || (wait && (await followWork(server, { label: "rebalancing", isDone: isEven }, ui)).isDone);
  ui.result({ bytes, isDone }, () => {
    if (isDone) ui.print(`the data is spread evenly; ${formatBytes(bytes)} had to move`);
    else ui.print(`${wait ? "some data could not be moved" : `${formatBytes(bytes)} have to move`}; see: cfs admin status`);
  });
  return isDone || !wait;
}

export function adminRebalanceCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "rebalance",
    description: "spread the data over all drives, in proportion to their sizes",
    examples: [["cfs admin rebalance", "after you have added drives or servers; shows the progress and waits"]],
  })
    .option("--no-wait", "return at once; the server continues")
    .action((flags: WaitFlags) => exitByHealth(ended, runRebalance(flags, ui)));
}
