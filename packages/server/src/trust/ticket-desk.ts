/**
 * Trades tickets of Kerberos for certificates, and keeps the rules for principals.
 *
 * Invariant: a certificate ends no later than its ticket, and only another ticket renews it.
 */
import type { EnrolByTicketRequest, PrincipalRuleInfo } from "@cfs/api";
import { allButRoot, CfsError, isTenantGrant } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { principalRulesMax, ruleFor } from "@cfs/namespace";
import type { PrincipalChange, PrincipalRule } from "@cfs/namespace";
import { GssError, gssFaultTexts } from "@cfs/native";
import type { AcceptedTicket, GssFault, Keytab } from "@cfs/native";
import { lifetimes, principalProblem, ticketBinding } from "@cfs/trust";
import type { ClusterTrust, IssuedCertificate } from "./cluster-trust.ts";
import { checkedRule, enrolShortly, machinesByRule } from "./short-certificates.ts";

export interface TicketDeskParts {
  readonly cluster: ClusterTrust;
  /** Null: this node takes no tickets. */
  readonly keytab: Keytab | null;
  readonly clock: Pick<Clock, "wallTime">;
  readonly logger: Logger;
}

export interface TradedTicket extends IssuedCertificate, Pick<AcceptedTicket, "principal" | "answer"> {
  readonly signature: Uint8Array;
}

const refusalTexts = { ...gssFaultTexts, principal: "a principal that no rule allows" };
const nameCharsMax = 255;

export class TicketDesk {
  /** Since the start, by reason. */
  readonly refusals: Record<string, number>;
  readonly #parts: TicketDeskParts;

  constructor(parts: TicketDeskParts) {
    this.#parts = parts;
    this.refusals = Object.fromEntries(parts.keytab === null ? [] : Object.keys(refusalTexts).map((reason) => [reason, 0]));
  }

  async trade(request: EnrolByTicketRequest, peer: string): Promise<TradedTicket> {
    const { keytab, cluster } = this.#parts;
    if (keytab === null)
      throw new CfsError("NOT_SUPPORTED", "this server takes no tickets of Kerberos", { details: { next: "start it with --keytab FILE" } });
    const binding = ticketBinding(cluster.secrets.certificate, request.certificateRequest);
    const ticket = await keytab.accept(request.token, binding).catch((reason: unknown) => {
      throw reason instanceof GssError ? new CfsError(reason.code, this.#refuse(reason.fault, peer, reason.text)) : reason;
    });
    const { principal, answer, context } = ticket;
    const rule = principal.length > nameCharsMax ? null : ruleFor(cluster.book.principals, principal);
    if (rule === null || rule.isDenied) {
      const details = { next: "an administrator can let it in: cfs admin principal allow PRINCIPAL --grant ids:UID-UID" };
      throw new CfsError("NOT_PERMITTED", this.#refuse("principal", peer, principal.slice(0, nameCharsMax)), { details });
    }
    return { ...(await this.#enrol(request, ticket, rule)), principal, answer, signature: await context.sign([binding]) };
  }

  #refuse(kind: GssFault | "principal", client: string, reason: string): string {
    this.refusals[kind] = (this.refusals[kind] ?? 0) + 1;
    this.#parts.logger.warn(`refused ${refusalTexts[kind]}`, { client, reason });
    return `the server refused ${refusalTexts[kind]}: ${reason}`;
  }

  async #enrol(
    request: EnrolByTicketRequest,
    { principal, lifetimeSeconds }: AcceptedTicket,
    rule: PrincipalRule,
  ): Promise<IssuedCertificate> {
    const { cluster, clock } = this.#parts;
    const last = cluster.book.tickets.get(request.id);
    const known = last?.principal === principal && last.issuer === undefined ? cluster.book.enrolments.get(request.id) : undefined;
    if (request.isRenewal && known === undefined) {
      const details = { next: "run kinit for the principal that has mounted, or mount again with --kerberos" };
      throw new CfsError("KEY_REJECTED", `the cluster does not know this certificate as one of ${principal}`, { details });
    }
    const id = request.isRenewal || known?.revokedSec === null ? request.id : cluster.newId();
    const sinceSec = clock.wallTime().sec;
    const ticket = { principal, untilSec: sinceSec + Math.min(lifetimeSeconds, lifetimes.ticket) };
    const { name, certificateRequest } = request;
    return enrolShortly(cluster, { id, name, certificateRequest, rule, ticket, sinceSec, memorySec: lifetimes.renewal });
  }

  async setRule(given: PrincipalRule): Promise<void> {
    const problem = principalProblem(given.pattern);
    if (problem !== null) throw new CfsError("INVALID", problem);
    if (!given.isDenied && given.grants.every(isTenantGrant)) {
      const next = `name its user and group, as in --grant ids:1000-1000; for all but root: --grant ids:${allButRoot.first}-${allButRoot.last}`;
      throw new CfsError("INVALID", `without a grant, ${given.pattern} could act as any user but root`, { details: { next } });
    }
    const rule = checkedRule(this.#parts.cluster, given);
    await this.#change({ kind: "setPrincipal", rule }, "no such tenant; see: cfs admin tenant list");
  }

  async dropRule(pattern: string): Promise<void> {
    await this.#change({ kind: "dropPrincipal", pattern }, `no rule ${JSON.stringify(pattern)}; see: cfs admin principal list`);
  }

  async #change(change: PrincipalChange, missing: string): Promise<void> {
    const { cluster } = this.#parts;
    const refusal = await cluster.change(change);
    if (refusal === "NOT_FOUND") throw new CfsError(refusal, `the cluster has ${missing}`);
    if (refusal !== null) throw new CfsError(refusal, `the cluster has ${principalRulesMax} rules already; let one with * replace several`);
  }

  list(): PrincipalRuleInfo[] {
    const { book } = this.#parts.cluster;
    const counts = machinesByRule(book, this.#parts.clock.wallTime().sec);
    return [...book.principals.values()].map((rule) => ({ ...rule, machines: counts.get(rule) ?? 0 }));
  }
}
