/**
 * Whose certificate a command shows. Every user has certificates of their own. Root on a server may
 * also use that of the user `cfs`, so that nobody has to become that user.
 */
import { homedir } from "node:os";
import { CfsError, SteadyClock, systemClock } from "@cfs/core";
import { CredentialStore, serviceHome } from "@cfs/trust";
import type { ServerAddress } from "../input/parse.ts";

type Purpose = "admin" | "files";

const handshakeTimeoutMs = 5_000;

function hasCertificates(home: string): boolean {
  try {
    return new CredentialStore(home).all().length > 0;
  } catch (reason) {
    if (reason instanceof CfsError) return false;
    throw reason;
  }
}

/** The best first. A mount keeps the rights of root's own certificate, also if these are fewer. */
export function certificateHomes(purpose: Purpose): readonly string[] {
  const home = homedir();
  if (process.geteuid?.() !== 0 || home === serviceHome || !hasCertificates(serviceHome)) return [home];
  if (!hasCertificates(home)) return [serviceHome];
  return purpose === "admin" ? [serviceHome, home] : [home, serviceHome];
}

export async function certificateHome(server: ServerAddress, purpose: Purpose): Promise<string> {
  const homes = certificateHomes(purpose);
  if (homes.every((home) => home === homedir())) return homedir();
  const { chooseCertificate } = await import("@cfs/client");
  using clock = new SteadyClock(systemClock());
  return (await chooseCertificate(clock, homes, server, { timeoutMs: handshakeTimeoutMs }))?.home ?? homedir();
}
