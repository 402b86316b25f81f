/**
 * Trades a token for the certificate of this machine, and keeps it in the home directory of the
 * user.
 */
import { hostname } from "node:os";
import { enrol } from "@cfs/api";
import { CfsError, formatAddress, SteadyClock, systemClock } from "@cfs/core";
import type { Address } from "@cfs/rpc";
import { CredentialStore, isGrant } from "@cfs/trust";
import type { JoinToken } from "@cfs/trust";

export interface EnrolmentPlan {
  readonly token: JoinToken;
  /** Nodes of the cluster; the first one that answers is used. */
  readonly servers: readonly Address[];
  readonly home: string;
  readonly signal: AbortSignal;
}

const timeoutMs = 10_000;

/** @returns the node that answered */
export async function enrolMachine({ token, servers, home, signal }: EnrolmentPlan): Promise<Address> {
  if (token.role !== "client") {
    throw new CfsError("INVALID", "this token is for a node, and a mount needs one for a client", {
      details: { next: "make one: cfs admin token create --client" },
    });
  }
  using clock = new SteadyClock(systemClock());
  let failure: unknown = new CfsError("INVALID", "the token names no server; name one: --server HOST:PORT");
  for (const server of servers) {
    try {
      const { key, clusterId, id, grants, certificate, authorities, addresses } = await enrol(
        { clock },
        server,
        token,
        { name: hostname(), id: null },
        { timeoutMs, signal },
      );
      const all = [...new Set([formatAddress(server), ...addresses])];
      new CredentialStore(home).save({ clusterId, id, grants: grants.filter(isGrant), addresses: all, authorities, key, certificate });
      return server;
    } catch (reason) {
      signal.throwIfAborted();
      failure = reason;
      // Another address of the same cluster would say the same.
      if (CfsError.from(reason).code !== "UNREACHABLE" && CfsError.from(reason).code !== "TIMED_OUT") throw reason;
    }
  }
  throw failure;
}
