/**
 * `cfs fsck`: the server proves that names, extents, reference counts and fragments agree. Reads
 * only, unless `--repair`.
 */
import type { FsckProgress } from "@cfs/api";
import { counted, formatCount, shownText } from "@cfs/core";
import type { Command } from "commander";
import { type ServerFlags, serverOption } from "../admin/admin-client.ts";
import { runJob } from "../admin/run-job.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { exitByHealth, newCommand } from "./command.ts";

interface FsckFlags extends ServerFlags {
  readonly repair?: true;
}

/** True when everything agrees, or was made to. */
export async function runFsck({ server, repair }: FsckFlags, ui: Ui): Promise<boolean> {
  const findings = new Set<string>();
  let last: FsckProgress | null = null;
  return runJob(server, ui, async (admin) => {
    using bars = new PhaseBars(ui);
    for await (const step of admin.fsck({ repair: repair ?? false, ...(last?.cursor && { cursor: last.cursor }) })) {
      last = step;
      bars.update({ phase: step.phase, doneCount: step.itemsChecked, totalCount: step.itemsTotal || null });
      if (step.findings.length > 0) bars.clear();
      // After a fail-over, the check finds the same problems again.
      for (const finding of step.findings.filter((one) => !findings.has(one))) {
        ui.print(`${ui.paint("yellow", "!")} ${shownText(finding)}`);
        findings.add(finding);
      }
    }
    bars.clear();
    const { problemsFound, problemsRepaired } = last ?? { problemsFound: 0, problemsRepaired: 0 };
    ui.result({ problemsFound, problemsRepaired, findings: [...findings], isClean: problemsFound === problemsRepaired }, () => {
      if (problemsFound === 0) ui.print("clean: all names, records and counters agree; only cfs admin scrub reads the file data");
      else ui.print(`${counted(problemsFound, "problem")}, ${formatCount(problemsRepaired)} repaired`);
    });
    return problemsFound === problemsRepaired;
  });
}

export function fsckCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "fsck",
    description: "check that names, records and counters agree; cfs admin scrub checks the file data",
    examples: [
      ["cfs fsck", "changes nothing; the exit code is 3 if there are problems"],
      ["cfs fsck --repair", "repair what can be repaired safely"],
    ],
  })
    .addOption(serverOption())
    .option("--repair", "repair what can be repaired safely")
    .action((flags: FsckFlags) => exitByHealth(ended, runFsck(flags, ui)));
}
