/** What the history says about a call of an administrator, and about scrubs. Pure. */
import { formatCount } from "@cfs/core";
import type { Action } from "../trust/audited-calls.ts";
import type { Happening } from "./chronicle.ts";

function levelOf(badCount: number, repairedCount: number, uncheckedCount = 0): Happening["level"] {
  return badCount + uncheckedCount === 0 ? "note" : repairedCount < badCount ? "critical" : "warning";
}

export function scrubDamageEvent(badCount: number, repairedCount: number): Happening {
  const text = `the automatic scrub has found damaged fragments, and has repaired ${formatCount(repairedCount)} of ${formatCount(badCount)}`;
  return { kind: "scrub", level: levelOf(badCount, repairedCount), text };
}

export function actionEvent({ who, isPerson = false, call: { audit, event }, request, reply }: Action, self: number): Happening | null {
  if (event === null) return null;
  const by = isPerson ? who : `an administrator (${who})`;
  const told = event(request as never, reply as never, self);
  if (typeof told === "string") return { kind: "action", level: "note", text: `${by} has ${told}` };
  return {
    kind: audit,
    level: levelOf(told.badCount, told.repairedCount, told.uncheckedCount),
    text: `the ${audit} of ${by} has ${told.text}`,
  };
}
