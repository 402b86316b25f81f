/** Shows long work of the S3 tier and of origins: one bar for each phase, and its findings. */
import type { TierProgress } from "@cfs/api";
import { shownText } from "@cfs/core";
import type { AdminClient } from "../admin/admin-client.ts";
import { runJob } from "../admin/run-job.ts";
import { exitCodes } from "../exit.ts";
import type { ServerAddress } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import type { PhaseStep } from "../output/progress.ts";
import type { Ended } from "../program.ts";

interface Steps {
  readonly steps: (admin: AdminClient) => AsyncIterable<TierProgress>;
  /** Default: the bar shows the bytes of the step. */
  readonly barOf?: (step: TierProgress) => PhaseStep;
}

export interface TierWork extends Steps {
  /** The last line for people. */
  readonly summary: (last: TierProgress) => string;
}

/** Resolves with the last step, which has the findings of all. */
export async function followSteps(server: ServerAddress, { steps, barOf }: Steps, ui: Ui): Promise<TierProgress> {
  let last: TierProgress = { phase: "", doneBytes: 0, totalBytes: 0, fileCount: 0, findings: [] };
  await runJob(server, ui, async (admin) => {
    using bars = new PhaseBars(ui);
    for await (const step of steps(admin)) {
      last = { ...step, findings: [...last.findings, ...step.findings] };
      bars.update(barOf?.(step) ?? step);
    }
  });
  return last;
}

/** Findings make the exit code 3. */
export async function runTierWork(server: ServerAddress, work: TierWork, ui: Ui, ended: Ended): Promise<void> {
  const last = await followSteps(server, work, ui);
  const { doneBytes, fileCount, findings } = last;
  for (const finding of findings) ui.print(`${ui.paint("yellow", "!")} ${shownText(finding)}`);
  ui.result({ doneBytes, fileCount, findings }, () => ui.print(work.summary(last)));
  if (findings.length > 0) ended.exitCode = exitCodes.unhealthy;
}
