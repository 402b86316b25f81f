/**
 * Changes of who belongs to the cluster. The log orders them, so of two machines that come with the
 * same token exactly one gets in, and nobody gets in with a token after its end.
 */
import { tenantBehind } from "@cfs/core";
import { done, fail } from "../outcome.ts";
import {
  rulesWithIssuers,
  rulesWithKerberos,
  rulesWithLastingMembers,
  rulesWithLogins,
  rulesWithMovedTenants,
  rulesWithSites,
  rulesWithTenants,
} from "../rules-version.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { accessKeysMax } from "./access-key-records.ts";
import type { AccessKeyRecord } from "./access-key-records.ts";
import { changeIssuer, judgeIssuer } from "./apply-issuers.ts";
import { changeLogins, judgeLogin, unmapTenant } from "./apply-logins.ts";
import { changeRule, denyTenant, enrolByTicket, judgeRule, judgeTicket } from "./apply-principals.ts";
import { judgeNamedKey, rulesWithNamedKeys, setNamedKey } from "./named-keys.ts";
import { rateEntriesMax, setsNothing } from "./rate-records.ts";
import { sitesMax } from "./site-records.ts";
import { tenantsMax } from "./tenant-records.ts";
import type { Tenant } from "./tenant-records.ts";
import { auditLinesMax, enrolmentsMax, rulesWithGossipKey, tokensMax } from "./trust-records.ts";
import type { ChangeTrust, Enrolment, TrustBook, TrustChange } from "./trust-records.ts";

/** Used and expired tokens stay for so long: who comes too late learns why. */
const tokenMemorySec = 86_400;

export function changeTrust(state: State, { change, nowSec }: ChangeTrust): Outcome {
  const { content } = state;
  if (content === null || content.superblock() === null) return fail("INVALID");
  const isNew = change.kind === "addTenant" || change.kind === "setRate" || change.kind === "addKey";
  if (isNew && (content.superblock()?.rulesVersion ?? 1) < rulesWithTenants) return fail("NOT_SUPPORTED");
  if (change.kind === "setSite" && (content.superblock()?.rulesVersion ?? 1) < rulesWithSites) return fail("NOT_SUPPORTED");
  if (change.kind === "setPrincipal" && (content.superblock()?.rulesVersion ?? 1) < rulesWithKerberos) return fail("NOT_SUPPORTED");
  if (change.kind === "setNamedKey" && (content.superblock()?.rulesVersion ?? 1) < rulesWithNamedKeys) return fail("NOT_SUPPORTED");
  if (change.kind === "moveTenant" && (content.superblock()?.rulesVersion ?? 1) < rulesWithMovedTenants) return fail("NOT_SUPPORTED");
  if (change.kind === "setIssuer" && (content.superblock()?.rulesVersion ?? 1) < rulesWithIssuers) return fail("NOT_SUPPORTED");
  if (change.kind === "login" && (content.superblock()?.rulesVersion ?? 1) < rulesWithLogins) return fail("NOT_SUPPORTED");
  if (change.kind === "setGossipKey" && (content.superblock()?.rulesVersion ?? 1) < rulesWithGossipKey) return fail("NOT_SUPPORTED");
  const book = content.trust();
  const isLasting = (content.superblock()?.rulesVersion ?? 1) >= rulesWithLastingMembers;
  const outcome = judge(book, change, nowSec);
  if (outcome.errno !== 0) return outcome;
  content.setTrust(book);
  carryOut(content, change, nowSec);
  // Audit lines come from every node, and one with a wrong clock must not end enrolments.
  if (change.kind !== "audit") forget(book, nowSec, isLasting);
  return done;
}

/** The keyring that the sender has used. A node whose copy is old must issue nothing from it. */
function keyringOf(change: TrustChange): string | null {
  if ("enrolment" in change) return change.enrolment.keyring;
  if (change.kind === "keyring") return change.before;
  return change.kind === "renew" ? change.keyring : null;
}

function judge(book: TrustBook, change: TrustChange, nowSec: number): Outcome {
  const { tokens, enrolments, audited, keyring, tenants, rates } = book;
  if (keyring !== null && (keyringOf(change) ?? keyring.label) !== keyring.label) return fail("BUSY");
  switch (change.kind) {
    case "keyring":
    case "setGossipKey":
      return done;
    case "audit":
      return change.after === (audited.get(change.node) ?? 0) ? done : fail("EXISTS");
    case "setRate":
      return rates.size < rateEntriesMax || rates.has(change.entry.key) || setsNothing(change.entry) ? done : fail("NO_SPACE");
    case "setSite":
      return book.sites.size < sitesMax || book.sites.has(change.id) ? done : fail("NO_SPACE");
    case "setPrincipal":
    case "dropPrincipal":
      return judgeRule(book, change);
    case "setIssuer":
    case "dropIssuer":
    case "setSubject":
    case "dropSubject":
      return judgeIssuer(book, change);
    case "enrolByTicket":
    case "enrolByIdentity":
      return judgeTicket(book, change, nowSec);
    case "login":
      return judgeLogin(book, change.step, nowSec);
    case "addKey":
      return judgeKey(book, change.key);
    case "setNamedKey":
      return judgeNamedKey(book.namedKeys, change.key);
    case "dropKey":
      return book.accessKeys.has(change.id) ? done : fail("NOT_FOUND");
    case "addTenant":
      return judgeTenant(tenants, change.tenant);
    case "moveTenant":
      if ([...tenants.values()].some(({ root }) => root === change.root)) return fail("EXISTS");
      return tenants.has(change.id) ? done : fail("NOT_FOUND");
    case "limitTenant":
    case "dropTenant":
      return tenants.has(change.id) ? done : fail("NOT_FOUND");
    case "addToken": {
      if (tokens.has(change.token.hash)) return fail("EXISTS");
      const tenantId = tenantBehind(change.token.grants);
      if (tenantId !== "" && !tenants.has(tenantId)) return fail("NOT_FOUND");
      return tokens.size >= tokensMax ? fail("NO_SPACE") : done;
    }
    case "dropToken":
      return tokens.has(change.hash) ? done : fail("NOT_FOUND");
    case "enrol":
      if (change.tokenHash !== null) {
        const refusal = judgeToken(tokens, change.tokenHash, change.enrolment, nowSec);
        if (refusal !== null) return refusal;
      }
      if (enrolments.has(change.enrolment.id)) return fail("INVALID");
      return enrolments.size >= enrolmentsMax ? fail("NO_SPACE") : done;
    case "renew":
    case "revoke": {
      const known = enrolments.get(change.id);
      if (known === undefined) return fail("NOT_FOUND");
      if (change.kind === "renew" && book.tickets.has(change.id)) return fail("NOT_PERMITTED");
      return known.revokedSec === null ? done : fail("KEY_REVOKED");
    }
  }
}

function judgeKey({ accessKeys, tenants }: TrustBook, { id, tenantId }: AccessKeyRecord): Outcome {
  if (accessKeys.has(id)) return fail("EXISTS");
  if (tenantId !== "" && !tenants.has(tenantId)) return fail("NOT_FOUND");
  return accessKeys.size >= accessKeysMax ? fail("NO_SPACE") : done;
}

function judgeTenant(tenants: TrustBook["tenants"], { id, name, root }: Tenant): Outcome {
  for (const other of tenants.values()) if (other.id === id || other.name === name || other.root === root) return fail("EXISTS");
  return tenants.size >= tenantsMax ? fail("NO_SPACE") : done;
}

function judgeToken(tokens: TrustBook["tokens"], hash: string, { role, grants }: Enrolment, nowSec: number): Outcome | null {
  const token = tokens.get(hash);
  if (token === undefined) return fail("NOT_FOUND");
  if (token.usedBy !== "") return fail("EXISTS");
  if (nowSec >= token.untilSec) return fail("KEY_EXPIRED");
  const isAllowed = token.role === role && grants.every((grant) => token.grants.includes(grant));
  // Any other grant may be left out, but this one is a limit.
  return isAllowed && tenantBehind(grants) === tenantBehind(token.grants) ? null : fail("NOT_PERMITTED");
}

function carryOut(content: ContentState, change: TrustChange, nowSec: number): void {
  const book = content.trust();
  const { tokens, enrolments, tenants } = book;
  switch (change.kind) {
    case "setRate":
      return void (setsNothing(change.entry) ? book.rates.delete(change.entry.key) : book.rates.set(change.entry.key, change.entry));
    case "setSite":
      return void (change.text === "" ? book.sites.delete(change.id) : book.sites.set(change.id, change.text));
    case "setPrincipal":
    case "dropPrincipal":
      return changeRule(book, change, nowSec);
    case "setIssuer":
    case "dropIssuer":
    case "setSubject":
    case "dropSubject":
      return changeIssuer(book, change, nowSec);
    case "enrolByTicket":
    case "enrolByIdentity":
      return enrolByTicket(book, change, nowSec);
    case "login":
      return changeLogins(book.people, change.step, nowSec);
    case "addKey":
      return void book.accessKeys.set(change.key.id, change.key);
    case "setNamedKey":
      return setNamedKey(book.namedKeys, change.key);
    case "dropKey":
      return void book.accessKeys.delete(change.id);
    case "addTenant":
      return void tenants.set(change.tenant.id, change.tenant);
    case "moveTenant":
      return void tenants.set(change.id, { ...(tenants.get(change.id) as Tenant), root: change.root, path: change.path });
    case "limitTenant":
      return void tenants.set(change.id, { ...(tenants.get(change.id) as Tenant), ...change.limits });
    case "dropTenant":
      denyTenant(book, change.id);
      unmapTenant(book.people, change.id);
      return dropTenant(book, change.id, nowSec);
    case "keyring":
      return void (book.keyring = change.keyring);
    case "setGossipKey":
      return void (book.gossipKey ||= change.key);
    case "audit":
      for (const [index, line] of change.lines.entries()) {
        const seq = change.after + index + 1;
        content.setAuditLine(change.node, seq, line);
        if (seq > auditLinesMax) content.setAuditLine(change.node, seq - auditLinesMax, null);
      }
      return void book.audited.set(change.node, change.after + change.lines.length);
    case "addToken":
      return void tokens.set(change.token.hash, change.token);
    case "dropToken":
      return void tokens.delete(change.hash);
    case "enrol": {
      const token = change.tokenHash === null ? undefined : tokens.get(change.tokenHash);
      if (token !== undefined) tokens.set(token.hash, { ...token, usedBy: change.enrolment.id });
      return void enrolments.set(change.enrolment.id, change.enrolment);
    }
    case "renew":
    case "revoke": {
      const known = enrolments.get(change.id) as Enrolment;
      const next = change.kind === "renew" ? { untilSec: change.untilSec, keyring: change.keyring } : { revokedSec: nowSec };
      return void enrolments.set(change.id, { ...known, ...next });
    }
  }
}

function dropTenant({ tokens, enrolments, tenants, accessKeys }: TrustBook, id: string, nowSec: number): void {
  tenants.delete(id);
  for (const key of accessKeys.values()) if (key.tenantId === id) accessKeys.delete(key.id);
  for (const { hash, grants } of tokens.values()) if (tenantBehind(grants) === id) tokens.delete(hash);
  for (const one of enrolments.values())
    if (tenantBehind(one.grants) === id) enrolments.set(one.id, { ...one, revokedSec: one.revokedSec ?? nowSec });
}

/**
 * No certificate of a forgotten enrolment counts any more. So time alone forgets only machines with
 * an identity token, which enrol again by themselves.
 */
function forget({ tokens, enrolments, tickets }: TrustBook, nowSec: number, isLasting: boolean): void {
  for (const { hash, untilSec } of tokens.values()) if (untilSec + tokenMemorySec < nowSec) tokens.delete(hash);
  for (const { id, untilSec } of enrolments.values())
    if (untilSec < nowSec && (!isLasting || tickets.get(id)?.issuer !== undefined)) enrolments.delete(id);
  if (isLasting && enrolments.size >= enrolmentsMax) forgetOneClient(enrolments, nowSec);
  for (const id of tickets.keys()) if (!enrolments.has(id)) tickets.delete(id);
}

/** Frees a place in a full book: that of a revoked client, or of the one that is away longest. */
function forgetOneClient(enrolments: TrustBook["enrolments"], nowSec: number): void {
  const [spare] = [...enrolments.values()]
    .filter(({ role, untilSec }) => role === "client" && untilSec < nowSec)
    .sort((a, b) => Number(a.revokedSec === null) - Number(b.revokedSec === null) || a.untilSec - b.untilSec || (a.id < b.id ? -1 : 1));
  if (spare !== undefined) enrolments.delete(spare.id);
}
