/** Tries each thing that a member depends on, and changes nothing. */
import { CfsError, shownText, UsageError } from "@cfs/core";
import type { Membership } from "@cfs/core";
import { outputOf } from "../samba.ts";
import { memberSettings } from "./domain-config.ts";
import { keytabPath, secretsPath } from "./domain-state.ts";
import { idRuleOf, otherIdsError, readIdMark } from "./id-mark.ts";
import { checkLocalIds, checkMachine, winbindAnswers } from "./machine-checks.ts";
import { isKeytabBehind } from "./machine-password.ts";
import { findController, NetAds } from "./net-ads.ts";

export interface DomainCheck {
  readonly name: string;
  readonly isOk: boolean;
  readonly text: string;
  readonly next: string | null;
}

const domainUsersRid = 513;

async function check(name: string, work: () => string | Promise<string>): Promise<DomainCheck> {
  try {
    return { name, isOk: true, text: await work(), next: null };
  } catch (reason) {
    if (reason instanceof UsageError) return { name, isOk: false, text: reason.message, next: reason.next };
    if (!(reason instanceof CfsError)) throw reason;
    return { name, isOk: false, text: reason.text, next: reason.details["next"]?.toString() ?? null };
  }
}

async function tryNames({ ids, workgroup }: Membership): Promise<string> {
  await checkMachine();
  checkLocalIds(ids);
  if (!(await winbindAnswers()))
    throw new CfsError("UNREACHABLE", "winbindd does not run", { details: { next: "systemctl enable --now cfs-domain" } });
  try {
    const sid = /S-1-5-21[\d-]+/.exec(await outputOf("wbinfo", [`--domain-info=${workgroup}`]))?.[0];
    const gid = await outputOf("wbinfo", [`--sid-to-gid=${sid}-${domainUsersRid}`]);
    return `winbindd answers; Domain Users has the gid ${gid.trim()}`;
  } catch (cause) {
    const next = ids.kind === "rid" ? "see the log of cfs-domain" : `give that group a gidNumber in ${ids.first}-${ids.last}`;
    throw new CfsError("NOT_FOUND", "winbindd finds no gid of Domain Users, so no user can log in", { cause, details: { next } });
  }
}

async function tryAccount(membership: Membership): Promise<string> {
  const { name, clockOffsetSec } = await findController(membership.realm, membership.computer, "read");
  using net = new NetAds(name);
  await net.configure(memberSettings(membership), secretsPath);
  await net.run(["testjoin"], "machine");
  return `${name} accepts this machine; the clocks differ by ${Math.abs(clockOffsetSec)} s`;
}

function tryKeytab(): string {
  if (!isKeytabBehind()) return keytabPath;
  throw new CfsError("NO_KEY", `${keytabPath} may lack the newest keys`, { details: { next: "cfs gateway smb domain rotate" } });
}

function tryDirectory(membership: Membership, directory: string): string {
  const rule = readIdMark(directory);
  if (rule === idRuleOf(membership)) return `${shownText(directory)} has the ids of this machine`;
  if (rule !== null) throw otherIdsError(`${shownText(directory)} has`, rule, membership);
  const next = "name the top directory of an SMB share, on a mount";
  throw new CfsError("NO_DATA", `no member of a domain has shared ${shownText(directory)}`, { details: { next } });
}

export function checkDomain(membership: Membership, directory: string | null): Promise<readonly DomainCheck[]> {
  return Promise.all([
    check("account", () => tryAccount(membership)),
    check("names", () => tryNames(membership)),
    check("keytab", tryKeytab),
    ...(directory === null ? [] : [check("directory", () => tryDirectory(membership, directory))]),
  ]);
}
