/** A cluster's authority with both ends of its connections, for tests of this package. */
import { randomFillSync, X509Certificate } from "node:crypto";
import { CfsError } from "@cfs/core";
import { accessByStream, judgeCertificate, mayCall } from "@cfs/trust";
import type { Access, PeerIdentity, Role } from "@cfs/trust";
import { TestAuthority } from "@cfs/trust/testing";
import { clusterSecurity } from "../client-security.ts";
import type { ClientSecurity, Credentials, KnownPeer, ServerSecurity } from "../security.ts";
import { machineClock } from "./clock.ts";

const random = { bytes: (target: Uint8Array) => randomFillSync(target) };

export class SecureParts {
  readonly authority: TestAuthority;
  readonly #node: Credentials;
  readonly revoked: Set<string> = new Set();
  /** Handshakes that came to nothing. */
  readonly failures: string[] = [];
  /** A test that serves more than the streams gives the rules of its methods. */
  access: ReadonlyMap<string, Access> = accessByStream;

  private constructor(authority: TestAuthority, node: Credentials) {
    this.authority = authority;
    this.#node = node;
  }

  static async create(clusterId: string = "0a".repeat(16)): Promise<SecureParts> {
    const authority = await TestAuthority.create(random, clusterId, machineClock.wallTime().sec);
    return new SecureParts(authority, { ...(await authority.issue("node", "01".repeat(16))), authorities: [authority.own.certificate] });
  }

  async credentials(role: Role, digit: string, grants: PeerIdentity["grants"] = []): Promise<Credentials> {
    return { ...(await this.authority.issue(role, digit.repeat(32), grants)), authorities: [this.authority.own.certificate] };
  }

  client(credentials: Credentials): ClientSecurity {
    return clusterSecurity(machineClock, this.authority.clusterId, credentials);
  }

  /** As a server decides, with a list of ids that are revoked. */
  get server(): ServerSecurity {
    return {
      credentials: this.#node,
      failed: (reason) => void this.failures.push(reason),
      meet: (certificate) => this.#meet(certificate),
    };
  }

  #meet(certificate: X509Certificate | null): KnownPeer {
    const authorities = [new X509Certificate(this.authority.own.certificate)];
    let identity: PeerIdentity | null = null;
    let problem: CfsError | null = certificate === null ? new CfsError("KEY_REJECTED", "no certificate") : null;
    try {
      if (certificate !== null)
        ({ identity } = judgeCertificate(certificate, { clusterId: this.authority.clusterId, authorities, actsAs: "client" }));
    } catch (reason) {
      problem = CfsError.from(reason);
    }
    const standing = (): CfsError | null =>
      identity !== null && this.revoked.has(identity.id) ? new CfsError("KEY_REVOKED", "the certificate was revoked") : null;
    const refusal = (path: string): CfsError | null => {
      if (mayCall(null, this.access.get(path))) return null;
      return (
        problem ??
        standing() ??
        (mayCall(identity, this.access.get(path)) ? null : new CfsError("NOT_PERMITTED", `not for a ${identity?.role}`))
      );
    };
    return { identity, refusal, farewell: standing };
  }
}
