/** How much a call proves. The names are those of the mount option `sec`. */
import type { Accounts } from "./accounts.ts";

/** The weakest comes first. For Kerberos, the index is the service of RFC 2203. */
export const flavors = ["sys", "krb5", "krb5i", "krb5p"] as const;
export type Flavor = (typeof flavors)[number];

/** As MOUNT names them (RFC 2623, section 4.2). */
export const flavorNumbers: Readonly<Record<Flavor, number>> = { sys: 1, krb5: 390_003, krb5i: 390_004, krb5p: 390_005 };

/** The sender of a call, as Kerberos has proven it. */
export interface Principal {
  /** NAME@REALM. */
  readonly name: string;
  readonly flavor: Flavor;
  /** For the names of owners that it sends. */
  readonly accounts: Pick<Accounts, "idOfOwner">;
}

/** Only the same sender with the same flavour gets a kept reply. */
export function senderOf(principal: Principal | null): string {
  return principal === null ? "sys" : `${principal.flavor} ${principal.name}`;
}

export function isWeaker(principal: Principal | null, demanded: Flavor): boolean {
  return demanded !== "sys" && flavors.indexOf(principal?.flavor ?? "sys") < flavors.indexOf(demanded);
}

/** A client without the option `sec` takes the first one that it can use. */
export function flavorsFrom(demanded: Flavor): readonly Flavor[] {
  return demanded === "sys" ? ["sys", ...flavorsFrom("krb5")] : flavors.slice(flavors.indexOf(demanded)).toReversed();
}
