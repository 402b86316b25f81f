/** Shows long work of the S3 tier: one bar for each phase, and its findings. */
import type { TierProgress } from "@cfs/api";
import { shownText } from "@cfs/core";
import { withAdmin } from "../admin/admin-client.ts";
import type { AdminClient } from "../admin/admin-client.ts";
import { exitCodes } from "../exit.ts";
import type { ServerAddress } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Ended } from "../program.ts";

export class PhaseBars {
  readonly #ui: Ui;
  #bar: Progress | null = null;
  #phase = "";

  constructor(ui: Ui) {
    this.#ui = ui;
  }

  update({ phase, doneBytes, totalBytes }: TierProgress): void {
    if (phase !== this.#phase) {
      this.#bar?.end();
      [this.#phase, this.#bar] = [phase, new Progress(this.#ui, { label: phase, unit: "bytes", total: totalBytes })];
    }
    this.#bar?.update(doneBytes, totalBytes || null);
  }

  /** Makes room for a line. The next update draws the bar again. */
  clear(): void {
    this.#bar?.end();
  }

  [Symbol.dispose](): void {
    this.clear();
  }
}

export interface TierWork {
  readonly steps: (admin: AdminClient) => AsyncIterable<TierProgress>;
  /** The last line for people. */
  readonly summary: (last: TierProgress) => string;
}

/** Findings make the exit code 3. */
export async function runTierWork(server: ServerAddress, { steps, summary }: TierWork, ui: Ui, ended: Ended): Promise<void> {
  let last: TierProgress = { phase: "", doneBytes: 0, totalBytes: 0, fileCount: 0, findings: [] };
  await withAdmin(server, ui, async (admin) => {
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
