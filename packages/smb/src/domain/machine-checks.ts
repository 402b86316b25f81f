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

/** A user can act as each of its subordinate ids, in a user namespace. Null without an overlap. */
function subordinateOverlap({ first, last }: DomainIds, read: typeof textOf): string | null {
  for (const path of ["/etc/subuid", "/etc/subgid"])
    for (const [, name, start, count] of read(path).matchAll(/^([^#:\n]+):(\d+):(\d+)/gm)) {
      const [from, to] = [Math.max(first, Number(start)), Math.min(last, Number(start) + Number(count) - 1)];
      if (from <= to) return `${name} in ${path} can act as the ids ${from}-${to}`;
    }
  return null;
}

/** Overlaps that do no harm yet, or that cfs cannot judge. */
export function localIdWarnings(ids: DomainIds, read: typeof textOf = textOf): string[] {
  const [overlap, settings] = [subordinateOverlap(ids, read), read("/etc/login.defs")];
  const valueOf = (name: string, usual: number): number => Number(new RegExp(`^\\s*${name}\\s+(\\d+)`, "m").exec(settings)?.[1] ?? usual);
  const mayCome = ["SUB_UID", "SUB_GID"].some(
    (name) =>
      valueOf(`${name}_COUNT`, 65_536) > 0 &&
      valueOf(`${name}_MIN`, 100_000) <= ids.last &&
      valueOf(`${name}_MAX`, 600_100_000) >= ids.first,
  );
  const later =
    "useradd may give new local users ids of the domain; in /etc/login.defs, put SUB_UID_MIN, SUB_GID_MIN and their _MAX outside";
  return [
    ...(overlap === null ? [] : [`${overlap}; give none of them to the domain`]),
    ...(mayCome ? [`${later} of ${ids.first}-${ids.last}`] : []),
  ];
}

/** With rfc2307 a person chooses each id, and may mean the local account. */
export function checkLocalIds(ids: DomainIds, read: typeof textOf = textOf): void {
  const { kind, first, last } = ids;
  if (kind !== "rid") return;
  for (const path of ["/etc/passwd", "/etc/group"]) {
    const rows = [...read(path).matchAll(/^([^:\n]+):[^:\n]*:(\d+):/gm)];
    const [, name, id] = rows.find((row) => Number(row[2]) >= first && Number(row[2]) <= last) ?? [];
    if (name === undefined) continue;
    throw new UsageError(`${name} in ${path} has the id ${id}, which the domain would use too`, "choose another --id-range");
  }
  const overlap = subordinateOverlap(ids, read);
  const next = `move that entry out of ${first}-${last}; or, before any machine has joined, choose another --id-range`;
  if (overlap !== null) throw new UsageError(`${overlap}, which the domain would use too`, next);
}
