/** What a machine gets with each certificate, and what a node keeps of that. */
import type { CertificateReply, NewCertificate } from "@cfs/api";
import { parseSealedKey } from "@cfs/trust";
import type { NodeSecrets } from "@cfs/trust";
import { certificatesOf } from "./cluster-trust.ts";
import type { ClusterTrust, IssuedCertificate } from "./cluster-trust.ts";

export function replyOf({ secrets, addresses }: ClusterTrust, { identity, certificate, keyring }: IssuedCertificate): CertificateReply {
  const { role, id, grants } = identity;
  const [issuer, spare] = role === "node" ? keyring : [];
  return {
    clusterId: secrets.clusterId,
    id,
    grants,
    certificate,
    authorities: certificatesOf(keyring),
    addresses,
    gossipKey: Buffer.from(issuer?.gossipKey ?? "", "base64"),
    spareGossipKey: Buffer.from(spare?.gossipKey ?? "", "base64"),
    authorityKey: issuer === undefined ? "" : JSON.stringify(issuer.key),
    authoritySecrets: [],
  };
}

export function secretsOf({ clusterId, id, key, certificate, authorities, ...reply }: NewCertificate, version: number): NodeSecrets {
  const gossipKey = Buffer.from(reply.gossipKey).toString("base64");
  const spareGossipKey = reply.spareGossipKey.length === 0 ? undefined : Buffer.from(reply.spareGossipKey).toString("base64");
  const authorityKey = parseSealedKey(reply.authorityKey);
  return { version, clusterId, nodeId: id, key, certificate, authorities, authorityKey, gossipKey, spareGossipKey };
}
