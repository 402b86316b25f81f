/** Shows the progress and the result of a clone or a restore. */
import type { ApplyProgress, ApplyResult } from "@cfs/client";
import { formatCount } from "@cfs/core";
import { exitCodes } from "../exit.ts";
import type { Ended } from "../program.ts";
import type { Ui } from "./output.ts";
import { Progress } from "./progress.ts";

/** One bar for each phase. */
export class CopyBars {
  readonly #ui: Ui;
  #bar: Progress | null = null;
  #phase = "";

  constructor(ui: Ui) {
    this.#ui = ui;
  }

  update({ phase, doneCount, totalCount }: ApplyProgress): void {
    if (phase !== this.#phase) {
      this.#bar?.end();
      [this.#phase, this.#bar] = [phase, new Progress(this.#ui, { label: phase, unit: "items", total: totalCount })];
    }
    this.#bar?.update(doneCount);
  }

  [Symbol.dispose](): void {
    this.#bar?.end();
  }
}

export function entriesText(count: number): string {
  return `${formatCount(count)} ${count === 1 ? "entry" : "entries"}`;
}

/** Entries that were left out make the exit code 1, as with cp(1). */
export function reportProblems({ problems, problemCount }: Pick<ApplyResult, "problems" | "problemCount">, ui: Ui, ended: Ended): void {
  if (problemCount === 0) return;
  ended.exitCode = exitCodes.failed;
  if (ui.isJson) return;
  for (const { path, code, message } of problems) ui.note(`cfs: ${code}: ${path}: ${message}`);
  ui.note(`cfs: the result is not complete: ${entriesText(problemCount)} had a problem`);
}
