/**
 * What a person types for a join. None of it can become a flag of net, or change an LDAP filter.
 */
import { domainIdLimits, shownText, UsageError } from "@cfs/core";
import type { DomainIds } from "@cfs/core";

const defaultRanges = { rid: "1000000-999999999", rfc2307: "10000-999999999" } as const;
/** The first user of a domain has a RID of about 1,100. */
const ridCountMin = 10_000;
/** net reads no longer line. */
const passwordBytesMax = 127;

function refused(text: string, rule: string, next: string): UsageError {
  return new UsageError(`"${shownText(text.slice(0, 100))}" ${rule}`, next);
}

export function parseRealm(text: string): string {
  const name = text.trim().replace(/\.$/, "");
  if (name.length <= 200 && /^(?:[a-z\d][a-z\d-]{0,62}\.)+[a-z][a-z\d-]{0,62}$/i.test(name)) return name.toUpperCase();
  throw refused(text, "is not the DNS name of a domain", "give the whole name, such as corp.example.com");
}

export function parseComputer(text: string): string {
  if (/^(?!\d+$|localhost$)[a-z\d](?:[a-z\d-]{0,13}[a-z\d])?$/i.test(text)) return text.toUpperCase();
  throw refused(text, "cannot name a computer of a domain", "choose up to 15 letters, digits and hyphens: --computer NAME");
}

export function parseAdministrator(text: string): string {
  // Samba takes what follows a % for the password. So the message must not repeat the text.
  if (/^[^\p{C}%]{1,256}$/u.test(text)) return text;
  throw new UsageError("--user is a name of 1 to 256 characters, without %", "give the password at the prompt, or on stdin");
}

export function parseUnit(text: string): string {
  if (/^[^\p{C}\\=,]{1,512}$/u.test(text)) return text;
  throw refused(text, "is not the path of an organizational unit", "write it from the top, such as: --ou Servers/Storage");
}

export function checkedPassword(text: string): string {
  if (text !== "" && Buffer.byteLength(text) <= passwordBytesMax && !/\p{Cc}/u.test(text)) return text;
  throw new UsageError(`the password must be one line of 1 to ${passwordBytesMax} bytes`, "give it at the prompt, or on stdin");
}

export function parseDomainIds(kind: DomainIds["kind"], range: string = defaultRanges[kind]): DomainIds {
  const [, first = 0, last = 0] = /^(\d{1,10})-(\d{1,10})$/.exec(range.trim())?.map(Number) ?? [];
  const next = `for example: --id-range ${defaultRanges[kind]}`;
  if (first < domainIdLimits.first || last > domainIdLimits.last || first >= last)
    throw refused(range, `is no range FIRST-LAST within ${domainIdLimits.first}-${domainIdLimits.last}`, next);
  if (kind === "rid" && last - first + 1 < ridCountMin) throw refused(range, `has fewer than ${ridCountMin} ids`, next);
  return { kind, first, last };
}
