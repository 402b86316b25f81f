/** Changes of the login provider, of the logins of people, and of the rules for short S3 keys. */
import { done, fail } from "../outcome.ts";
import type { Outcome } from "../state/state.ts";
import { endOfLogin, keyRulesMax, loginsMax, loginsPerPerson, revocationsMax } from "./login-records.ts";
import type { GroupMapping, KeyRule, Login, LoginBook, LoginProvider, LoginStep, Revocation } from "./login-records.ts";
import type { TrustBook } from "./trust-records.ts";

/** Far longer than a login or a short key lasts. */
const revocationMemorySec = 7 * 86_400;

const tenantOf = ({ grant }: GroupMapping): string => /^tenant-admin:(.+)$/.exec(grant)?.[1] ?? "";
const isForgotten = ({ isDenied, atSec }: Revocation, nowSec: number): boolean => !isDenied && atSec + revocationMemorySec < nowSec;

export function judgeLogin({ people, tenants, issuers }: TrustBook, step: LoginStep, nowSec: number): Outcome {
  const isTenantKnown = (id: string): boolean => id === "" || tenants.has(id);
  switch (step.kind) {
    case "setProvider":
      return step.provider.mappings.map(tenantOf).every(isTenantKnown) ? done : fail("NOT_FOUND");
    case "dropProvider":
      return people.provider === null ? fail("NOT_FOUND") : done;
    case "setLogin": {
      if (endOfLogin(people, step.login, nowSec) !== null) return fail("KEY_REVOKED");
      const others = [...people.logins.values()].filter(({ id, untilSec }) => id !== step.login.id && untilSec > nowSec);
      return others.length < loginsMax ? done : fail("NO_SPACE");
    }
    case "revokePerson":
    case "denyPerson": {
      const others = [...people.revocations.values()].filter((one) => one.subject !== step.subject && !isForgotten(one, nowSec));
      return others.length < revocationsMax ? done : fail("NO_SPACE");
    }
    case "allowPerson":
      return people.revocations.get(step.subject)?.isDenied === true ? done : fail("NOT_FOUND");
    case "setKeyRule": {
      const { key, issuer } = step.rule;
      if (!isTenantKnown(key.tenantId) || (issuer === "" ? people.provider === null : !issuers.has(issuer))) return fail("NOT_FOUND");
      return people.keyRules.size < keyRulesMax || people.keyRules.has(key.name) ? done : fail("NO_SPACE");
    }
    case "dropKeyRule":
      return people.keyRules.has(step.name) ? done : fail("NOT_FOUND");
  }
}

export function changeLogins(people: LoginBook, step: LoginStep, nowSec: number): void {
  const { logins, revocations, keyRules } = people;
  for (const { id, untilSec } of logins.values()) if (untilSec <= nowSec) logins.delete(id);
  for (const one of revocations.values()) if (isForgotten(one, nowSec)) revocations.delete(one.subject);
  switch (step.kind) {
    case "setProvider":
      return setProvider(people, step.provider);
    case "dropProvider":
      people.provider = null;
      return dropKeyRulesOf(people, "");
    case "setLogin":
      return setLogin(people, step.login);
    case "revokePerson":
    case "denyPerson": {
      const { subject } = step;
      const isDenied = step.kind === "denyPerson" || revocations.get(subject)?.isDenied === true;
      people.serial++;
      return void revocations.set(subject, { subject, serial: people.serial, atSec: nowSec, isDenied });
    }
    case "allowPerson":
      return void revocations.set(step.subject, { ...(revocations.get(step.subject) as Revocation), isDenied: false });
    case "setKeyRule": {
      const before = keyRules.get(step.rule.key.name);
      const { key } = before !== undefined && takesNothing(step.rule, before) ? before : step.rule;
      return void keyRules.set(key.name, { ...step.rule, key });
    }
    case "dropKeyRule":
      return void keyRules.delete(step.name);
  }
}

function setProvider(people: LoginBook, next: LoginProvider): void {
  const before = people.provider;
  // The groups of another provider are other people, whatever their names.
  if (before?.issuer !== next.issuer) dropKeyRulesOf(people, "");
  const isSame = before?.issuer === next.issuer && before.clientId === next.clientId && before.groupsClaim === next.groupsClaim;
  const kept = isSame ? before.mappings : [];
  const mappings = next.mappings.map((one) => kept.find(({ group, grant }) => group === one.group && grant === one.grant) ?? one);
  people.provider = { ...next, mappings };
}

function setLogin({ logins }: LoginBook, login: Login): void {
  logins.set(login.id, login);
  const own = [...logins.values()].filter(({ subject, isBrowser }) => subject === login.subject && isBrowser === login.isBrowser);
  for (const { id } of own.slice(0, -loginsPerPerson)) logins.delete(id);
}

function termsOf({ issuer, audience, key }: KeyRule): string {
  return JSON.stringify([issuer, audience, key.uid, key.gid, key.groups, key.tenantId, key.isReadOnly]);
}

/** Then the short keys of the old rule go on. */
function takesNothing(next: KeyRule, before: KeyRule): boolean {
  return termsOf(next) === termsOf(before) && before.members.every((member) => next.members.includes(member));
}

export function dropKeyRulesOf({ keyRules }: LoginBook, issuer: string): void {
  for (const [name, rule] of keyRules) if (rule.issuer === issuer) keyRules.delete(name);
}

export function unmapTenant(people: LoginBook, tenantId: string): void {
  const { provider, keyRules } = people;
  for (const [name, { key }] of keyRules) if (key.tenantId === tenantId) keyRules.delete(name);
  if (provider !== null) people.provider = { ...provider, mappings: provider.mappings.filter((one) => tenantOf(one) !== tenantId) };
}
