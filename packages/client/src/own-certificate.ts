/**
 * The certificate with which this machine reaches one cluster, kept valid while somebody uses it.
 *
 * It is renewed when two thirds of its time are over. Each process takes what another one of this
 * user has renewed meanwhile from the file that they share.
 */
import { CfsError, Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { addressOf, addressText, clusterSecurity, datesOf, renew } from "@cfs/rpc";
import type { ClientSecurity, EnrolOptions, ServerAddress } from "@cfs/rpc";
import { CredentialStore, isGrant } from "@cfs/trust";
import type { ClientCredentials } from "@cfs/trust";

export interface OwnCertificateParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

const lookEveryMs = 600_000;
const renewTimeoutMs = 10_000;

export class OwnCertificate {
  readonly #parts: OwnCertificateParts;
  readonly #store: CredentialStore;
  readonly #server: ServerAddress;
  readonly #renewals: Periodic;
  #credentials: ClientCredentials;
  #security: ClientSecurity;

  private constructor(parts: OwnCertificateParts, store: CredentialStore, server: ServerAddress, credentials: ClientCredentials) {
    this.#parts = parts;
    this.#store = store;
    this.#server = server;
    this.#credentials = credentials;
    this.#security = clusterSecurity(parts.clock, credentials.clusterId, credentials);
    const options = { intervalMs: lookEveryMs, failure: "the certificate of this machine was not renewed" };
    this.#renewals = new Periodic(parts, options, () => this.#renewWhenDue({ timeoutMs: renewTimeoutMs }));
  }

  /**
   * Valid, so renewed first where it is due. Null for a server of this machine that needs none.
   * `home`: of the user.
   */
  static async open(
    parts: OwnCertificateParts,
    home: string,
    server: ServerAddress,
    options: EnrolOptions,
  ): Promise<OwnCertificate | null> {
    const store = new CredentialStore(home);
    const credentials = store.find(server);
    if (credentials === null) return null;
    const certificate = new OwnCertificate(parts, store, server, credentials);
    try {
      await certificate.#renewWhenDue(options);
    } catch (reason) {
      // As long as it counts, it will be tried again.
      if (parts.clock.wallTime().sec >= datesOf(certificate.#credentials.certificate).untilSec) throw reason;
      parts.logger.warn("the certificate of this machine was not renewed", { reason: CfsError.from(reason).message });
    }
    return certificate;
  }

  get security(): ClientSecurity {
    return this.#security;
  }

  /** Root of this machine is root in the file system. */
  get mayBeRoot(): boolean {
    return this.#credentials.grants.includes("root");
  }

  /** As `open`, and renews it from then on, until `close`. */
  static async keep(...what: Parameters<typeof OwnCertificate.open>): Promise<OwnCertificate | null> {
    const certificate = await OwnCertificate.open(...what);
    if (certificate !== null) certificate.#renewals.start();
    return certificate;
  }

  #use(credentials: ClientCredentials): void {
    this.#credentials = credentials;
    this.#security = clusterSecurity(this.#parts.clock, credentials.clusterId, credentials);
  }

  #isDue(): boolean {
    return this.#parts.clock.wallTime().sec >= datesOf(this.#credentials.certificate).renewSec;
  }

  async #renewWhenDue(options: EnrolOptions): Promise<void> {
    if (!this.#isDue()) return;
    const saved = this.#store.load(this.#credentials.clusterId);
    if (saved !== null && saved.id === this.#credentials.id) this.#use(saved);
    if (!this.#isDue()) return;
    const named = [this.#server, ...(this.#server.others ?? [])].map(addressText);
    const servers = [...new Set([...named, ...this.#credentials.addresses])].map(addressOf);
    const { key, certificate, authorities, grants, addresses } = await renew(this.#parts, servers, this.#security, options);
    const all = [...new Set([...this.#credentials.addresses, ...addresses])];
    this.#use({ ...this.#credentials, key, certificate, authorities, grants: grants.filter(isGrant), addresses: all });
    this.#store.save(this.#credentials);
    this.#parts.logger.info("renewed the certificate of this machine");
  }

  async close(): Promise<void> {
    await this.#renewals.close();
  }
}
