/**
 * What a machine knows of its Active Directory. It holds no secret. `cfs gateway smb join` writes
 * it, and the gateways of SMB and NFS read it. The file is `Membership` as JSON.
 *
 * Its place is fixed, because a machine has one name service and so one domain.
 */
import { existsSync } from "node:fs";
import { CfsError } from "./errors.ts";
import type { IdRange } from "./id-range.ts";
import { readSmallFile } from "./typed-paths.ts";

export interface DomainIds extends IdRange {
  /** rid: `first` plus the last number of the SID. rfc2307: uidNumber and gidNumber. */
  readonly kind: "rid" | "rfc2307";
}

export interface Membership {
  readonly version: 1;
  /** Such as CORP.EXAMPLE.COM. */
  readonly realm: string;
  /** Such as CORP. */
  readonly workgroup: string;
  /** A domain that was made again under its old name has another one, and other users. */
  readonly guid: string;
  /** The account of this machine, in capitals and without its $. */
  readonly computer: string;
  readonly ids: DomainIds;
  /** When that account got its password. */
  readonly passwordAtMs: number;
}

export const domainDirectory = "/var/lib/cfs-domain";
export const membershipPath: string = `${domainDirectory}/membership.json`;
/** Lower ids belong to the system. Some programs take higher ones for negative. */
export const domainIdLimits: IdRange = { first: 1_000, last: 2_147_483_645 };

function isMembership(value: Partial<Membership> | null): value is Membership {
  if (value?.version !== 1) return false;
  const { realm, workgroup, guid, computer, ids, passwordAtMs } = value;
  if (ids?.kind !== "rid" && ids?.kind !== "rfc2307") return false;
  const hasNames = [realm, workgroup, guid, computer].every((name) => typeof name === "string" && /^[^\p{C}\\=:]{1,255}$/u.test(name));
  const hasNumbers = [ids.first, ids.last, passwordAtMs].every((number) => Number.isSafeInteger(number));
  return hasNames && hasNumbers && ids.first >= domainIdLimits.first && ids.first < ids.last && ids.last <= domainIdLimits.last;
}

/** Null if the text is damaged, or of a later version. */
export function parseMembership(text: string): Membership | null {
  try {
    const value = JSON.parse(text) as Partial<Membership> | null;
    return isMembership(value) ? value : null;
  } catch (reason) {
    if (reason instanceof SyntaxError) return null;
    throw reason;
  }
}

/** Null if the machine is no member. */
export function readMembership(path: string = membershipPath): Membership | null {
  if (!existsSync(path)) return null;
  const membership = parseMembership(readSmallFile(path, "a membership").toString());
  if (membership !== null) return membership;
  const next = "remove it, and join with the same ids as before: cfs gateway smb join DOMAIN --reuse-account";
  throw new CfsError("CORRUPT", `${path} is damaged, or a later release of cfs wrote it`, { details: { next } });
}
