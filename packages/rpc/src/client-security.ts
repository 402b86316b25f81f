/** Which servers a client trusts: those of its cluster, or those that a token names. */
import { X509Certificate } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { expired, fingerprintOf, judgeCertificate } from "@cfs/trust";
import type { JoinToken } from "@cfs/trust";
import type { ClientSecurity, Credentials } from "./security.ts";

/** Trusts the servers of one cluster, and shows what this machine has. */
export function clusterSecurity(clock: Pick<Clock, "wallTime">, clusterId: string, credentials: Credentials): ClientSecurity {
  const authorities = credentials.authorities.map((text) => new X509Certificate(text));
  return { credentials, check: ([server]) => mustBeNode(clock, clusterId, authorities, server) };
}

function mustBeNode(
  clock: Pick<Clock, "wallTime">,
  clusterId: string | null,
  authorities: readonly X509Certificate[],
  server: X509Certificate | undefined,
): void {
  if (server === undefined) throw new CfsError("KEY_REJECTED", "the server shows no certificate");
  const nowSec = clock.wallTime().sec;
  const { untilSec } = judgeCertificate(server, { clusterId, authorities, nowSec, actsAs: "node" });
  if (nowSec >= untilSec) throw expired(untilSec);
}

/** Trusts whoever belongs to the authority that the token names. */
export function tokenSecurity(clock: Pick<Clock, "wallTime">, token: Pick<JoinToken, "authority">): ClientSecurity {
  return {
    credentials: null,
    check: ([server, ...others]) => {
      const authority = others.find((one) => fingerprintOf(one) === token.authority);
      if (authority === undefined)
        throw new CfsError("KEY_REJECTED", "the server does not belong to the cluster that made the token; the token was not sent");
      mustBeNode(clock, null, [authority], server);
    },
  };
}
