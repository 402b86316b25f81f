/** The warnings of a status: each cause, what follows from it, and one next step. */
import type { Problem, Reason } from "@cfs/api";
import { formatCount, shownText } from "@cfs/core";
import type { Ui } from "../output/output.ts";

export function sentenceOf({ text, advice }: Reason): string {
  return advice === "" ? text : `${text}; ${advice}`;
}

function printConsequences({ consequences }: Problem, ui: Ui, perKindMax: number): void {
  for (const kind of Map.groupBy(consequences, ({ code }) => code).values()) {
    for (const one of kind.slice(0, perKindMax)) ui.print(`    - ${shownText(sentenceOf(one))}`);
    if (kind.length > perKindMax) ui.print(`      and ${formatCount(kind.length - perKindMax)} more of this kind`);
  }
}

/** It leaves out the problems that are only notes. */
export function printProblems(problems: readonly Problem[], ui: Ui, perKindMax: number = Infinity): void {
  const warnings = problems.filter(({ level }) => level !== "note");
  for (const [code, kind] of Map.groupBy(warnings, ({ head }) => head.code)) {
    // An older server does not name the kinds.
    const shown = kind.filter(({ consequences }, at) => at < perKindMax || consequences.length > 0 || code === "unknown");
    for (const one of shown) {
      ui.print(`  ${ui.paint(one.level === "critical" ? "red" : "yellow", "!")} ${shownText(sentenceOf(one.head))}`);
      printConsequences(one, ui, perKindMax);
    }
    if (kind.length > shown.length) ui.print(`    and ${formatCount(kind.length - shown.length)} more of this kind`);
    for (const command of new Set(shown.map(({ head }) => head.command))) {
      if (command !== "") ui.print(`    next: ${ui.paint("bold", command)}`);
    }
    const manual = kind[0]?.head.manual ?? "";
    if (manual !== "") ui.print(ui.paint("dim", `    manual: ${manual}`));
  }
}

/** Those that stand beneath no warning. */
export function notesOf(problems: readonly Problem[]): Reason[] {
  return problems.filter(({ level }) => level === "note").flatMap(({ head, consequences }) => [head, ...consequences]);
}
