/** Which servers a client trusts: those of its cluster, or those that a token names. */
import { X509Certificate } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { fingerprintOf, judgeCertificate, validityOf } from "@cfs/trust";
import type { JoinToken, JudgedPeer } from "@cfs/trust";
import type { ClientSecurity, Credentials } from "./security.ts";

/**
 * Trusts the servers of one cluster, and shows what this machine has.
 *
 * A client knows of no revocation, so the certificate of a server must end for it. But the clock
 * alone is no proof: the cluster must have issued the own certificate after that end. `isMember`:
 * for a node, which knows better.
 */
export function clusterSecurity(
  clock: Pick<Clock, "wallTime">,
  clusterId: string,
  credentials: Credentials,
  isMember: (server: JudgedPeer) => boolean = () => false,
): ClientSecurity {
  const authorities = credentials.authorities.map((text) => new X509Certificate(text));
  return {
    credentials,
    check: ([shown]) => {
      const server = judgeNode(clusterId, authorities, shown);
      const { untilSec } = server;
      if (clock.wallTime().sec >= untilSec && validityOf(credentials.certificate).fromSec >= untilSec && !isMember(server))
        throw serverExpired(untilSec);
    },
  };
}

function judgeNode(clusterId: string | null, authorities: readonly X509Certificate[], server: X509Certificate | undefined): JudgedPeer {
  if (server === undefined) throw new CfsError("KEY_REJECTED", "the server shows no certificate");
  return judgeCertificate(server, { clusterId, authorities, actsAs: "node" });
}

function serverExpired(untilSec: number): CfsError {
  const next = "compare the clocks; a server that was off renews its certificate as soon as most servers run";
  return new CfsError("KEY_EXPIRED", `the server's certificate ended at ${new Date(untilSec * 1000).toISOString()}`, { details: { next } });
}

/** Trusts whoever belongs to the authority that the token names. */
export function tokenSecurity(clock: Pick<Clock, "wallTime">, token: Pick<JoinToken, "authority">): ClientSecurity {
  return {
    credentials: null,
    check: ([server, ...others]) => {
      const authority = others.find((one) => fingerprintOf(one) === token.authority);
      if (authority === undefined)
        throw new CfsError("KEY_REJECTED", "the server does not belong to the cluster that made the token; the token was not sent");
      const { untilSec } = judgeNode(null, [authority], server);
      if (clock.wallTime().sec >= untilSec) throw serverExpired(untilSec);
    },
  };
}
