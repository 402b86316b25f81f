/**
 * Keeps the rules for short S3 keys, and judges the tokens that gateways bring. The gateway then
 * derives the key from the secret of the rule, so a trade changes nothing in the log.
 *
 * Invariant: only a rule gives access to data. Neither a role nor `issuer allow` does.
 */
import type { KeyAssumeReply, KeyAssumeRequest, KeyRuleInfo } from "@cfs/api";
import { assert, CfsError, tenantIdOf } from "@cfs/core";
import { keyRulesMax, subjectRuleFor } from "@cfs/namespace";
import type { IssuerSettings, KeyRule } from "@cfs/namespace";
import type { CallContext } from "@cfs/rpc";
import {
  checkKeyRule,
  claimsIn,
  groupsOf,
  newAccessKey,
  personHash,
  personName,
  personOf,
  sealingKeyOf,
  shownClaim,
  TokenRefusal,
} from "@cfs/trust";
import type { Claims } from "@cfs/trust";
import { tenantNamed } from "../../admin/tenant-calls.ts";
import { peerName } from "../cluster-trust.ts";
import { IssuerKeys } from "../issuer-keys.ts";
import { Allowance } from "./allowance.ts";
import type { LoginParts, LoginStore } from "./login-store.ts";

/** Each one is a line of the audit log. The pods of a service account share a subject. */
const tradesPerMinute = 600;
/** No issuer can have this name. */
const providerName = "of the logins";
const nothing = { refusal: "", reason: "", ruleKey: "", subject: "", issuer: "", audience: "", holder: { person: "", serial: 0 } };

function stsCodeOf(error: CfsError): string {
  if (!(error instanceof TokenRefusal)) return error.code === "AGAIN" ? "Throttling" : "AccessDenied";
  if (error.fault === "keys") return "IDPCommunicationError";
  return error.fault === "time" ? "ExpiredTokenException" : "InvalidIdentityToken";
}

export class KeyRules {
  readonly #parts: LoginParts;
  readonly #store: LoginStore;
  readonly #keys: IssuerKeys;
  readonly #allowance: Allowance;

  constructor(parts: LoginParts, store: LoginStore) {
    this.#parts = parts;
    this.#store = store;
    this.#keys = new IssuerKeys(parts);
    this.#allowance = new Allowance(parts.clock, tradesPerMinute);
  }

  async set(request: KeyRuleInfo): Promise<void> {
    checkKeyRule(request);
    const { cluster, clock, random, place } = this.#parts;
    const { issuer, members, audience, tenant, ...user } = request;
    const tenantId = tenant === "" ? "" : tenantNamed(cluster.book, tenant).id;
    const { id, sealed } = newAccessKey(random, sealingKeyOf(await this.#store.sealingSecret(), place.clusterId));
    const rule = { issuer, members, audience, key: { ...user, id, sealed, tenantId, createdSec: clock.wallTime().sec } };
    const before = this.#store.people.keyRules.get(user.name);
    const refusal = await this.#store.change({ kind: "setKeyRule", rule }, ({ keyRules }) => keyRules.get(user.name) !== before);
    if (refusal === null) return;
    if (refusal === "NO_SPACE") throw new CfsError(refusal, `the cluster has ${keyRulesMax} rules already; see: cfs admin key rule list`);
    if (issuer === "") throw new CfsError(refusal, "the cluster has no login provider; see: cfs admin login-provider set --help");
    throw new CfsError(refusal, `the cluster has no issuer ${shownClaim(issuer)}; see: cfs admin issuer list`);
  }

  list(): KeyRuleInfo[] {
    const { people, tenants } = this.#parts.cluster.book;
    return [...people.keyRules.values()].map(({ key: { name, uid, gid, groups, tenantId, isReadOnly }, ...who }) => {
      return { name, ...who, uid, gid, groups, tenant: tenants.get(tenantId)?.name ?? "", isReadOnly };
    });
  }

  async assume(request: KeyAssumeRequest, { identity, peer }: Pick<CallContext, "identity" | "peer">): Promise<KeyAssumeReply> {
    const { audit, check, clock } = this.#parts;
    const way = `${shownClaim(request.client)} through ${identity === null ? peer : peerName(identity)}`;
    const fact = { who: way, did: "get short key", object: `rule ${shownClaim(request.rule)} session ${shownClaim(request.sessionName)}` };
    let reply: KeyAssumeReply;
    try {
      const rule = this.#ruleFor(request.rule, tenantIdOf(identity?.grants));
      const issuer = this.#issuerOf(rule);
      const subject = await this.#keys.verify(request.token, issuer, clock.wallTime().sec);
      const claims = await claimsIn(request.token);
      const name = rule.issuer === "" ? personName(personOf(claims)) : `subject ${JSON.stringify(subject)} of ${rule.issuer}`;
      fact.who = `${name} at ${way}`;
      if (!(rule.issuer === "" ? this.#admitsPerson(rule, subject, claims) : this.#admitsSubject(rule, subject)))
        throw new CfsError("NOT_PERMITTED", `the rule ${rule.key.name} is not for ${name}; see: cfs admin key rule list`);
      this.#allowance.take(`the subject ${JSON.stringify(subject)} of ${issuer.url}`);
      const holder = { person: rule.issuer === "" ? personHash(subject) : "", serial: this.#store.people.serial };
      reply = { ...nothing, ruleKey: rule.key.id, subject, issuer: issuer.url, audience: issuer.audience, holder };
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      check.reject(reason, fact);
      return { ...nothing, refusal: stsCodeOf(reason), reason: reason.text };
    }
    await audit.write({
      ...fact,
      object: `${fact.object} key ${shownClaim(request.accessKey)} for ${request.durationSec} s`,
      result: "ok",
    });
    return reply;
  }

  #ruleFor(name: string, gatewayTenantId: string): KeyRule {
    const rule = this.#store.people.keyRules.get(name);
    if (rule !== undefined && (gatewayTenantId === "" || gatewayTenantId === rule.key.tenantId)) return rule;
    throw new CfsError("NOT_PERMITTED", `this gateway has no rule ${shownClaim(name)}; see: cfs admin key rule list`);
  }

  #issuerOf(rule: KeyRule): IssuerSettings {
    const {
      issuers,
      people: { provider },
    } = this.#parts.cluster.book;
    const all = new Map<string, IssuerSettings>(issuers);
    if (provider !== null)
      all.set(providerName, {
        name: providerName,
        url: provider.issuer,
        audience: provider.clientId,
        keys: "",
        keysUrl: "",
        ca: provider.ca,
      });
    this.#keys.keepOnly(all);
    const issuer = all.get(rule.issuer || providerName);
    assert(issuer !== undefined, "a rule goes with its issuer");
    return { ...issuer, audience: rule.audience || issuer.audience };
  }

  #admitsPerson({ members }: KeyRule, subject: string, claims: Claims): boolean {
    const { provider, revocations } = this.#store.people;
    const revocation = revocations.get(subject);
    // A token that was stolen with the keys must not buy new ones.
    if (revocation !== undefined && (revocation.isDenied || !(Number(claims["iat"]) > revocation.atSec)))
      throw new CfsError(
        "KEY_REVOKED",
        `an administrator has revoked the access of this person${revocation.isDenied ? "" : "; get a new token"}`,
      );
    return provider !== null && groupsOf(claims, provider.groupsClaim).some((group) => members.includes(group));
  }

  #admitsSubject({ issuer, members }: KeyRule, subject: string): boolean {
    if (subjectRuleFor(this.#parts.cluster.book.issuers.get(issuer), subject)?.isDenied === true) return false;
    return members.some((pattern) => (pattern.endsWith("*") ? subject.startsWith(pattern.slice(0, -1)) : subject === pattern));
  }
}
