/**
 * Signs people in by the login provider: browsers, and terminals with `cfs login`.
 *
 * Invariants: a login has one role, and rests on the one mapping that gave it. A certificate
 * leaves this node only after the log has its login. Tokens of the provider are never kept.
 */
import type { LoginBeginReply, LoginChangeReply, LoginFinishReply, LoginFinishRequest } from "@cfs/api";
import { CfsError, shownText } from "@cfs/core";
import { loginsMax } from "@cfs/namespace";
import type { Login, LoginProvider } from "@cfs/namespace";
import type { CallContext } from "@cfs/rpc";
import { bestMapping, groupsOf, lifetimes, personName, personOf, providerUrlOf, whyNoGroups } from "@cfs/trust";
import type { Claims } from "@cfs/trust";
import { replyOf } from "../certificate-reply.ts";
import { Allowance } from "./allowance.ts";
import { Handles } from "./handles.ts";
import { KeyRules } from "./key-rules.ts";
import { identityOfLogin, loginInfo } from "./login-standing.ts";
import { LoginStore } from "./login-store.ts";
import type { LoginParts } from "./login-store.ts";
import type { CodeChecks, DeviceProof } from "./provider-client.ts";
import { ProviderSettings, redirectPath } from "./provider-settings.ts";

type Result = "ok" | "no_role" | "denied" | "provider_away" | "failed";

/** What is known of a login so far, also if it fails. */
interface Attempt {
  readonly provider: LoginProvider;
  readonly peer: string;
  readonly fact: { who: string; readonly did: string; readonly object: "dashboard" | "terminal" };
}

/** Strangers make this node call the provider. A terminal that waits asks 12 times in a minute. */
const stepsPerMinute = 240;
const shownGroupCharsMax = 200;
const runningMax = 512;
const resultByCode: Readonly<Record<string, Result>> = {
  NOT_PERMITTED: "no_role",
  ACCESS_DENIED: "denied",
  KEY_REVOKED: "denied",
  UNREACHABLE: "provider_away",
};

const hostOf = (peer: string): string => peer.replace(/:\d+$/, "");

export class LoginDesk {
  readonly store: LoginStore;
  readonly settings: ProviderSettings;
  readonly keyRules: KeyRules;
  /** Since the start. */
  readonly results: Record<Result, number> = { ok: 0, no_role: 0, denied: 0, provider_away: 0, failed: 0 };
  readonly #parts: LoginParts;
  readonly #codes: Handles<CodeChecks>;
  readonly #devices: Handles<DeviceProof>;
  readonly #allowance: Allowance;
  #runningCount: number = 0;

  constructor(parts: LoginParts) {
    this.#parts = parts;
    this.store = new LoginStore(parts);
    this.settings = new ProviderSettings(parts, this.store);
    this.keyRules = new KeyRules(parts, this.store);
    this.#codes = new Handles(parts.clock);
    this.#devices = new Handles(parts.clock);
    this.#allowance = new Allowance(parts.clock, stepsPerMinute);
  }

  /** `origin` comes from the browser. The provider accepts only those that were registered. */
  beginInBrowser(origin: string, asksAnew: boolean, peer: string): Promise<{ readonly url: string; readonly handle: string }> {
    return this.#step("dashboard", peer, async ({ provider }) => {
      if (!URL.canParse(origin)) throw new CfsError("INVALID", "the Host header names no host");
      const client = await this.settings.client(provider, { isFresh: true });
      const { url, checks } = await client.beginCode(new URL(redirectPath, origin).href, asksAnew);
      return { url, handle: this.#codes.seal(provider.issuer, checks) };
    });
  }

  finishInBrowser(handle: string, query: string, peer: string): Promise<Login> {
    return this.#step("dashboard", peer, async (attempt) => {
      const checks = this.#codes.open(attempt.provider.issuer, handle);
      const client = await this.settings.client(attempt.provider, { isFresh: false });
      const login = this.#admit(attempt, await client.finishCode(checks, query));
      await this.#succeed(attempt, login);
      this.store.saveLater(login);
      return login;
    });
  }

  beginAtTerminal(peer: string): Promise<LoginBeginReply> {
    return this.#step("terminal", peer, async ({ provider }) => {
      this.#parts.cluster.mustBeUnlocked();
      const { begun, proof } = await (await this.settings.client(provider, { isFresh: true })).beginDevice();
      return {
        handle: this.#devices.seal(provider.issuer, proof),
        url: providerUrlOf(begun.verification_uri_complete ?? begun.verification_uri, provider.issuer).href,
        userCode: begun.user_code,
        intervalSec: Math.min(60, Math.ceil(begun.interval ?? 5)),
      };
    });
  }

  finishAtTerminal({ handle, certificateRequest }: LoginFinishRequest, peer: string): Promise<LoginFinishReply> {
    const { cluster } = this.#parts;
    return this.#step("terminal", peer, async (attempt) => {
      const proof = this.#devices.open(attempt.provider.issuer, handle);
      const claims = await (await this.settings.client(attempt.provider, { isFresh: false })).finishDevice(proof);
      if (typeof claims === "string") return { issued: null, login: null, isTooFast: claims === "slow_down" };
      const login = this.#admit(attempt, claims);
      const issued = await cluster.issue(identityOfLogin(this.store.people, login), certificateRequest, login.sinceSec, login.untilSec);
      const refusal = await this.store.save(login).catch((cause: unknown) => {
        // The code is used up, so the command must not take this for a reason to ask again.
        const next = "cfs login needs a majority of the servers; the dashboard does not";
        throw new CfsError("IO", `the cluster has not stored the login: ${CfsError.from(cause).text}`, { cause, details: { next } });
      });
      if (refusal === "NO_SPACE") throw new CfsError(refusal, `the cluster has ${loginsMax} logins already; try again later`);
      if (refusal !== null) throw new CfsError(refusal, "the rights of this person have just changed; log in again");
      await this.#succeed(attempt, login);
      return { issued: replyOf(cluster, issued), login: loginInfo(cluster.book, login), isTooFast: false };
    });
  }

  async logOut({ identity, peer }: Pick<CallContext, "identity" | "peer">): Promise<LoginChangeReply> {
    const login = this.store.people.logins.get(identity?.id ?? "");
    if (login === undefined) return { isChanged: false, endedCount: 0, warnings: [] };
    await this.store.save({ ...login, isSignedOut: true });
    await this.#parts.audit.write({ who: `${personName(login)} at ${peer}`, did: "sign out", object: "terminal", result: "ok" });
    return { isChanged: true, endedCount: 1, warnings: [] };
  }

  async #step<T>(object: Attempt["fact"]["object"], peer: string, run: (attempt: Attempt) => Promise<T>): Promise<T> {
    const fact = { who: peer, did: "sign in", object };
    this.#runningCount++;
    try {
      this.#allowance.take(hostOf(peer));
      if (this.#runningCount > runningMax) throw new CfsError("AGAIN", `${runningMax} logins wait for the provider already; try again`);
      return await run({ provider: this.settings.current, peer, fact });
    } catch (reason) {
      const error = CfsError.from(reason);
      this.results[resultByCode[error.code] ?? "failed"]++;
      this.#parts.check.reject(error, fact);
      throw reason;
    } finally {
      this.#runningCount--;
    }
  }

  #admit({ provider, peer, fact }: Attempt, claims: Claims): Login {
    const { cluster, clock } = this.#parts;
    const { serial, revocations } = this.store.people;
    const person = personOf(claims);
    fact.who = `${personName(person)} at ${peer}`;
    if (revocations.get(person.subject)?.isDenied === true) {
      const next = "an administrator can undo that: cfs admin person allow SUBJECT";
      throw new CfsError("KEY_REVOKED", `an administrator has denied ${person.name} all access`, { details: { next } });
    }
    const groups = groupsOf(claims, provider.groupsClaim);
    const mapping = bestMapping(provider.mappings, groups);
    if (mapping === undefined) {
      const unmapped = {
        why: `has only groups without a role: ${shownText(groups.join(", ").slice(0, shownGroupCharsMax))}`,
        next: "ask an administrator to give one of your groups a role",
      };
      const { why, next } = groups.length > 0 ? unmapped : whyNoGroups(claims, provider.groupsClaim);
      throw new CfsError("NOT_PERMITTED", `the account ${person.name} ${why}`, { details: { next } });
    }
    const sinceSec = clock.wallTime().sec;
    const place = { isBrowser: fact.object === "dashboard", host: hostOf(peer) };
    return {
      ...person,
      ...place,
      id: cluster.newId(),
      mappingId: mapping.id,
      serial,
      sinceSec,
      untilSec: sinceSec + lifetimes.login,
      isSignedOut: false,
    };
  }

  async #succeed({ fact }: Attempt, login: Login): Promise<void> {
    const { audit, cluster } = this.#parts;
    await audit.write({ ...fact, object: `${fact.object} as ${loginInfo(cluster.book, login).role}`, result: "ok" });
    this.results.ok++;
  }
}
