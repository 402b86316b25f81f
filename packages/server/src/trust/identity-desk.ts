/**
 * Trades identity tokens (OIDC) for certificates, and keeps the issuers and their rules.
 *
 * Many machines share one subject. So each has an enrolment of its own, and keeps it only by
 * showing its last certificate. The book forgets it soon after that has ended, and a machine that
 * comes back later gets a new one. Its sessions do not depend on that.
 */
import type { EnrolByIdentityRequest, IssuerInfo } from "@cfs/api";
import { CfsError, pause } from "@cfs/core";
import type { Clock, ErrorCode, Logger } from "@cfs/core";
import { issuersMax, subjectRuleFor, subjectRulesMax } from "@cfs/namespace";
import type { IssuerChange, IssuerSettings, PrincipalRule } from "@cfs/namespace";
import { checkedIssuer, claimedIssuer, lifetimes, shownClaim, subjectProblem, tokenFaults, TokenRefusal } from "@cfs/trust";
import type { PeerIdentity } from "@cfs/trust";
import type { ClusterTrust, IssuedCertificate } from "./cluster-trust.ts";
import { IssuerKeys } from "./issuer-keys.ts";
import { checkedRule, enrolShortly, machinesByRule } from "./short-certificates.ts";

export interface IdentityDeskParts {
  readonly cluster: ClusterTrust;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Proven {
  readonly issuer: string;
  readonly subject: string;
  readonly rule: PrincipalRule;
}

export type TradedIdentity = IssuedCertificate & Omit<Proven, "rule">;

const copyWaitMs = 2_000;
const copyLookMs = 10;

export class IdentityDesk {
  readonly #parts: IdentityDeskParts;
  readonly #keys: IssuerKeys;

  constructor(parts: IdentityDeskParts) {
    this.#parts = parts;
    this.#keys = new IssuerKeys(parts);
  }

  /** `shown`: the owner of the certificate of the connection, which may have ended. */
  async trade(request: EnrolByIdentityRequest, shown: PeerIdentity | null, peer: string): Promise<TradedIdentity> {
    const { cluster, clock, logger } = this.#parts;
    const { issuer, subject, rule } = await this.#prove(request.token).catch((reason: unknown) => {
      if (reason instanceof TokenRefusal) logger.warn("refused an identity token", { client: peer, reason: reason.text });
      throw reason;
    });
    const last = cluster.book.tickets.get(shown?.id ?? "");
    const id = shown !== null && last?.issuer === issuer && last.principal === subject ? shown.id : cluster.newId();
    const sinceSec = clock.wallTime().sec;
    const ticket = { issuer, principal: subject, untilSec: sinceSec + lifetimes.ticket };
    const { name, certificateRequest } = request;
    const issued = await enrolShortly(cluster, { id, name, certificateRequest, rule, ticket, sinceSec, memorySec: lifetimes.clockSkew });
    // The machine calls this node next, whose copy of the book may be behind the coordinator's.
    const untilMs = clock.monotonicMs() + copyWaitMs;
    while ((cluster.book.tickets.get(id)?.untilSec ?? 0) < ticket.untilSec && clock.monotonicMs() < untilMs) await pause(clock, copyLookMs);
    return { ...issued, issuer, subject };
  }

  /** Of several issuers with one URL, the first by name counts that has the key and a rule. */
  async #prove(token: string): Promise<Proven> {
    const url = await claimedIssuer(token);
    const { issuers } = this.#parts.cluster.book;
    this.#keys.keepOnly(issuers);
    let refusal = new TokenRefusal("issuer", `the cluster does not know its issuer ${shownClaim(url)}`, "see: cfs admin issuer list");
    for (const issuer of [...issuers.values()].filter((one) => one.url === url).sort((a, b) => (a.name < b.name ? -1 : 1))) {
      try {
        const subject = await this.#keys.verify(token, issuer, this.#parts.clock.wallTime().sec);
        const rule = subjectRuleFor(issuer, subject);
        if (rule !== null && !rule.isDenied) return { issuer: issuer.name, subject, rule };
        const next = `an administrator can let it in: cfs admin issuer allow ${issuer.name} SUBJECT`;
        refusal = new TokenRefusal("subject", `no rule of the issuer ${issuer.name} allows its subject ${shownClaim(subject)}`, next);
        if (rule !== null) break;
      } catch (reason) {
        if (!(reason instanceof TokenRefusal)) throw reason;
        if (refusal.fault === "issuer" || tokenFaults.indexOf(reason.fault) > tokenFaults.indexOf(refusal.fault)) refusal = reason;
      }
    }
    throw refusal;
  }

  async set(settings: IssuerSettings): Promise<void> {
    const refusal = await this.#change({ kind: "setIssuer", settings: checkedIssuer(settings) });
    if (refusal !== null) throw new CfsError(refusal, `the cluster has ${issuersMax} issuers already; see: cfs admin issuer list`);
  }

  async setRule(issuer: string, rule: PrincipalRule): Promise<void> {
    const problem = subjectProblem(rule.pattern);
    if (problem !== null) throw new CfsError("INVALID", problem);
    const refusal = await this.#change({ kind: "setSubject", issuer, rule: checkedRule(this.#parts.cluster, rule) });
    if (refusal === "NOT_FOUND") throw new CfsError(refusal, `the cluster has no issuer ${shownClaim(issuer)}; see: cfs admin issuer list`);
    if (refusal === "INVALID") throw new CfsError("NOT_FOUND", "the cluster has no such tenant; see: cfs admin tenant list");
    if (refusal !== null) throw new CfsError(refusal, `the issuers have ${subjectRulesMax} rules already; let one with * replace several`);
  }

  /** With a pattern, only that rule. Returns whether it was there. */
  async remove(issuer: string, pattern: string | undefined): Promise<boolean> {
    return (await this.#change(pattern === undefined ? { kind: "dropIssuer", issuer } : { kind: "dropSubject", issuer, pattern })) === null;
  }

  async #change(change: IssuerChange): Promise<ErrorCode | null> {
    return this.#parts.cluster.change(change);
  }

  list(): IssuerInfo[] {
    const { book } = this.#parts.cluster;
    const counts = machinesByRule(book, this.#parts.clock.wallTime().sec);
    return [...book.issuers.values()].map(({ name, url, audience, keys, keysUrl, ca, rules }) => ({
      name,
      url,
      audience,
      keysUrl,
      storedKeys: keys === "" ? 0 : (JSON.parse(keys) as { readonly keys: readonly unknown[] }).keys.length,
      hasCa: ca !== "",
      rules: [...rules.values()].map((rule) => ({ ...rule, machines: counts.get(rule) ?? 0 })),
    }));
  }
}
