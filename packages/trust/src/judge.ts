/**
 * Decides whose a certificate is that the other end of a TLS connection has shown.
 *
 * TLS proves that the other end has the private key. Everything else is judged here, so that a
 * rejection can say why: the authority, the purpose, the cluster. Authorities issue
 * certificates of machines directly, so a chain has one link.
 */
import type { X509Certificate } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Validity } from "./certificates.ts";
import { parseIdentityUri } from "./identity.ts";
import type { PeerIdentity, Role } from "./identity.ts";
import { validityOf } from "./validity.ts";

const usageByRole = { node: "1.3.6.1.5.5.7.3.1", client: "1.3.6.1.5.5.7.3.2" } as const;

export interface JudgeOptions {
  /** Null: any, as long as one of the authorities has issued the certificate. */
  readonly clusterId: string | null;
  readonly authorities: readonly X509Certificate[];
  /** What the other end does on this connection: nodes may be both. */
  readonly actsAs: Role;
}

export interface JudgedPeer extends Validity {
  readonly identity: PeerIdentity;
}

function rejected(why: string): CfsError {
  return new CfsError("KEY_REJECTED", why);
}

/** Throws KEY_REJECTED. The caller looks at the dates (validity.ts). */
export function judgeCertificate(certificate: X509Certificate, { clusterId, authorities, actsAs }: JudgeOptions): JudgedPeer {
  const isIssued = authorities.some((authority) => certificate.checkIssued(authority) && certificate.verify(authority.publicKey));
  if (!isIssued) throw rejected("the certificate comes from the authority of another cluster");
  const identities = (certificate.subjectAltName ?? "").split(", ").flatMap((name) => {
    const found = name.startsWith("URI:") ? parseIdentityUri(name.slice("URI:".length)) : null;
    return found === null ? [] : [found];
  });
  const [named, ...others] = identities;
  if (certificate.ca || named === undefined || others.length > 0) throw rejected("the certificate does not name a machine of a cluster");
  if (clusterId !== null && named.clusterId !== clusterId)
    throw rejected(`the certificate is of cluster ${named.clusterId}, not of ${clusterId}`);
  if (!certificate.keyUsage.includes(usageByRole[actsAs]))
    throw rejected(`the certificate is that of a ${named.role}, which may not act as a ${actsAs}`);
  const { role, id, grants } = named;
  return { identity: { role, id, grants }, ...validityOf(certificate) };
}

export function expired(untilSec: number): CfsError {
  return new CfsError("KEY_EXPIRED", `the certificate ended at ${new Date(untilSec * 1000).toISOString()}`);
}
