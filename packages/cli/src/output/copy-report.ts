/** Shows the result of a clone or a restore. */
import type { RestoreResult } from "@cfs/api";
import { formatCount } from "@cfs/core";
import { exitCodes } from "../exit.ts";
import type { Ended } from "../program.ts";
import type { Ui } from "./output.ts";

export function entriesText(count: number): string {
  return `${formatCount(count)} ${count === 1 ? "entry" : "entries"}`;
}

/** Entries that were left out make the exit code 1, as with cp(1). */
export function reportProblems({ problems, problemCount }: Pick<RestoreResult, "problems" | "problemCount">, ui: Ui, ended: Ended): void {
  if (problemCount === 0) return;
  ended.exitCode = exitCodes.failed;
  if (ui.isJson) return;
  for (const { path, code, message } of problems) ui.note(`cfs: ${code}: ${path}: ${message}`);
  ui.note(`cfs: the result is not complete: ${entriesText(problemCount)} had a problem`);
}
