/**
 * The certificate that `cfs login` has left. Admin calls show it in place of that of the machine.
 *
 * Invariant: a login that has ended is an error. The machine may have more rights than the person,
 * and the audit log would not name who has used them.
 */
import { homedir } from "node:os";
import { chooseCertificate } from "@cfs/client";
import type { OwnCertificate } from "@cfs/client";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { addressOf, clusterSecurity } from "@cfs/rpc";
import { CredentialStore, validityOf } from "@cfs/trust";
import type { ClientCredentials } from "@cfs/trust";
import { formatAddress } from "../input/parse.ts";
import type { ServerAddress } from "../input/parse.ts";
import { certificateHomes } from "./certificate-home.ts";

const handshakeTimeoutMs = 5_000;

export function loginStore(): CredentialStore {
  return new CredentialStore(homedir(), "login");
}

/** Null unless this user has a login for the cluster of this server. */
export async function loginFor(clock: Clock, server: ServerAddress): Promise<ClientCredentials | null> {
  const store = loginStore();
  if (store.all().length === 0) return null;
  const candidates = store.candidates(server);
  const named = candidates.find(({ isNamed }) => isNamed);
  if (named !== undefined) return named.credentials;
  const machine = await chooseCertificate(clock, certificateHomes("admin"), server, { timeoutMs: handshakeTimeoutMs }).catch(() => null);
  return machine === null ? (candidates[0]?.credentials ?? null) : store.load(machine.credentials.clusterId);
}

export function openLogin(
  clock: Clock,
  login: ClientCredentials,
  server: ServerAddress,
): Pick<OwnCertificate, "security" | "cluster" | "grants"> {
  const { untilSec } = validityOf(login.certificate);
  if (clock.wallTime().sec >= untilSec)
    throw withLoginHint(new CfsError("KEY_EXPIRED", `your login has ended at ${new Date(untilSec * 1000).toISOString()}`), server);
  const others = [...(server.others ?? []), ...login.addresses.filter((one) => one !== formatAddress(server)).map(addressOf)];
  return { security: clusterSecurity(clock, login.clusterId, login), cluster: { ...server, others }, grants: login.grants };
}

export function withLoginHint(reason: unknown, server: ServerAddress): unknown {
  if (!(reason instanceof CfsError) || !reason.code.startsWith("KEY_")) return reason;
  // Such a code can also be about another site, or about a token.
  if (!/login .*has ended|does not know client|authority of another cluster/.test(reason.text)) return reason;
  const text =
    reason.code === "KEY_REJECTED" ? "your login has ended: the cluster no longer knows it, or has another authority" : reason.text;
  const next = `log in again: cfs login --server ${formatAddress(server)}; or go back to the certificate of this machine: cfs logout`;
  return new CfsError(reason.code, text, { cause: reason, details: { next } });
}
