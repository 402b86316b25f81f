/** Where safety and space conflict: both figures, for the status, `plan` and `cfs admin safety`. */
import type { MayFail, Reason, SafetyOption } from "@cfs/api";
import { formatBytes } from "@cfs/core";
import { rivalOf } from "@cfs/drives";
import type { SafetyChoice } from "@cfs/drives";
import type { Tolerance } from "@cfs/storage";
import { reason } from "./reasons.ts";

type Shown = (tolerance: Tolerance) => MayFail;

function optionOf({ limit, survives, restingParity, bytes, isCurrent }: SafetyChoice, shown: Shown): SafetyOption {
  const text = `${shown(survives).text}${restingParity > survives.drives ? ` (${restingParity} losses at rest)` : ""}`;
  return { name: limit ?? "auto", survives: text, usableBytes: bytes, isCurrent };
}

export function safetyOptions(choices: readonly SafetyChoice[], shown: Shown): SafetyOption[] {
  return choices.map((one) => optionOf(one, shown));
}

/** Null without a conflict. */
export function safetyReason(choices: readonly SafetyChoice[], shown: Shown): Reason | null {
  const [current, rival] = [choices.find(({ isCurrent }) => isCurrent), rivalOf(choices)];
  if (current === undefined) return null;
  const now = `the drives hold ${formatBytes(current.bytes)} that survive ${optionOf(current, shown).survives}`;
  if (rival !== null) {
    const { name, survives } = optionOf(rival, shown);
    const text = `${now}; they could hold ${formatBytes(rival.bytes)} that survive ${survives}`;
    return reason("safety-or-space", text, { advice: `to choose that: cfs admin safety ${name}` });
  }
  if (current.idleBytes <= current.bytes) return null;
  const text = `${now}; ${formatBytes(current.idleBytes)} stay empty, because the others have no space for their parity`;
  return reason("space-unmatched", text, { advice: "add large drives where there is least: cfs admin drive add DIR" });
}
