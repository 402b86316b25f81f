/**
 * Owners and groups as clients send them: a number, or "name@domain" (RFC 8881, section 5.9). A
 * name means the account of this machine, whatever its domain is.
 */
import { readFileSync } from "node:fs";
import type { Principal } from "../kerberos/flavors.ts";
import { refusal } from "../status.ts";

const tables = { user: "/etc/passwd", group: "/etc/group" };

/** Clients with Kerberos send names as a rule, and those may be of a directory server. */
export function idOfOwner(text: string, kind: keyof typeof tables, principal: Principal | null): number {
  const id = numberIn(text) ?? numberIn(lookUp(text.split("@", 1)[0] ?? "", tables[kind])) ?? principal?.accounts.idOfOwner(kind, text);
  if (id === undefined) throw refusal("BADOWNER");
  return id;
}

function numberIn(text: string): number | null {
  return /^\d{1,10}$/.test(text) && Number(text) <= 0xffff_ffff ? Number(text) : null;
}

/** Names are rare, so each one reads the file, and a new account counts at once. */
function lookUp(name: string, table: string): string {
  let text: string;
  try {
    text = readFileSync(table, "latin1");
  } catch (reason) {
    const { code } = reason as NodeJS.ErrnoException;
    throw refusal(code === "EMFILE" || code === "ENFILE" ? "DELAY" : "BADOWNER");
  }
  const rows = text.split("\n").map((line) => line.split(":"));
  return rows.find(([first]) => first === name)?.[2] ?? "";
}
