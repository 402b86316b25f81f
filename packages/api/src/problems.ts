/**
 * The reasons of a verdict as people see them: one problem for each cause. The commands and the
 * dashboard both use it.
 *
 * Invariant: each reason is in exactly one problem.
 */
import type { Reason, Verdict } from "./generated/messages.ts";

export interface Problem {
  /** The worst of its reasons. */
  readonly level: Reason["level"];
  /** It has the next step. */
  readonly head: Reason;
  /** Only critical ones keep their advice, because the step of the head may not cure them. */
  readonly consequences: readonly Reason[];
}

const levels = ["critical", "warning", "note"] as const;

function worstFirst<Item extends Pick<Reason, "level">>(items: readonly Item[]): Item[] {
  return items.toSorted((one, other) => levels.indexOf(one.level) - levels.indexOf(other.level));
}

/** The worst come first. An older server names no causes, so each of its reasons stands alone. */
export function problemsOf(reasons: readonly Reason[]): Problem[] {
  const groups = Map.groupBy(worstFirst(reasons), ({ cause }, at) => cause || at);
  return Array.from(groups.values(), (members) => {
    const worst = members[0] as Reason;
    const head = members.find(({ isConsequence }) => !isConsequence) ?? worst;
    const consequences = members
      .filter((one) => one !== head)
      .map((one) => (one.level === "critical" && one.advice !== head.advice ? one : { ...one, advice: "" }));
    return { level: worst.level, head, consequences };
  });
}

/** An older server calls it a warning when it knows of no server that serves. */
export function shownLevel({ level, isServing }: Verdict): Verdict["level"] {
  return isServing ? level : "critical";
}
