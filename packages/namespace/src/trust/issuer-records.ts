/** Whose identity tokens (OIDC) buy a certificate. The issuers lie in the trust book. */
import type { PrincipalRule } from "./principal-records.ts";

export interface IssuerSettings {
  readonly name: string;
  /** What its tokens have as `iss`. Several clusters of Kubernetes may have the same one. */
  readonly url: string;
  readonly audience: string;
  /** A JWKS. Empty: nodes fetch it from `keysUrl`, or without that by the discovery document. */
  readonly keys: string;
  readonly keysUrl: string;
  /** PEM: the authorities for these fetches. Empty: those of the machine. */
  readonly ca: string;
}

export interface Issuer extends IssuerSettings {
  /** By pattern: a subject, or the beginning of subjects and `*`. */
  readonly rules: Map<string, PrincipalRule>;
}

export const issuersMax: number = 16;
/** Of all issuers together. */
export const subjectRulesMax: number = 1_000;
/** All nodes of a cluster of Kubernetes share one subject. */
export const ticketsPerSubject: number = 6_000;

export type IssuerChange =
  | { readonly kind: "setIssuer"; readonly settings: IssuerSettings }
  | { readonly kind: "dropIssuer"; readonly issuer: string }
  | { readonly kind: "setSubject"; readonly issuer: string; readonly rule: PrincipalRule }
  | { readonly kind: "dropSubject"; readonly issuer: string; readonly pattern: string };

/** The exact subject comes first, then the longest pattern. */
export function subjectRuleFor(issuer: Issuer | undefined, subject: string): PrincipalRule | null {
  if (issuer === undefined) return null;
  const exact = subject.endsWith("*") ? undefined : issuer.rules.get(subject);
  if (exact !== undefined) return exact;
  let best: PrincipalRule | null = null;
  for (const rule of issuer.rules.values()) {
    const isFitting = rule.pattern.endsWith("*") && subject.startsWith(rule.pattern.slice(0, -1));
    if (isFitting && rule.pattern.length > (best?.pattern.length ?? 0)) best = rule;
  }
  return best;
}
