/**
 * What a member needs of its machine. cfs changes nothing in /etc, so each error says what to do.
 */
import { existsSync, globSync, readFileSync } from "node:fs";
import { CfsError, UsageError } from "@cfs/core";
import type { DomainIds } from "@cfs/core";
import { outputOf, programPath, Samba } from "../samba.ts";
import { winbindDirectory } from "./domain-state.ts";

const install =
  "install it: apt-get install winbind libnss-winbind, or: dnf install samba-winbind samba-winbind-clients samba-common-tools";

function textOf(path: string): string {
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}

export function winbindAnswers(): Promise<boolean> {
  return outputOf("wbinfo", ["--ping"]).then(
    () => true,
    () => false,
  );
}

function checkPackages(): void {
  const missing = (what: string): CfsError =>
    new CfsError("NOT_FOUND", `a member of a domain needs winbind, and this machine lacks its ${what}`, { details: { next: install } });
  for (const program of ["net", "winbindd", "wbinfo"]) programPath(program, missing);
  if (globSync("{/usr,}/{lib,lib64,lib/*-linux-*}/libnss_winbind.so*").length === 0) throw missing("library libnss_winbind");
}

function checkNameSwitch(): void {
  const text = textOf("/etc/nsswitch.conf").replaceAll(/#.*/g, "");
  const lacking = ["passwd", "group", "initgroups"].filter((table) => {
    const line = new RegExp(`^\\s*${table}\\s*:.*`, "m").exec(text)?.[0];
    return line === undefined ? table !== "initgroups" : !/\bwinbind\b/.test(line);
  });
  if (lacking.length === 0) return;
  const next = `add the word winbind to the end of these lines: ${lacking.join(", ")}`;
  throw new CfsError("INVALID", "/etc/nsswitch.conf does not ask winbind for the users of a domain", { details: { next } });
}

/** Two name services would give one user two ids, and all winbindd use the same socket. */
async function checkOtherMembers(): Promise<void> {
  const sssd = globSync("/etc/sssd/{sssd,conf.d/*}.conf").find((path) => /^\s*id_provider\s*=\s*(?:ad|ipa)\s*$/im.test(textOf(path)));
  if (sssd !== undefined) {
    const next = "serve SMB from another machine, or end that membership first: realm leave";
    throw new CfsError("EXISTS", `sssd has joined this machine to a domain, as ${sssd} says`, { details: { next } });
  }
  const isOwn = (): boolean => new Samba(winbindDirectory).pidOf("winbindd") !== null;
  // That of cfs may start or end during the question.
  if (isOwn() || !(await winbindAnswers()) || isOwn()) return;
  const next = "if no logins depend on it: systemctl disable --now winbind; otherwise serve SMB from another machine";
  throw new CfsError("EXISTS", "this machine runs a winbindd that cfs has not started", { details: { next } });
}

export async function checkMachine(): Promise<void> {
  checkPackages();
  await checkOtherMembers();
  checkNameSwitch();
}

/** With rfc2307 a person chooses each id, and may mean the local account. */
export function checkLocalIds({ kind, first, last }: DomainIds): void {
  if (kind !== "rid") return;
  for (const path of ["/etc/passwd", "/etc/group"]) {
    const rows = [...textOf(path).matchAll(/^([^:\n]+):[^:\n]*:(\d+):/gm)];
    const [, name, id] = rows.find((row) => Number(row[2]) >= first && Number(row[2]) <= last) ?? [];
    if (name === undefined) continue;
    throw new UsageError(`${name} in ${path} has the id ${id}, which the domain would use too`, "choose another --id-range");
  }
}
