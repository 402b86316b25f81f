/** Certificates for tests of other packages: an authority and whatever it should have issued. */
import type { Random } from "@cfs/core";
import { createAuthority, createRequest, issueCertificate } from "../certificates.ts";
import type { KeyedCertificate } from "../certificates.ts";
import type { Grant, NamedIdentity, Role } from "../identity.ts";
import { lifetimes } from "../lifetimes.ts";

export class TestAuthority {
  readonly clusterId: string;
  readonly own: KeyedCertificate;
  readonly #random: Pick<Random, "bytes">;
  readonly #nowSec: number;

  private constructor(random: Pick<Random, "bytes">, clusterId: string, own: KeyedCertificate, nowSec: number) {
    this.#random = random;
    this.clusterId = clusterId;
    this.own = own;
    this.#nowSec = nowSec;
  }

  static async create(random: Pick<Random, "bytes">, clusterId: string, nowSec: number): Promise<TestAuthority> {
    return new TestAuthority(random, clusterId, await createAuthority(random, clusterId, nowSec), nowSec);
  }

  /** `fromSec`: from when it counts; default: now. */
  async issue(role: Role, id: string, grants: readonly Grant[] = [], fromSec: number = this.#nowSec): Promise<KeyedCertificate> {
    const identity: NamedIdentity = { clusterId: this.clusterId, role, id, grants };
    const { key, request } = await createRequest();
    const validity = { fromSec, untilSec: fromSec + lifetimes[role] };
    return { key, certificate: await issueCertificate({ authority: this.own, random: this.#random }, identity, request, validity) };
  }
}

export { TestIssuer } from "./test-issuer.ts";
