/** Shows long work of the S3 tier: one bar for each phase, and its findings. */
import type { TierProgress } from "@cfs/api";
import { shownText } from "@cfs/core";
import type { AdminClient } from "../admin/admin-client.ts";
import { runJob } from "../admin/run-job.ts";
import { exitCodes } from "../exit.ts";
import type { ServerAddress } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import type { Ended } from "../program.ts";

export interface TierWork {
  readonly steps: (admin: AdminClient) => AsyncIterable<TierProgress>;
  /** The last line for people. */
  readonly summary: (last: TierProgress) => string;
}

/** Findings make the exit code 3. */
export async function runTierWork(server: ServerAddress, { steps, summary }: TierWork, ui: Ui, ended: Ended): Promise<void> {
  let last: TierProgress = { phase: "", doneBytes: 0, totalBytes: 0, fileCount: 0, findings: [] };
  await runJob(server, ui, async (admin) => {
    using bars = new PhaseBars(ui);
    for await (const step of steps(admin)) {
      last = { ...step, findings: [...last.findings, ...step.findings] };
      bars.update(step);
    }
  });
  const { doneBytes, fileCount, findings } = last;
  for (const finding of findings) ui.print(`${ui.paint("yellow", "!")} ${shownText(finding)}`);
  ui.result({ doneBytes, fileCount, findings }, () => ui.print(summary(last)));
  if (findings.length > 0) ended.exitCode = exitCodes.unhealthy;
}
