/** What the history says about a call of an administrator, and about scrubs. Pure. */
import type { FsckProgress, ScrubProgress } from "@cfs/api";
import { formatBytes, formatCount } from "@cfs/core";
import type { Action } from "../trust/audited-calls.ts";
import { sentenceByDeed } from "./action-texts.ts";
import type { Happening } from "./chronicle.ts";

/** These have events of their own, because they also happen without an administrator. */
const toldElsewhere: ReadonlySet<string> = new Set(["create snapshot", "delete snapshot", "evict client"]);

function findingsOf(did: string, reply: unknown): Pick<Happening, "level" | "text"> | null {
  if (did === "scrub") {
    const { bytesChecked, fragmentsBad: bad, fragmentsRepaired: repaired } = reply as ScrubProgress;
    const found = bad === 0 ? "no damage" : `${formatCount(bad)} damaged fragments; ${formatCount(repaired)} are repaired`;
    return { level: levelOf(bad, repaired), text: `has checked ${formatBytes(bytesChecked)}, and found ${found}` };
  }
  if (did !== "fsck") return null;
  const { problemsFound: bad, problemsRepaired: repaired } = reply as FsckProgress;
  return {
    level: levelOf(bad, repaired),
    text: bad === 0 ? "has found no problem" : `has found ${formatCount(bad)} problems; ${formatCount(repaired)} are repaired`,
  };
}

function levelOf(badCount: number, repairedCount: number): Happening["level"] {
  return badCount === 0 ? "note" : repairedCount < badCount ? "critical" : "warning";
}

export function scrubDamageEvent(badCount: number, repairedCount: number): Happening {
  const text = `the automatic scrub has found damaged fragments, and has repaired ${formatCount(repairedCount)} of ${formatCount(badCount)}`;
  return { kind: "scrub", level: levelOf(badCount, repairedCount), text };
}

export function actionEvent({ who, did, request, reply }: Action, self: number): Happening | null {
  if (toldElsewhere.has(did)) return null;
  const by = `an administrator (${who})`;
  const findings = reply === undefined ? null : findingsOf(did, reply);
  if (findings !== null) return { kind: did, level: findings.level, text: `the ${did} of ${by} ${findings.text}` };
  if (did === "shut down") return { kind: "action", level: "note", text: `${by} has asked server ${self} to stop` };
  const sentence = sentenceByDeed.get(did)?.(request as never, reply as never) ?? `asked to ${did}`;
  return { kind: "action", level: "note", text: `${by} has ${sentence}` };
}
