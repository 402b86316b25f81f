/**
 * The service cfs.v1.Trust of a node: wire records in and out, and a line in the audit log for
 * each.
 */
import { createHash, X509Certificate } from "node:crypto";
import type {
  AuditReply,
  AuthorityListReply,
  AuthorityRotateRequest,
  Client,
  EnrolmentRecord,
  Token,
  TrustService,
  WireRole,
} from "@cfs/api";
import { CfsError } from "@cfs/core";
import { auditLinesMax } from "@cfs/namespace";
import type { Enrolment, TokenRecord } from "@cfs/namespace";
import type { CallContext, Handlers } from "@cfs/rpc";
import { fingerprintOf, grantKinds, isGrant, lifetimes } from "@cfs/trust";
import type { Role } from "@cfs/trust";
import { clientNamed } from "../admin/client-named.ts";
import { loginHandlers } from "./login/login-handlers.ts";
import { replyOf } from "./certificate-reply.ts";
import { peerName } from "./cluster-trust.ts";
import type { ClusterTrust, IssuedCertificate } from "./cluster-trust.ts";
import type { TradedIdentity } from "./identity-desk.ts";
import type { NodeTrust } from "./node-trust.ts";
import type { TradedTicket } from "./ticket-desk.ts";

export interface TrustHandlerParts {
  readonly trust: Pick<
    NodeTrust,
    "cluster" | "audit" | "check" | "recheck" | "rotation" | "secretsFor" | "tickets" | "identities" | "logins"
  >;
  /** The mounts that have a session. */
  readonly mounts: () => readonly Client[];
}

/** For who reads the audit log over the network: below the limit of a message. */
const auditPieceChars = 1 << 20;
const auditPieceLines = 500;

const wireRoles = { node: "ROLE_NODE", client: "ROLE_CLIENT" } as const satisfies Readonly<Record<Role, WireRole>>;

function roleOf(role: WireRole): Role {
  if (role === "ROLE_NODE") return "node";
  if (role === "ROLE_CLIENT") return "client";
  throw new CfsError("INVALID", "the request names no role");
}

export function tokenRecord({ hash, role, grants, createdSec, untilSec, usedBy }: TokenRecord): Token {
  return { id: hash.slice(0, 8), role: wireRoles[role], grants, created: createdSec, until: untilSec, usedBy };
}

function enrolmentRecord({ book }: ClusterTrust, { id, role, grants, name, sinceSec, untilSec, revokedSec }: Enrolment): EnrolmentRecord {
  const { principal = "", issuer } = book.tickets.get(id) ?? {};
  return { id, grants, name, principal, issuer, role: wireRoles[role], since: sinceSec, until: untilSec, revoked: revokedSec ?? 0 };
}

/** People may name the mount instead of the certificate that it has shown. */
async function revokeNamed(trust: ClusterTrust, named: string, mounts: readonly Client[]): Promise<Enrolment> {
  try {
    return await trust.revoke(named);
  } catch (reason) {
    if (CfsError.from(reason).code !== "NOT_FOUND") throw reason;
    const { certificate } = clientNamed(mounts, named);
    if (certificate === "")
      throw new CfsError("NOT_FOUND", `${named} is a mount of this machine and has no certificate`, { cause: reason });
    return trust.revoke(certificate);
  }
}

/** The command may be repeated after its answer was lost. Whoever still has access comes first. */
export function revokeOnce(trust: ClusterTrust, named: string, mounts: readonly Client[]): Promise<Enrolment> {
  return revokeNamed(trust, named, mounts).catch((reason: unknown) => {
    const isIt = ({ id, name, revokedSec }: Enrolment): boolean => revokedSec !== null && (id.startsWith(named) || name === named);
    const before = [...trust.book.enrolments.values()].find(isIt);
    const { code, cause } = CfsError.from(reason);
    // With a cause, a mount of that name was found, and it has no certificate.
    if (code !== "NOT_FOUND" || cause !== undefined || named === "" || before === undefined) throw reason;
    return before;
  });
}

interface Act<T> {
  readonly did: string;
  /** What it is about, as far as that is known before. */
  readonly object: string;
  readonly run: () => Promise<T>;
  readonly nameOf: (result: T) => string;
}

/** Runs an act, and writes down how it ended. */
async function audited<T>(
  { audit, check }: TrustHandlerParts["trust"],
  { identity, peer }: Pick<CallContext, "identity" | "peer">,
  { did, object, run, nameOf }: Act<T>,
): Promise<T> {
  const who = identity === null ? peer : `${peerName(identity)} at ${peer}`;
  if (audit.isStrict && identity !== null) await audit.write({ who, did, object, result: "begun" });
  try {
    const result = await run();
    await audit.write({ who, did, object: nameOf(result), result: "ok" });
    return result;
  } catch (reason) {
    check.reject(CfsError.from(reason), { who, did, object });
    throw reason;
  }
}

function authorityList({ cluster, rotation }: TrustHandlerParts["trust"]): AuthorityListReply {
  const authorities = cluster.keyring.map(({ certificate, isNew = false }) => {
    const { validFrom, validTo } = new X509Certificate(certificate);
    return { isNew, fingerprint: fingerprintOf(certificate), since: Date.parse(validFrom) / 1000, until: Date.parse(validTo) / 1000 };
  });
  return { authorities, behind: rotation.behind.map((one) => enrolmentRecord(cluster, one)) };
}

async function rotate({ rotation }: TrustHandlerParts["trust"], { step, force, certificate, key }: AuthorityRotateRequest): Promise<void> {
  if (step === "STEP_ADD") return rotation.add(certificate === "" && key === "" ? null : { certificate, key }, force);
  if (step === "STEP_SWITCH") return rotation.switchTo("new", force);
  if (step === "STEP_ROLLBACK") return rotation.switchTo("old", force);
  if (step === "STEP_RETIRE") return rotation.retire(force);
  throw new CfsError("INVALID", "the request names no step");
}

/** The copies come first, so that the log of this node is never older than its copy. */
async function* auditPieces({ cluster, audit }: TrustHandlerParts["trust"]): AsyncGenerator<AuditReply, void, void> {
  for (const [node, last] of new Map(cluster.book.audited)) {
    for (let after = Math.max(0, last - auditLinesMax); after < last; after += auditPieceLines)
      yield { node, isCopy: true, text: cluster.auditCopy(node, after, Math.min(last, after + auditPieceLines)) };
  }
  const text = await audit.text();
  for (let at = 0; at <= text.length; at += auditPieceChars)
    yield { node: cluster.secrets.nodeId, isCopy: false, text: text.slice(at, at + auditPieceChars) };
}

const ofIssued = ({ identity }: IssuedCertificate): string => peerName(identity);
const ofToken = ({ hash }: TokenRecord): string => `token ${hash.slice(0, 8)}`;

/** Ends the connections of who has lost a right by it. */
async function changeRules<T>(trust: TrustHandlerParts["trust"], context: CallContext, act: Omit<Act<T>, "nameOf">): Promise<T> {
  const object = act.object.slice(0, 500);
  const result = await audited(trust, context, { ...act, object, nameOf: () => object });
  trust.recheck();
  return result;
}

type IssuerMethod = "enrolByIdentity" | `issuer${"Set" | "RuleSet" | "Remove" | "List"}`;

function issuerHandlers(trust: TrustHandlerParts["trust"]): Pick<Handlers<TrustService>, IssuerMethod> {
  const { cluster, identities } = trust;
  return {
    enrolByIdentity: async (request, context) => {
      const traded = await audited<TradedIdentity>(trust, context, {
        did: context.identity === null ? "enrol by identity token" : "renew by identity token",
        object: JSON.stringify(request.name.slice(0, 64)),
        run: () => identities.trade(request, context.identity, context.peer),
        nameOf: (one) => `${ofIssued(one)} of ${one.subject} at ${one.issuer}`,
      });
      return replyOf(cluster, traded);
    },
    issuerSet: async (settings, context) => {
      const { name, url, audience, keys, keysUrl } = settings;
      const source = keys === "" ? keysUrl || "discovery" : `stored ${createHash("sha256").update(keys).digest("hex").slice(0, 16)}`;
      const object = `${name} ${url} audience ${audience} keys ${source}`;
      await changeRules(trust, context, { did: "set issuer", object, run: () => identities.set(settings) });
      return {};
    },
    issuerRuleSet: async ({ issuer, ...rule }, context) => {
      const [did, object] = [rule.isDenied ? "deny subject" : "allow subject", [issuer, rule.pattern, ...rule.grants].join(" ")];
      await changeRules(trust, context, { did, object, run: () => identities.setRule(issuer, rule) });
      return {};
    },
    issuerRemove: async ({ issuer, pattern }, context) => {
      const act =
        pattern === undefined ? { did: "remove issuer", object: issuer } : { did: "remove subject", object: `${issuer} ${pattern}` };
      return { wasThere: await changeRules(trust, context, { ...act, run: () => identities.remove(issuer, pattern) }) };
    },
    issuerList: async () => ({ issuers: identities.list() }),
  };
}

type KerberosMethod = "enrolByTicket" | "principalSet" | "principalRemove" | "principalList";

function kerberosHandlers(trust: TrustHandlerParts["trust"]): Pick<Handlers<TrustService>, KerberosMethod> {
  const { cluster, tickets } = trust;
  const changeRule = async (
    context: CallContext,
    did: string,
    object: string,
    run: () => Promise<void>,
  ): Promise<Record<string, never>> => {
    await changeRules(trust, context, { did, object, run });
    return {};
  };
  return {
    enrolByTicket: async (request, context) => {
      const traded = await audited<TradedTicket>(trust, context, {
        did: request.isRenewal ? "renew by ticket" : "enrol by ticket",
        object: JSON.stringify(request.name.slice(0, 64)),
        run: () => tickets.trade(request, context.peer),
        nameOf: (one) => `${ofIssued(one)} of ${one.principal}`,
      });
      return { issued: replyOf(cluster, traded), answer: traded.answer, signature: traded.signature };
    },
    principalSet: (rule, context) => {
      const object = [rule.pattern, ...rule.grants].join(" ");
      return changeRule(context, rule.isDenied ? "deny principal" : "allow principal", object, () => tickets.setRule(rule));
    },
    principalRemove: ({ pattern }, context) => changeRule(context, "remove principal", pattern, () => tickets.dropRule(pattern)),
    principalList: async () => ({ rules: tickets.list() }),
  };
}

export function trustHandlers({ trust, mounts }: TrustHandlerParts): Handlers<TrustService> {
  const { cluster } = trust;
  return {
    ...kerberosHandlers(trust),
    ...issuerHandlers(trust),
    ...loginHandlers(trust, (context, act) => {
      const object = act.object.slice(0, 2_000);
      return audited(trust, context, { ...act, object, nameOf: () => object });
    }),
    enrol: async ({ secret, role, name, certificateRequest: request, id, voucher }, context) => {
      const wish = { secret, role: roleOf(role), name, request, id: id === "" ? null : id };
      const object = JSON.stringify(name.slice(0, 64));
      const issued = await audited(trust, context, { did: "enrol", object, run: () => cluster.enrol(wish), nameOf: ofIssued });
      const authoritySecrets = issued.identity.role === "node" ? await trust.secretsFor(voucher, secret) : [];
      if (authoritySecrets.length > 0)
        await trust.audit.write({ who: context.peer, did: "get authority secret", object: ofIssued(issued), result: "ok" });
      return { ...replyOf(cluster, issued), authoritySecrets };
    },
    renew: async ({ certificateRequest: request }, context) => {
      const { identity } = context;
      if (identity === null) throw new CfsError("KEY_REJECTED", "a renewal needs the last certificate");
      const run = (): Promise<IssuedCertificate> => cluster.renew(identity, request, trust.check.validityOf(identity));
      return replyOf(cluster, await audited(trust, context, { did: "renew", object: peerName(identity), run, nameOf: ofIssued }));
    },
    tokenCreate: async ({ role, grants, ttlSeconds }, context) => {
      if (!grants.every(isGrant)) throw new CfsError("INVALID", `unknown grant in ${grants.join(", ")}; there are ${grantKinds}`);
      const run = (): ReturnType<ClusterTrust["createToken"]> =>
        cluster.createToken(roleOf(role), grants, ttlSeconds === 0 ? lifetimes.token : ttlSeconds);
      const nameOf = (made: { readonly token: TokenRecord }): string => ofToken(made.token);
      const { text, token } = await audited(trust, context, { did: "create token", object: role, run, nameOf });
      return { token: text, record: tokenRecord(token) };
    },
    tokenList: async () => ({ tokens: [...cluster.book.tokens.values()].map(tokenRecord) }),
    tokenRevoke: async ({ id }, context) => {
      const run = (): Promise<TokenRecord> => cluster.dropToken(id);
      return { record: tokenRecord(await audited(trust, context, { did: "revoke token", object: id, run, nameOf: ofToken })) };
    },
    enrolmentList: async () => ({ enrolments: [...cluster.book.enrolments.values()].map((one) => enrolmentRecord(cluster, one)) }),
    enrolmentRevoke: async ({ id }, context) => {
      const run = (): Promise<Enrolment> => revokeOnce(cluster, id, mounts());
      const nameOf = (revoked: Enrolment): string => `${revoked.role} ${revoked.id.slice(0, 8)}`;
      const revoked = await audited(trust, context, { did: "revoke", object: id, run, nameOf });
      trust.recheck();
      return { enrolment: enrolmentRecord(cluster, revoked) };
    },
    keyring: async () => ({ label: cluster.label, addresses: cluster.addresses, nowSec: cluster.nowSec }),
    authorityList: async () => authorityList(trust),
    authorityRotate: async (request, context) => {
      const object = `${request.step}${request.force ? ", forced" : ""}`;
      await audited(trust, context, { did: "rotate authority", object, run: () => rotate(trust, request), nameOf: () => object });
      return authorityList(trust);
    },
    audit: () => auditPieces(trust),
  };
}
