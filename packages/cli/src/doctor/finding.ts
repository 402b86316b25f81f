/** What one check of `cfs doctor` has found, and how people see it. */
import { CfsError } from "@cfs/core";
import { describeFailure } from "../exit.ts";
import { fromNodeError } from "../node-error.ts";
import type { Style, Ui } from "../output/output.ts";

/** With a warning cfs works, but is slower or less safe. With a problem something does not work. */
export type Level = "ok" | "warning" | "problem";

export interface Finding {
  /** For programs, such as "kernel.fuse". */
  readonly check: string;
  readonly level: Level;
  readonly found: string;
  /** What it costs, and what to do. Both are empty when all is well. */
  readonly cost: string;
  readonly next: string;
}

export function fine(check: string, found: string): Finding {
  return { check, level: "ok", found, cost: "", next: "" };
}

export function warning(check: string, found: string, cost: string, next: string): Finding {
  return { check, level: "warning", found, cost, next };
}

export function problem(check: string, found: string, cost: string, next: string): Finding {
  return { check, level: "problem", found, cost, next };
}

/** The problem that an error stands for. Anything but an expected failure is thrown again. */
export function refusal(check: string, reason: unknown, cost: string, otherNext: string): Finding {
  const error = fromNodeError(reason, check);
  if (!(error instanceof CfsError)) throw error;
  const { next } = error.details;
  return problem(check, describeFailure(error)?.message ?? error.text, cost, typeof next === "string" ? next : otherNext);
}

const styleByLevel: Readonly<Record<Level, Style>> = { ok: "green", warning: "yellow", problem: "red" };

export function printFindings(findings: readonly Finding[], ui: Ui): void {
  for (const { level, found, cost, next } of findings) {
    ui.print(`${ui.paint(styleByLevel[level], level.padEnd(7))}  ${found}`);
    if (level !== "ok") ui.printLines([`           cost: ${cost}`, `           next: ${next}`]);
  }
}

/** Throws the first problem, and notes the warnings. For commands that check before they act. */
export function mustBeFit(findings: readonly Finding[], ui: Ui): void {
  const worst = findings.find(({ level }) => level === "problem");
  if (worst !== undefined) throw new CfsError("INVALID", worst.found, { details: { next: worst.next } });
  for (const { level, found, cost, next } of findings) {
    if (level === "warning") ui.note(`${ui.paintError("yellow", "warning:")} ${found}: ${cost}; ${next}`);
  }
}
