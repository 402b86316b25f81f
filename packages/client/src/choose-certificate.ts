/**
 * Which of a user's certificates is for a server. The addresses in the files decide if they name
 * one cluster. Otherwise a handshake shows whose server answers there.
 *
 * Invariant: it changes no file. The certificate of an old cluster may be the only key to it.
 */
import { dirname } from "node:path";
import { CfsError, formatAddress, type Clock } from "@cfs/core";
import { type Address, clusterSecurity, type ServerAddress, UnaryClient } from "@cfs/rpc";
import { type ClientCredentials, CredentialStore, isLoopback, noCertificateFor } from "@cfs/trust";

export interface ChosenCertificate {
  readonly home: string;
  readonly credentials: ClientCredentials;
}

export interface ChoiceOptions {
  /** For each handshake. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

const shownAddressesMax = 3;

export function isOfOtherCluster(reason: unknown): boolean {
  return reason instanceof CfsError && reason.code === "KEY_REJECTED" && reason.text.includes("another cluster");
}

/** For a server that is of none of the clusters in these homes. */
export function noCertificateFits(homes: readonly string[], server: Address): CfsError {
  const folders = homes.flatMap((home) => {
    const store = new CredentialStore(home);
    return store.all().map(({ clusterId, addresses }) => {
      const shown = addresses.toSorted((a, b) => Number(isLocal(a)) - Number(isLocal(b))).slice(0, shownAddressesMax);
      return `${dirname(store.pathOf(clusterId))} is of the cluster at ${shown.join(", ") || "no known address"}`;
    });
  });
  const text = `no certificate fits ${formatAddress(server)}, which is a server of another cluster: ${folders.join("; ")}`;
  const next = "name another server, or get a token of its cluster: cfs setup token, or cfs admin token create --client";
  return new CfsError("KEY_REJECTED", text, { details: { next } });
}

function isLocal(address: string): boolean {
  return isLoopback(address.replaceAll(/^\[|\]?:\d+$/g, ""));
}

/** Throws if no server of a cluster answers there. */
async function fits(clock: Clock, credentials: ClientCredentials, address: Address, options: ChoiceOptions): Promise<boolean> {
  try {
    await using _client = await UnaryClient.open(
      { clock, security: clusterSecurity(clock, credentials.clusterId, credentials) },
      address,
      options,
    );
    return true;
  } catch (reason) {
    if (!(reason instanceof CfsError) || !reason.code.startsWith("KEY_")) throw reason;
    // A certificate that has ended is still the one to renew.
    return !isOfOtherCluster(reason);
  }
}

/**
 * Null for a server of this machine that needs none. If several `homes` have a certificate of the
 * cluster, the first one counts.
 */
export async function chooseCertificate(
  clock: Clock,
  homes: readonly string[],
  server: ServerAddress,
  options: ChoiceOptions,
): Promise<ChosenCertificate | null> {
  const all = homes.flatMap((home) => new CredentialStore(home).candidates(server).map((one) => ({ ...one, home })));
  const clusters = [...Map.groupBy(all, ({ credentials }) => credentials.clusterId).values()];
  const named = clusters.filter((ofCluster) => ofCluster.some(({ isNamed }) => isNamed));
  const choices = [...named, ...clusters.filter((one) => !named.includes(one))].flatMap((ofCluster) => ofCluster.slice(0, 1));
  const [likeliest] = choices;
  if (likeliest === undefined) {
    if (isLoopback(server.host)) return null;
    throw noCertificateFor(server);
  }
  if (choices.length === 1 || named.length === 1) return likeliest;
  let silence: unknown;
  for (const address of [server, ...(server.others ?? [])]) {
    try {
      for (const choice of choices) if (await fits(clock, choice.credentials, address, options)) return choice;
    } catch (reason) {
      options.signal?.throwIfAborted();
      if (!(reason instanceof CfsError)) throw reason;
      silence ??= reason;
      continue;
    }
    throw noCertificateFits(homes, address);
  }
  // It knows further servers, which the caller may try.
  if (named.length > 0) return likeliest;
  throw silence;
}
