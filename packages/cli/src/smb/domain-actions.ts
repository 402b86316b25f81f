/** What the commands for Active Directory do. Only they load this file. */
import { once } from "node:events";
import { hostname } from "node:os";
import { jsonLogger, readMembership } from "@cfs/core";
import type { DomainIds, LogLevel, Membership } from "@cfs/core";
import {
  checkDomain,
  joinDomain,
  keytabPath,
  leaveDomain,
  localIdWarnings,
  memberHost,
  mustBeMember,
  rotatePassword,
  startNameService,
  checkedPassword,
  parseAdministrator,
  parseComputer,
  parseDomainIds,
  parseRealm,
  parseUnit,
} from "@cfs/smb";
import type { Login } from "@cfs/smb";
import type { Ui } from "../output/output.ts";
import { named } from "./actions.ts";
import { readPassword } from "./password.ts";

export interface JoinFlags {
  readonly user: string;
  readonly computer?: string;
  readonly ou?: string;
  readonly ids: DomainIds["kind"];
  readonly idRange?: string;
  readonly reuseAccount?: true;
  readonly changeIds?: true;
}

export interface LeaveFlags {
  readonly user: string;
  readonly local?: true;
}

function loginOf(name: string, ui: Ui): () => Promise<Login> {
  const user = parseAdministrator(name.trim());
  return async () => ({ user, password: checkedPassword(await readPassword(ui, user)) });
}

function fieldsOf(membership: Membership): object {
  const { realm, workgroup, computer, ids, passwordAtMs } = membership;
  return { isMember: true, realm, workgroup, computer, host: memberHost(membership), ids, passwordAtMs, keytab: keytabPath };
}

function printMembership(membership: Membership, ui: Ui): void {
  const { realm, workgroup, ids } = membership;
  ui.print(`${memberHost(membership)} is a member of ${realm}, whose users are ${workgroup}\\NAME here`);
  ui.print("other machines get the same ids with:");
  ui.print(`  cfs gateway smb join ${realm.toLowerCase()} --ids ${ids.kind} --id-range ${ids.first}-${ids.last}`);
}

export async function join(domain: string, flags: JoinFlags, ui: Ui): Promise<void> {
  const request = {
    realm: parseRealm(domain),
    computer: parseComputer(flags.computer?.trim() ?? hostname().replace(/\..*/, "")),
    ids: parseDomainIds(flags.ids, flags.idRange),
    unit: flags.ou === undefined ? null : parseUnit(flags.ou),
    mayReuseAccount: flags.reuseAccount ?? false,
    mayChangeIds: flags.changeIds ?? false,
  };
  const joined = await joinDomain(request, loginOf(flags.user, ui)).catch(named);
  ui.result({ ...fieldsOf(joined), isInDns: joined.isInDns }, () => {
    printMembership(joined, ui);
    ui.print("next: systemctl enable --now cfs-domain, and restart the gateways of this machine");
    ui.print(`an NFS gateway needs: --keytab ${keytabPath}`);
    for (const warning of localIdWarnings(joined.ids)) ui.note(warning);
    if (!joined.isInDns) ui.note(`DNS has refused the name ${memberHost(joined)}; add it there, because Kerberos needs it`);
  });
}

export async function leave({ user, local }: LeaveFlags, ui: Ui): Promise<void> {
  const { realm, computer } = await leaveDomain(local ? null : loginOf(user, ui)).catch(named);
  ui.result({ isMember: false, realm, computer }, () => {
    ui.print(`this machine has left ${realm}; files keep their ids`);
    if (local) ui.note(`the domain still has the computer ${computer}; delete it there`);
  });
}

/** Returns whether the machine is a working member. */
export async function showStatus(directory: string | null, ui: Ui): Promise<boolean> {
  const membership = readMembership();
  if (membership === null) {
    ui.result({ isMember: false, isHealthy: false }, () =>
      ui.print("this machine is no member of a domain; see: cfs gateway smb join --help"),
    );
    return false;
  }
  const checks = await checkDomain(membership, directory).catch(named);
  const isHealthy = checks.every(({ isOk }) => isOk);
  ui.result({ ...fieldsOf(membership), isHealthy, checks }, () => {
    printMembership(membership, ui);
    ui.print("");
    for (const { name, isOk, text, next } of checks) {
      ui.print(`${name.padEnd(10)}${isOk ? "ok      " : "FAILED  "}${text}`);
      if (next !== null) ui.print(`${" ".repeat(18)}next: ${next}`);
    }
  });
  return isHealthy;
}

export async function runNames(logLevel: LogLevel, ui: Ui): Promise<void> {
  const membership = mustBeMember();
  const logger = jsonLogger((line) => ui.stderr.write(line), logLevel);
  // While another process runs winbindd, nothing else keeps this one alive.
  using _alive = setInterval(() => undefined, 3_600_000);
  await using _service = await startNameService(logger, logLevel === "debug", ui.signal).catch(named);
  ui.result({ pid: process.pid, ...fieldsOf(membership) }, () => ui.print(`this machine knows the users of ${membership.realm}`));
  if (!ui.signal.aborted) await once(ui.signal, "abort");
}

export async function rotate(ui: Ui): Promise<void> {
  const { hasChanged, ...membership } = await rotatePassword().catch(named);
  ui.result({ ...fieldsOf(membership), hasChanged }, () => {
    if (hasChanged) ui.print(`${membership.computer} has a new password and keytab; gateways need no restart`);
    else ui.print("the keytab is complete again; for a new password, run this once more");
  });
}
