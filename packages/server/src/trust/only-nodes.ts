/** The check of callers for a server that has no trust record at hand: it lets only nodes in. */
import { X509Certificate } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { ServerSecurity } from "@cfs/rpc";
import { judgeCertificate } from "@cfs/trust";
import type { NodeSecrets } from "@cfs/trust";

export interface OnlyNodesOptions {
  /** Nodes may call this path of gRPC. */
  readonly isOpen: (path: string) => boolean;
  /** The answer to all other calls. Mounts should hear what a stopped server would tell them. */
  readonly closed: CfsError;
  readonly revokedIds?: ReadonlySet<string>;
}

export function onlyNodes(secrets: NodeSecrets | null, { isOpen, closed, revokedIds }: OnlyNodesOptions): ServerSecurity | null {
  if (secrets === null) return null;
  const authorities = secrets.authorities.map((text) => new X509Certificate(text));
  const refusal = (certificate: X509Certificate | null, path: string): CfsError | null => {
    if (certificate === null || !isOpen(path)) return closed;
    try {
      const { identity } = judgeCertificate(certificate, { clusterId: secrets.clusterId, authorities, actsAs: "node" });
      if (identity.role !== "node" || revokedIds?.has(identity.id) === true)
        return new CfsError("KEY_REVOKED", "the caller is no server of this cluster any more");
      // Without a majority nobody could renew, so the dates say nothing.
      return null;
    } catch (reason) {
      return CfsError.from(reason);
    }
  };
  return {
    credentials: secrets,
    failed: () => undefined,
    meet: (certificate) => ({ identity: null, refusal: (path) => refusal(certificate, path), farewell: () => null }),
  };
}
