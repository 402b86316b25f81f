/**
 * The certificate with which this machine reaches one cluster, kept valid while somebody uses it.
 *
 * It is renewed when two thirds of its time are over, and when the authorities of the cluster
 * change. Each process takes what another one of this user has renewed meanwhile from the file that
 * they share. A process with an identity token enrols by itself if it has no good certificate.
 */
import { renew, trustService } from "@cfs/api";
import type { EnrolOptions } from "@cfs/api";
import { CfsError, formatAddress, idsOfGrants, Periodic, tenantIdOf } from "@cfs/core";
import type { Clock, IdRange, Logger } from "@cfs/core";
import { addressOf, clusterSecurity, UnaryClient } from "@cfs/rpc";
import type { Address, ClientSecurity, ServerAddress } from "@cfs/rpc";
import { CredentialStore, isDue, isGrant, isLoopback, keyringLabel, limitedRoleOf, validityOf, withAddresses } from "@cfs/trust";
import type { ClientCredentials } from "@cfs/trust";
import { chooseCertificate } from "./choose-certificate.ts";
import { areAmong } from "./same-servers.ts";
import { hasIdentityToken, tradeIdentity } from "./trade-identity.ts";
import { renewByTicket } from "./trade-ticket.ts";

export interface OwnCertificateParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

interface OpenOptions extends EnrolOptions {
  /**
   * For a worker that takes over a mount. It must neither fail nor linger here: `renewIfEnded`
   * follows. Only a first certificate by an identity token cannot be left for later.
   */
  readonly renewsLater?: boolean | undefined;
}

const lookEveryMs = 60_000;
const firstLookMs = 5_000;
const renewTimeoutMs = 10_000;
const ticketAgainMs = 3_000;
const headStartMs = 300;
/** The clock of a server may be ahead by so much. */
const endingSec = 300;
/** The refusal of a certificate that looks good brings a new one so often at most. */
const doubtEveryMs = 30_000;

const isAboutKey = (reason: unknown): reason is CfsError => reason instanceof CfsError && reason.code.startsWith("KEY_");

export class OwnCertificate {
  readonly #parts: OwnCertificateParts;
  readonly #store: CredentialStore;
  readonly #server: ServerAddress;
  readonly #renewals: Periodic;
  readonly #closing: AbortController = new AbortController();
  #credentials: ClientCredentials;
  /** What the file had at the last look. */
  #saved: ClientCredentials | null = null;
  #security: ClientSecurity;
  #noTicket: { readonly reason: unknown; readonly untilMs: number } | null = null;
  /**
   * The certificate knows none of the named servers, so they may be a mistake, or another cluster.
   */
  #isNamedUnknown = false;
  #isDoubted = false;
  #doubtAfterMs = 0;
  #renewal: Promise<void> | null = null;
  /** How far the cluster is ahead of a wrong clock of this machine. */
  #offsetSec = 0;

  private constructor(parts: OwnCertificateParts, store: CredentialStore, server: ServerAddress, credentials: ClientCredentials) {
    this.#parts = parts;
    this.#store = store;
    this.#server = server;
    this.#credentials = credentials;
    this.#security = clusterSecurity(parts.clock, credentials.clusterId, credentials);
    const options = { intervalMs: lookEveryMs, failure: "the certificate of this machine was not renewed" };
    this.#renewals = new Periodic(parts, options, () => this.follow({ timeoutMs: renewTimeoutMs, signal: this.#closing.signal }));
  }

  /**
   * Valid, so renewed first where it is due. Null for a server of this machine that needs none.
   * `home`: of the user.
   */
  static async open(
    parts: OwnCertificateParts,
    home: string,
    server: ServerAddress,
    { renewsLater = false, ...options }: OpenOptions,
  ): Promise<OwnCertificate | null> {
    if (!hasIdentityToken()) return OwnCertificate.#openSaved(parts, home, server, renewsLater, options);
    try {
      // A certificate from other servers may be of another cluster, and its addresses lead there.
      const candidates = new CredentialStore(home).candidates(server);
      const mayFit = renewsLater || candidates.some(({ credentials, isNamed }) => isNamed || credentials.isByIdentity !== true);
      const saved = mayFit ? await OwnCertificate.#openSaved(parts, home, server, renewsLater, options) : null;
      // The cluster may have revoked or forgotten it, or another cluster may have the address.
      if (saved !== null && !renewsLater)
        await saved.#label(options).catch((reason: unknown) => isAboutKey(reason) && Promise.reject(reason));
      if (saved !== null) return saved;
    } catch (reason) {
      if (!isAboutKey(reason)) throw reason;
    }
    const credentials = await tradeIdentity(parts.clock, [server, ...(server.others ?? [])], null, options);
    const certificate = new OwnCertificate(parts, new CredentialStore(home), server, credentials);
    certificate.#save();
    return certificate;
  }

  static async #openSaved(
    parts: OwnCertificateParts,
    home: string,
    server: ServerAddress,
    renewsLater: boolean,
    options: EnrolOptions,
  ): Promise<OwnCertificate | null> {
    const chosen = await chooseCertificate(parts.clock, [home], server, options);
    if (chosen === null) return null;
    const certificate = new OwnCertificate(parts, new CredentialStore(home), server, chosen.credentials);
    const known = await areAmong([server, ...(server.others ?? [])], chosen.credentials.addresses.map(addressOf));
    certificate.#isNamedUnknown = !known.includes(true);
    if (renewsLater) return certificate;
    try {
      await certificate.#renewWhenDue(options);
    } catch (reason) {
      // As long as it counts, it will be tried again.
      if (parts.clock.wallTime().sec >= validityOf(certificate.#credentials.certificate).untilSec) throw reason;
      parts.logger.warn("the certificate of this machine was not renewed", { reason: CfsError.from(reason).message });
    }
    return certificate;
  }

  /**
   * A machine that has slept may wake with a certificate that has ended. A server would reject it,
   * but still renews it. Throws why that has failed.
   */
  async renewIfEnded(signal: AbortSignal): Promise<void> {
    this.#reload();
    if (!this.#isDoubted && this.#nowSec < validityOf(this.#credentials.certificate).untilSec - endingSec) return;
    const options = { timeoutMs: renewTimeoutMs, signal };
    const { kerberosHosts, isByIdentity = false } = this.#credentials;
    const wasDoubted = this.#isDoubted;
    // The refusal may have come from one server that was behind, so the certificate gets a new try.
    this.#isDoubted = false;
    if (wasDoubted) this.#doubtAfterMs = this.#parts.clock.monotonicMs() + ticketAgainMs;
    await (kerberosHosts === undefined && !isByIdentity ? this.#renew(options) : this.#awaitTicket(options));
    if (wasDoubted) this.#doubtAfterMs = this.#parts.clock.monotonicMs() + doubtEveryMs;
  }

  /** A server has refused the certificate, whatever the clock of this machine says. */
  get isDoubted(): boolean {
    return this.#isDoubted;
  }

  /** An identity token also replaces a certificate that the cluster has forgotten. */
  #isReplaceable(refusal: unknown): refusal is CfsError {
    return this.#credentials.isByIdentity === true && isAboutKey(refusal) && refusal.code !== "KEY_REVOKED";
  }

  /** What a mount shall make of a connection that has failed: it must not give up too early. */
  judgeFailure(reason: unknown): unknown {
    const hasEnded = reason instanceof CfsError && reason.code === "KEY_EXPIRED";
    if (hasEnded || this.#isReplaceable(reason)) this.#isDoubted = this.#parts.clock.monotonicMs() >= this.#doubtAfterMs;
    return this.#isReplaceable(reason) ? new CfsError("UNREACHABLE", reason.text, { details: reason.details }) : reason;
  }

  /** A mount may wait days for a ticket, so its attempts pause. Only a revocation ends that. */
  async #awaitTicket(options: EnrolOptions): Promise<void> {
    const nowMs = this.#parts.clock.monotonicMs();
    if (this.#noTicket !== null && nowMs < this.#noTicket.untilMs) throw this.#noTicket.reason;
    try {
      await this.#renew(options);
      this.#noTicket = null;
    } catch (reason) {
      const proof = this.#credentials.isByIdentity === true ? "an identity token that a server takes" : "a ticket; run kinit";
      if (this.#noTicket === null) this.#parts.logger.warn(`the certificate waits for ${proof}`, { reason: CfsError.from(reason).text });
      this.#noTicket = { reason, untilMs: nowMs + ticketAgainMs };
      // Without a ticket there is nothing to ask, and each refusal would fill the audit log.
      if (CfsError.from(reason).code === "NO_KEY") throw reason;
      const standing = await this.#label(options).catch((refusal: unknown) => refusal);
      throw standing instanceof CfsError && standing.code === "KEY_REVOKED" ? standing : reason;
    }
  }

  /** For a new connection. The cluster counts on what any process of this user has got. */
  get security(): ClientSecurity {
    this.#reload();
    return this.#security;
  }

  /** The users and groups that this machine may act as. Null: all, also root. */
  get ids(): IdRange | null {
    return idsOfGrants(this.#credentials.grants);
  }

  get grants(): readonly string[] {
    return this.#credentials.grants;
  }

  get clusterId(): string {
    return this.#credentials.clusterId;
  }

  /** It is of a tenant, or has a role below admin. */
  get isConfined(): boolean {
    return this.isOfTenant || limitedRoleOf(this.#credentials.grants) !== null;
  }

  get isOfTenant(): boolean {
    return tenantIdOf(this.#credentials.grants) !== "";
  }

  /** As `open`, and renews it from then on, until `close`. */
  static async keep(...what: Parameters<typeof OwnCertificate.open>): Promise<OwnCertificate | null> {
    const certificate = await OwnCertificate.open(...what);
    if (certificate !== null) certificate.#renewals.start(firstLookMs);
    return certificate;
  }

  #use(credentials: ClientCredentials): void {
    this.#credentials = credentials;
    this.#security = clusterSecurity(this.#parts.clock, credentials.clusterId, credentials);
  }

  get #nowSec(): number {
    return this.#parts.clock.wallTime().sec + this.#offsetSec;
  }

  #noteTime(clusterSec: number): void {
    const offsetSec = clusterSec - this.#parts.clock.wallTime().sec;
    this.#offsetSec = Math.abs(offsetSec) < endingSec ? 0 : offsetSec;
  }

  /** For a command. Only at an unknown address does it ask where the servers are. */
  async learnFrom(client: UnaryClient, options: EnrolOptions): Promise<void> {
    if (isLoopback(this.#server.host) || this.#credentials.addresses.includes(client.peer)) return;
    // The command itself reports a refusal.
    const [answer] = await Promise.allSettled([client.call(trustService.keyring, {}, options)]);
    if (answer.status === "fulfilled") this.learn(answer.value.addresses);
  }

  /** The servers are there now. Renewals go there, and so do the other processes of this user. */
  learn(present: readonly string[]): void {
    const known = new Set(this.#credentials.addresses);
    if (present.every((address) => known.has(address))) return;
    this.#reload();
    const addresses = withAddresses(this.#credentials.addresses, present);
    this.#credentials = { ...this.#credentials, addresses };
    try {
      const saved = this.#store.load(this.clusterId);
      if (saved?.id === this.#credentials.id) this.#store.save({ ...saved, addresses });
    } catch (reason) {
      this.#parts.logger.warn("the addresses of the servers are not saved", { reason: CfsError.from(reason).message });
    }
  }

  #reload(): void {
    try {
      const saved = this.#store.load(this.#credentials.clusterId);
      if (saved?.id === this.#credentials.id) {
        const isSame = saved.addresses.join() === this.#saved?.addresses.join();
        const addresses = isSame ? this.#credentials.addresses : withAddresses(this.#credentials.addresses, saved.addresses);
        if (saved.certificate !== this.#saved?.certificate) this.#use(saved);
        this.#credentials = { ...this.#credentials, addresses };
      }
      this.#saved = saved;
    } catch (reason) {
      this.#parts.logger.warn("the saved certificate of this machine cannot be read", { reason: CfsError.from(reason).message });
    }
  }

  /**
   * The servers that were named, and then those that the certificate knows on other machines. A
   * server of this machine stands for itself, because another one may have its port by now. So
   * does an unknown one: with cfs://scratch/* a user does not mean the root of this cluster.
   */
  get cluster(): ServerAddress {
    if (isLoopback(this.#server.host) || this.#isNamedUnknown) return this.#server;
    const named = new Set(this.#server.others?.map(formatAddress));
    return {
      ...this.#server,
      others: this.#servers.slice(1).filter((other) => named.has(formatAddress(other)) || !isLoopback(other.host)),
    };
  }

  /** Those in the file count too if it has another certificate of this cluster by now. */
  get knownAddresses(): readonly Address[] {
    this.#reload();
    const all = new Set([...this.#credentials.addresses, ...(this.#saved?.addresses ?? [])]);
    return [...all].map(addressOf).filter(({ host }) => !isLoopback(host));
  }

  get #servers(): Address[] {
    const named = [this.#server, ...(this.#server.others ?? [])].map(formatAddress);
    return [...new Set([...named, ...this.#credentials.addresses])].map(addressOf);
  }

  /** Renews the certificate if that is due, or if the cluster has other authorities now. */
  async follow(options: EnrolOptions): Promise<void> {
    await this.#renewWhenDue(options);
    const label = await this.#label(options).catch((reason: unknown) => {
      if (!this.#isReplaceable(reason)) throw reason;
    });
    if (label !== keyringLabel(this.#credentials.authorities)) await this.#renew(options);
  }

  async #label(options: EnrolOptions): Promise<string> {
    const server = { ...this.#server, others: this.#servers.slice(1) };
    await using client = await UnaryClient.openAny({ clock: this.#parts.clock, security: this.security }, server, {
      ...options,
      headStartMs,
    });
    const { label, addresses, nowSec } = await client.call(trustService.keyring, {}, options);
    this.learn(addresses);
    if (nowSec > 0) this.#noteTime(nowSec);
    return label;
  }

  async #renewWhenDue(options: EnrolOptions): Promise<void> {
    this.#reload();
    if (isDue(validityOf(this.#credentials.certificate), this.#nowSec)) await this.#renew(options);
  }

  async #next(options: EnrolOptions): Promise<ClientCredentials> {
    if (this.#credentials.kerberosHosts !== undefined) return renewByTicket(this.#parts.clock, this.#servers, this.#credentials, options);
    if (this.#credentials.isByIdentity === true) return tradeIdentity(this.#parts.clock, this.#servers, this.#credentials, options);
    const { key, certificate, authorities, grants, addresses } = await renew(this.#parts, this.#servers, this.#security, options);
    const all = withAddresses(this.#credentials.addresses, addresses);
    return { ...this.#credentials, key, certificate, authorities, grants: grants.filter(isGrant), addresses: all };
  }

  /** The connections to all servers may ask at the same time. */
  #renew(options: EnrolOptions): Promise<void> {
    this.#renewal ??= this.#renewNow(options).finally(() => (this.#renewal = null));
    return this.#renewal;
  }

  async #renewNow(options: EnrolOptions): Promise<void> {
    this.#use(await this.#next(options));
    this.#noteTime(validityOf(this.#credentials.certificate).fromSec);
    this.#save();
    this.#parts.logger.info("renewed the certificate of this machine");
  }

  #save(): void {
    const credentials = this.#credentials;
    if (credentials.isByIdentity !== true) return this.#store.save(credentials);
    try {
      // A certificate of another kind may be the only administrator's, and nothing brings it back.
      const other = this.#store.load(credentials.clusterId);
      if (other === null || other.isByIdentity === true) this.#store.save(credentials);
    } catch (reason) {
      // The home of a pod may be read-only, and the next process can enrol by itself.
      this.#parts.logger.warn("the certificate of this machine is not saved", { reason: CfsError.from(reason).message });
    }
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#renewals.close();
  }
}
