/**
 * The lines of the audit log. Each has the hash of all before it, so a line that was changed,
 * removed or added later is found. The copy in the cluster shows a cut at the end.
 *
 *     {"seq":7,"time":"…","node":"…","who":"client 3f2a…","did":"revoke","object":"client
 *     91bc…","result":"ok","hash":"…"}
 */
import { createHash } from "node:crypto";

export interface AuditFact {
  /** The certificate that asked: ROLE ID; or an address without one. */
  readonly who: string;
  readonly did: string;
  readonly object: string;
  /** "ok", or the code of the error and its text. */
  readonly result: string;
}

export interface AuditPlace {
  readonly seq: number;
  readonly hash: string;
}

/** Before the first line. */
export const auditStart: AuditPlace = { seq: 0, hash: "" };

export interface AuditMoment {
  readonly time: string;
  readonly node: string;
}

function hashOf(before: string, body: string): string {
  return createHash("sha256").update(before).update("\n").update(body).digest("hex");
}

/** The line that follows `before`, with its end, and where the log is then. */
export function auditLine(
  before: AuditPlace,
  { time, node }: AuditMoment,
  fact: AuditFact,
): { readonly line: string; readonly place: AuditPlace } {
  const { who, did, object, result } = fact;
  const seq = before.seq + 1;
  const body = JSON.stringify({ seq, time, node, who, did, object, result });
  const hash = hashOf(before.hash, body);
  return { line: `${body.slice(0, -1)},"hash":"${hash}"}\n`, place: { seq, hash } };
}

export interface AuditVerdict {
  readonly place: AuditPlace;
  /** The first line that does not continue the chain, counted from 1; null when all do. */
  readonly brokenLine: number | null;
}

const ending = /,"hash":"(?<hash>[0-9a-f]{64})"\}$/;

/**
 * `text`: whole lines from the beginning of the log. What follows a broken line is not looked at.
 */
export function verifyAudit(text: string): AuditVerdict {
  let place = auditStart;
  const lines = text.split("\n");
  const last = lines.pop();
  if (last !== "") lines.push(last ?? "");
  for (const [index, line] of lines.entries()) {
    const hash = ending.exec(line)?.groups?.["hash"];
    const body = `${line.replace(ending, "")}}`;
    if (hash === undefined || hash !== hashOf(place.hash, body) || !body.startsWith(`{"seq":${place.seq + 1},`))
      return { place, brokenLine: index + 1 };
    place = { seq: place.seq + 1, hash };
  }
  return { place, brokenLine: last === "" ? null : lines.length };
}

/**
 * The first line of `text` that differs from the copy in the cluster, or that only the copy has.
 * Null when there is none. `copy`: some whole lines of the same log.
 */
export function firstDifference(text: string, copy: string): number | null {
  const lines = text.split("\n");
  for (const line of copy.split("\n").slice(0, -1)) {
    const seq = Number.parseInt(line.slice('{"seq":'.length), 10);
    if (lines[seq - 1] !== line) return Math.min(seq, lines.length);
  }
  return null;
}
