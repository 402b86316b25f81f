/** What the history says about a call of an administrator. Pure. */
import type { FsckProgress, ScrubProgress } from "@cfs/api";
import { formatBytes } from "@cfs/core";
import type { Action } from "../trust/audited-calls.ts";
import type { Happening } from "./chronicle.ts";

/** These have events of their own, because they also happen without an administrator. */
const toldElsewhere: ReadonlySet<string> = new Set(["create snapshot", "delete snapshot", "evict client"]);

/** "number 2, force". What has its default is left out, and so is each key. */
function wordsOf(request: unknown, outer = ""): string[] {
  return Object.entries(request ?? {}).flatMap(([field, value]: [string, unknown]) => {
    // A wrapped number has the name of its wrapper, and its 0 was given on purpose.
    if (field === "value" && outer !== "" && typeof value === "number") return [`${outer} ${value}`];
    if (field === "key" || value === undefined || value === null || value === "" || value === 0 || value === false) return [];
    const name = field.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
    if (typeof value === "object") return wordsOf(value, name);
    // An address can have a password in it.
    if (typeof value === "string") return [`${name} ${value.replace(/(?<=:\/\/)[^/]*@/, "")}`];
    return [typeof value === "number" ? `${name} ${value}` : name];
  });
}

function findingsOf(did: string, reply: unknown): Pick<Happening, "level" | "text"> | null {
  if (did === "scrub") {
    const { bytesChecked, fragmentsBad: bad, fragmentsRepaired: repaired } = reply as ScrubProgress;
    const found = bad === 0 ? "no damage" : `${bad} damaged fragments; ${repaired} are repaired`;
    return { level: levelOf(bad, repaired), text: `has checked ${formatBytes(bytesChecked)}, and found ${found}` };
  }
  if (did !== "fsck") return null;
  const { problemsFound: bad, problemsRepaired: repaired } = reply as FsckProgress;
  return {
    level: levelOf(bad, repaired),
    text: bad === 0 ? "has found no problem" : `has found ${bad} problems; ${repaired} are repaired`,
  };
}

function levelOf(badCount: number, repairedCount: number): Happening["level"] {
  return badCount === 0 ? "note" : repairedCount < badCount ? "critical" : "warning";
}

export function actionEvent({ who, did, request, reply }: Action, self: number): Happening | null {
  if (toldElsewhere.has(did)) return null;
  const by = `an administrator (${who})`;
  const findings = reply === undefined ? null : findingsOf(did, reply);
  if (findings !== null) return { kind: did, level: findings.level, text: `the ${did} of ${by} ${findings.text}` };
  if (did === "shut down") return { kind: "action", level: "note", text: `${by} has asked server ${self} to stop` };
  const words = wordsOf(request).join(", ");
  return { kind: "action", level: "note", text: `${by} has asked to ${did}${words === "" ? "" : `: ${words}`}` };
}
