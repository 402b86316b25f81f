/**
 * How connections between machines are secured: TLS 1.3, and a certificate at both ends. Servers
 * and hot streams use rustls (native-session.ts). A client of admin calls uses node:tls.
 *
 * TLS proves here that the other end has the key of the certificate that it shows. Whose
 * certificate that is, and what its owner may do, is decided by the ports: `ServerSecurity` and
 * `ClientSecurity`. A library's verdict is not asked for, because it would end a connection
 * without a word on why, and because a machine that enrols has no certificate yet.
 * Invariant: a client sends nothing before `check` has accepted the server. A server answers no
 * call that `refusal` rejects.
 */
import type { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import type { SecureContextOptions, TLSSocket } from "node:tls";
import type { CfsError } from "@cfs/core";
import type { PeerIdentity } from "@cfs/trust";
import type { Address } from "./transport.ts";

/** Texts in PEM. */
export interface Credentials {
  readonly key: string;
  readonly certificate: string;
  readonly authorities: readonly string[];
}

export interface ClientSecurity {
  /** What this end shows; null for a machine that has no certificate yet. */
  readonly credentials: Credentials | null;
  /**
   * `chain`: the server's certificate and those that it sent along. Throws why it is not trusted.
   */
  check(chain: readonly X509Certificate[]): void;
}

/** The owner of one connection to a server. */
export interface KnownPeer {
  /** From a certificate of this cluster, also if its time is over; null without one. */
  readonly identity: PeerIdentity | null;
  /** Why this peer may not call the method now. */
  refusal(path: string): CfsError | null;
  /** Why its connection has to end now, such as a revoked certificate. */
  farewell(): CfsError | null;
}

export interface ServerSecurity {
  /** The server reads this for each connection, so a renewed certificate counts at once. */
  readonly credentials: Credentials;
  /** `certificate`: what the peer has shown and has the key of. */
  meet(certificate: X509Certificate | null, peer: string): KnownPeer;
  /** Somebody did not get as far as that: no TLS, or an old version of it. */
  failed(reason: string, peer: string): void;
}

const protocol = "h2";
/** Certificates that one end sends along with its own, at most. */
export const chainMax = 4;

/** The certificate and its issuer, by which machines that enrol recognise the cluster. */
export function chainText({ certificate, authorities: [issuer = ""] }: Credentials): string {
  return `${certificate.trimEnd()}\n${issuer}`;
}

function contextOf(credentials: Credentials): SecureContextOptions {
  return { key: credentials.key, cert: chainText(credentials), ca: [...credentials.authorities], minVersion: "TLSv1.3" };
}

function chainOf(socket: TLSSocket): X509Certificate[] {
  const chain: X509Certificate[] = [];
  for (let at = socket.getPeerX509Certificate(); at !== undefined && chain.length < chainMax; at = at.issuerCertificate) {
    if (chain.at(-1)?.fingerprint256 === at.fingerprint256) break;
    chain.push(at);
  }
  return chain;
}

/** Calls `onOpen` when the server was accepted; errors of any kind come as the socket's "error". */
export function connectSecurely({ host, port }: Address, security: ClientSecurity, onOpen: () => void): Socket {
  const { credentials } = security;
  const own = credentials === null ? { minVersion: "TLSv1.3" as const } : contextOf(credentials);
  const socket = connectTls({ ...own, host, port, ALPNProtocols: [protocol], rejectUnauthorized: false }, () => {
    try {
      security.check(chainOf(socket));
    } catch (reason) {
      socket.destroy(reason as Error);
      return;
    }
    onOpen();
  });
  return socket.setNoDelay(true);
}
