/** The verdict of a status, also of one from an older release. */
import type { MayFail, Reason, StatusReply, Verdict } from "./generated/messages.ts";

/** What every release has in the details of a status, and what all but the first one have. */
interface Details {
  readonly health: { readonly level: Verdict["level"]; readonly notes: readonly string[] };
  readonly nodes?: readonly unknown[];
  readonly protection?: Spare;
}

interface Spare {
  readonly drives: number;
  readonly nodes: number;
  readonly domains: number;
  readonly domainLabel: string | null;
  readonly countsHosts?: true;
}

export function mayFailOf({ drives, nodes: servers, domains, domainLabel: label, countsHosts }: Spare, serverCount: number): MayFail {
  const counted = (count: number, word: string): string => `${count === 0 ? "no" : count} ${word}${count > 1 ? "s" : ""}`;
  const larger = [
    ...(serverCount > 1 ? [[servers, countsHosts ? "host" : "server"] as const] : []),
    ...(label === null ? [] : [[domains, label] as const]),
  ];
  const joint = (count: number): string => (count > 0 ? ", or " : ", and ");
  const text = counted(drives, "drive") + larger.map(([count, word]) => joint(count) + counted(count, word)).join("");
  return { drives, servers, domains, domainLabel: label ?? "", text };
}

export function verdictOf({ verdict, warnings, details }: StatusReply): Verdict {
  if (verdict !== null) return verdict;
  const { health, protection, nodes = [] } = details as unknown as Details;
  const unnamed = { code: "unknown", subject: "", advice: "", command: "", manual: "", cause: "", isConsequence: false };
  // Critical warnings come first, and nothing says how many there are.
  const reasons = [
    ...warnings.map((text, at): Reason => ({ ...unnamed, level: at === 0 && health.level === "critical" ? "critical" : "warning", text })),
    ...health.notes.map((text): Reason => ({ ...unnamed, level: "note", text })),
  ];
  return { level: health.level, isServing: true, reasons, mayFail: protection === undefined ? null : mayFailOf(protection, nodes.length) };
}
