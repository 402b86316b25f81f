/**
 * Trades the identity token of this process (OIDC) for a short-lived certificate.
 *
 * Invariant: the token goes only to a server of an authority that the environment names, or that
 * such a server has named with the last certificate. The files are read for each trade, because
 * Kubernetes replaces them.
 */
import { hostname } from "node:os";
import { firstAnswer, trustService } from "@cfs/api";
import type { EnrolOptions } from "@cfs/api";
import { CfsError, formatAddress, readConfigText, shownText } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { clusterSecurity, tokenSecurity, UnaryClient } from "@cfs/rpc";
import type { Address, ClientSecurity } from "@cfs/rpc";
import { createRequest, fingerprintOf, identityTokenCharsMax, isGrant } from "@cfs/trust";
import type { ClientCredentials } from "@cfs/trust";

/** The server may have to fetch the keys of the issuer first. */
const callTimeoutMs = 15_000;
const fingerprintsMax = 8;
const addressesMax = 64;

const variable = (name: string): string => process.env[name] ?? "";
const noKey = (text: string, next: string): CfsError => new CfsError("NO_KEY", text, { details: { next } });

export function hasIdentityToken(): boolean {
  return variable("CFS_IDENTITY_TOKEN_FILE") !== "";
}

function readFileOf(name: string): string {
  const path = variable(name);
  // The workers of a mount have another working directory.
  if (path !== "" && !path.startsWith("/")) throw noKey(`${name} is not an absolute path`, "begin it with /");
  try {
    return path === "" ? "" : readConfigText(path, name).trim();
  } catch (reason) {
    const why = (reason as NodeJS.ErrnoException).code ?? (reason as Error).message;
    throw noKey(`${shownText(path)} cannot be read: ${why}`, `check ${name}`);
  }
}

function readToken(): string {
  if (!hasIdentityToken())
    throw noKey("only an identity token renews the certificate of this user", "set CFS_IDENTITY_TOKEN_FILE and CFS_AUTHORITY");
  const token = readFileOf("CFS_IDENTITY_TOKEN_FILE");
  // A wrong path must not send some other secret.
  if (token.length <= identityTokenCharsMax && /^[\w-]+\.[\w-]+\.[\w-]*$/.test(token)) return token;
  throw noKey(`the file of CFS_IDENTITY_TOKEN_FILE has no JWT of up to ${identityTokenCharsMax} characters`, "name a projected token");
}

/** There are two while the authority is replaced. */
function readFingerprints(): string[] {
  const all = `${variable("CFS_AUTHORITY")} ${readFileOf("CFS_AUTHORITY_FILE")}`.toLowerCase().match(/[^\s,]+/g) ?? [];
  if (all.length > 0 && all.length <= fingerprintsMax && all.every((one) => /^[0-9a-f]{64}$/.test(one))) return all;
  throw noKey(
    `an identity token needs CFS_AUTHORITY or CFS_AUTHORITY_FILE, with 1 to ${fingerprintsMax} fingerprints of 64 hex digits`,
    "on a server, see: cfs admin authority list",
  );
}

function securityFor(clock: Clock, fingerprints: readonly string[], last: ClientCredentials | null): ClientSecurity {
  const known = last?.authorities.map((one) => fingerprintOf(one)) ?? [];
  return {
    credentials: last,
    check(chain) {
      const shown = chain.slice(1).map((one) => fingerprintOf(one));
      if (last !== null && shown.some((one) => known.includes(one))) return clusterSecurity(clock, last.clusterId, last).check(chain);
      const authority = shown.find((one) => fingerprints.includes(one));
      if (authority !== undefined && last !== null && chain[0]?.subjectAltName?.includes(`cfs://${last.clusterId}/`) !== true)
        throw new CfsError("KEY_REJECTED", "the server is of another cluster than the certificate to renew");
      if (authority !== undefined) return tokenSecurity(clock, { authority }).check(chain);
      throw new CfsError("KEY_REJECTED", "the authority of the server is not that of CFS_AUTHORITY; the identity token was not sent", {
        details: { next: "check the address; after a rotation, take the new fingerprint from: cfs admin authority list" },
      });
    },
  };
}

/** With `last` it is a renewal: the enrolment stays if the cluster still has it. */
export async function tradeIdentity(
  clock: Clock,
  servers: readonly Address[],
  last: ClientCredentials | null,
  options: EnrolOptions,
): Promise<ClientCredentials> {
  const [token, security] = [readToken(), securityFor(clock, readFingerprints(), last)];
  const { key, request: certificateRequest } = await createRequest();
  return firstAnswer(servers, options, async (server) => {
    await using client = await UnaryClient.open({ clock, security }, server, options);
    const request = { token, name: hostname(), certificateRequest };
    const issued = await client.call(trustService.enrolByIdentity, request, { ...options, timeoutMs: callTimeoutMs });
    const { clusterId, id, grants, authorities, certificate } = issued;
    if (!/^[0-9a-f]{32}$/.test(clusterId)) throw new CfsError("CORRUPT", `${client.peer} has sent a malformed id of its cluster`);
    // Pods change their addresses, so the oldest ones go.
    const addresses = [...new Set([formatAddress(servers[0] ?? server), ...issued.addresses, ...servers.map(formatAddress)])].slice(
      0,
      addressesMax,
    );
    return { clusterId, id, grants: grants.filter(isGrant), addresses, authorities, key, certificate, isByIdentity: true };
  });
}
