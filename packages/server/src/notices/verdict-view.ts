/** What the verdict means for notices, and which server sends them. Pure. */
import type { Problem, Reason } from "@cfs/api";
import { problemsOf } from "@cfs/api/problems";
import { failingCode, keyOf } from "@cfs/notices";
import type { Finding, Trouble, View } from "@cfs/notices";
import { kindOf, lineOf, outageCodes } from "../admin/reasons.ts";
import type { ReasonCode } from "../admin/reasons.ts";
import { clusterStanding, idleStanding } from "./standing.ts";
import type { ClusterSight } from "./standing.ts";

const codes = (...all: readonly ReasonCode[]): readonly string[] => all;

/** A server sends this itself, as its process ends. The subject is its number. */
export const notRunningCode = "server-not-running";

const losses = codes("drive-lost", "drive-failing", "drive-suspect", "drives-silent", "server-down", "server-silent", "domain-down");
/** A loss leaves these behind for a while. */
const aftermath = codes("data-degraded", "data-at-risk", "repair-waits", "server-behind", "no-spare-server", "state-copies", "not-checked");
const passing = [...aftermath, ...codes("server-overloaded", "latency-missed", "site-lag", "notices-not-restored", failingCode)];
/** Whichever server reports that nobody serves, and for whichever reason, it is one trouble. */
const outage = { code: "no-majority", subject: "", level: "critical" } as const;

function findingsOf({ level, head, consequences }: Problem): Finding[] {
  // The warnings below a maintenance are planned.
  if (level === "note" || (level === "warning" && head.level === "note")) return [];
  const { code, subject, text, advice, command, manual } = head;
  const lines = consequences.map(lineOf);
  const isDrive = command.startsWith("cfs admin drive replace ");
  const page = isDrive ? `servers?drive=${encodeURIComponent(subject)}` : code === failingCode ? "notices" : "";
  const relations = { covers: consequences.map(keyOf), isPassing: passing.includes(code), follows: aftermath.includes(code) ? losses : [] };
  return [
    { code, subject, level, text, consequences: lines, advice, command, manual, page, isUrgent: code === "worker-stuck", ...relations },
  ];
}

/** For the coordinator. */
export function clusterView(sight: ClusterSight): View {
  const { reasons: given, scene, isCurrent } = sight;
  // An automatic drain can end before its warning is sent, and somebody must still pull the disk.
  const reasons = given.map((one): Reason => (one.code === "drive-retired" ? { ...one, level: "warning" } : one));
  const endOf = (trouble: Trouble): string | null => {
    const { code, subject } = trouble;
    if (code === outage.code) return "the servers have a majority and serve again";
    if (code === notRunningCode) return isCurrent ? (kindOf("server-down")?.story?.end(subject, scene) ?? null) : null;
    const story = kindOf(code)?.story;
    const isHidden = reasons.some(
      (one) => (one.level !== "note" && keyOf(one) === trouble.key) || story?.isReplacedBy?.(one, subject) === true,
    );
    return isHidden || !isCurrent ? null : story === undefined ? "" : story.end(subject, scene);
  };
  const isWell = reasons.every(({ level, code }) => level === "note" || code === failingCode);
  return { standing: clusterStanding(sight), findings: problemsOf(reasons).flatMap(findingsOf), endOf, isWell, isServing: true };
}

/** For a server without a coordinator. It sees too little to tell that anything has ended. */
export function ownView(self: number, host: string, reasons: readonly Reason[]): View {
  const findings = problemsOf(reasons)
    .flatMap(findingsOf)
    .map((one) => {
      if (!codes(...outageCodes).includes(one.code)) return one;
      // Beyond a broken network, the others may well serve.
      return { ...one, ...outage, text: `server ${self} cannot serve: ${one.text.replace(/^no server serves: /, "")}` };
    });
  return { standing: idleStanding(host), findings, endOf: () => null, isWell: false, isServing: false };
}

export interface Neighbourhood {
  /** 0 if there is none. */
  readonly leader: number;
  readonly voters: readonly number[];
  readonly nodes: readonly number[];
  readonly isUp: (node: number) => boolean;
}

/** A dead switch makes a part of each server. Beside those with voters, so many parts may send. */
const partsMax = 5;

/** Servers that reach each other choose the same one. Null: none of them sends. */
export function senderOf({ leader, voters, nodes, isUp }: Neighbourhood): number | null {
  if (leader !== 0 && isUp(leader)) return leader;
  if (voters.some(isUp)) return Math.min(...voters.filter(isUp));
  const reached = nodes.filter(isUp);
  return reached.length > 0 && reached.length * partsMax >= nodes.length ? Math.min(...reached) : null;
}
