/**
 * Whose certificate a command shows. Every user has certificates of their own. Root on a server may
 * also use that of the user `cfs`, so that nobody has to become that user.
 */
import { homedir } from "node:os";
import { CfsError } from "@cfs/core";
import { type ClientCredentials, CredentialStore, serviceHome } from "@cfs/trust";
import { type Address, formatAddress } from "../input/parse.ts";

/** Null also where the store cannot tell. Whoever connects then reports why. */
function credentialsIn(home: string, server: Address): ClientCredentials | null {
  try {
    return new CredentialStore(home).find(server);
  } catch (reason) {
    if (reason instanceof CfsError) return null;
    throw reason;
  }
}

/** A mount keeps the rights of root's own certificate, also if these are fewer. */
export function certificateHome(server: Address, purpose: "admin" | "files"): string {
  const home = homedir();
  const ofService = process.geteuid?.() === 0 ? credentialsIn(serviceHome, server) : null;
  if (ofService === null) return home;
  const own = credentialsIn(home, server);
  if (own === null) return serviceHome;
  if (own.clusterId === ofService.clusterId) return purpose === "admin" ? serviceHome : home;
  const address = formatAddress(server);
  return ofService.addresses.includes(address) && !own.addresses.includes(address) ? serviceHome : home;
}
