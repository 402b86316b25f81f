/**
 * Joins and leaves a domain. Both ask for the password only when all else is in order.
 *
 * Invariant: an account that exists is taken only on request. A join gives it a new password, which
 * locks out the machine or the program that has used it.
 */
import { CfsError, domainDirectory, membershipPath, readMembership } from "@cfs/core";
import type { DomainIds, Membership } from "@cfs/core";
import { makeFolder } from "../samba.ts";
import { memberSettings } from "./domain-config.ts";
import {
  flush,
  formerPath,
  lockAccount,
  mustBeMember,
  privateDirectory,
  removeSecrets,
  renameDurably,
  secretsPath,
  takeLock,
  writeMembership,
} from "./domain-state.ts";
import { idRuleOf, otherIdsError } from "./id-mark.ts";
import { checkLocalIds, checkMachine } from "./machine-checks.ts";
import { writeKeytab } from "./machine-password.ts";
import { findController, NetAds, newResolver } from "./net-ads.ts";
import type { Login } from "./net-ads.ts";

export interface JoinRequest {
  readonly realm: string;
  readonly computer: string;
  readonly ids: DomainIds;
  /** The organizational unit of a new account. */
  readonly unit: string | null;
  readonly mayReuseAccount: boolean;
  readonly mayChangeIds: boolean;
}

/** Clients get tickets for this name. */
export function memberHost({ computer, realm }: Membership): string {
  return `${computer}.${realm}`.toLowerCase();
}

function succeeds(work: Promise<unknown>): Promise<boolean> {
  return work.then(
    () => true,
    () => false,
  );
}

/** A record that exists stays as it is. A domain may forbid updates, which fails no join. */
async function enterInDns(net: NetAds, host: string): Promise<boolean> {
  const resolver = newResolver();
  const isKnown = (): Promise<boolean> => succeeds(Promise.any([resolver.resolve4(host), resolver.resolve6(host)]));
  return (await isKnown()) || (await succeeds(net.run(["dns", "register", host], "machine"))) || isKnown();
}

async function makeAccount(net: NetAds, membership: Membership, { unit, mayReuseAccount }: JoinRequest, login: Login): Promise<void> {
  const { computer, realm } = membership;
  const host = memberHost(membership);
  const found = await net.run(["search", `(sAMAccountName=${computer}$)`, "sAMAccountName", "servicePrincipalName"], login);
  const lines = found.toLowerCase().split("\n");
  const exists = lines.some((line) => line.startsWith("samaccountname:"));
  if (exists && !mayReuseAccount) {
    const next = "choose another name with --computer; or, if nothing else uses that account, add --reuse-account";
    throw new CfsError("EXISTS", `${realm} already has a computer ${computer}`, { details: { next } });
  }
  await net.run(["join", "--no-dns-updates", `dnshostname=${host}`, ...(unit === null ? [] : [`createcomputer=${unit}`])], login);
  try {
    // HOST/ stands for cifs/ in a domain, but not for nfs/.
    for (const service of [`nfs/${host}`, `nfs/${computer.toLowerCase()}`])
      if (!lines.includes(`serviceprincipalname: ${service}`)) await net.run(["setspn", "add", computer, service], login);
    await writeKeytab(net);
  } catch (reason) {
    if (!exists) await succeeds(net.run(["leave"], login));
    throw reason;
  }
}

export async function joinDomain(request: JoinRequest, ask: () => Promise<Login>): Promise<Membership & { readonly isInDns: boolean }> {
  const { realm, computer, ids } = request;
  using _lock = lockAccount();
  const present = readMembership();
  if (present !== null) {
    const next = "see: cfs gateway smb domain status; or first: cfs gateway smb leave";
    throw new CfsError("EXISTS", `this machine is already a member of ${present.realm}`, { details: { next } });
  }
  await checkMachine();
  checkLocalIds(ids);
  const { name, workgroup, guid } = await findController(realm, computer, "write");
  const membership: Membership = { version: 1, realm, workgroup, guid, computer, ids, passwordAtMs: Date.now() };
  const former = request.mayChangeIds ? null : readMembership(formerPath);
  if (former !== null && idRuleOf(former) !== idRuleOf(membership)) throw otherIdsError("this machine had", idRuleOf(former), membership);
  const login = await ask();
  removeSecrets();
  makeFolder(domainDirectory, 0o755);
  makeFolder(privateDirectory, 0o700);
  using net = new NetAds(name);
  try {
    await net.configure(memberSettings(membership), secretsPath);
    await makeAccount(net, membership, request, login);
  } catch (reason) {
    removeSecrets();
    throw reason;
  }
  for (const path of [secretsPath, privateDirectory]) flush(path);
  writeMembership(membership);
  return { ...membership, isInDns: await enterInDns(net, memberHost(membership)) };
}

/** Without `ask` the domain hears nothing, and keeps the account. */
export async function leaveDomain(ask: (() => Promise<Login>) | null): Promise<Membership> {
  using _lock = lockAccount();
  const membership = mustBeMember();
  using idle = takeLock("winbindd");
  if (idle === null) {
    const next = "stop them first: systemctl stop cfs-smb cfs-domain";
    throw new CfsError("BUSY", "an SMB gateway or `cfs gateway smb domain run` still uses the membership", { details: { next } });
  }
  if (ask !== null) {
    const { name } = await findController(membership.realm, membership.computer, "write").catch((cause: unknown) => {
      const { code, text } = CfsError.from(cause);
      throw new CfsError(code, text, {
        cause,
        details: { next: "correct that, or leave without the domain: cfs gateway smb leave --local" },
      });
    });
    using net = new NetAds(name);
    await net.configure(memberSettings(membership), secretsPath);
    await net.run(["leave"], await ask());
  }
  renameDurably(membershipPath, formerPath);
  removeSecrets();
  return membership;
}
