/** Which principals of Kerberos get a certificate, and who has one. Both lie in the trust book. */

export interface PrincipalRule {
  /** NAME@REALM. In each part of the name between slashes, one `*` may stand for any text. */
  readonly pattern: string;
  readonly grants: readonly string[];
  readonly isDenied: boolean;
}

/** Of an enrolment that a ticket or an identity token has made. Only another one renews it. */
export interface TicketRecord {
  /** The name of the issuer of an identity token. Then `principal` is its subject. */
  readonly issuer?: string;
  readonly principal: string;
  /** Its newest certificate ends then, and its connections too. */
  readonly untilSec: number;
}

export const principalRulesMax: number = 1_000;
/** Tickets leave room for servers and tokens, and one principal leaves room for others. */
export const ticketsMax: number = 8_000;
export const ticketsPerPrincipal: number = 1_024;

export type PrincipalChange =
  | { readonly kind: "setPrincipal"; readonly rule: PrincipalRule }
  | { readonly kind: "dropPrincipal"; readonly pattern: string };

/** The rule with the most plain characters counts. Of equal ones, a denial counts. */
export function ruleFor(rules: ReadonlyMap<string, PrincipalRule>, principal: string): PrincipalRule | null {
  // A backslash quotes a slash or an at sign, which would then look like the border of a part.
  if (principal.includes("\\")) return null;
  const exact = rules.get(principal);
  if (exact !== undefined) return exact;
  const parts = principal.split(/[/@]/);
  const weight = ({ pattern, isDenied }: PrincipalRule): number => 2 * pattern.replaceAll("*", "").length + Number(isDenied);
  const fitting = [...rules.values()].filter(({ pattern }) => pattern.includes("*") && fits(pattern.split(/[/@]/), parts));
  return fitting.sort((a, b) => weight(b) - weight(a) || (a.pattern < b.pattern ? -1 : 1))[0] ?? null;
}

function fits(patterns: readonly string[], parts: readonly string[]): boolean {
  const isFitting = (part: string, index: number): boolean => {
    const [head = "", tail] = (patterns[index] ?? "").split("*");
    return tail === undefined ? part === head : part.startsWith(head) && part.slice(head.length).endsWith(tail);
  };
  return patterns.length === parts.length && parts.every(isFitting);
}
