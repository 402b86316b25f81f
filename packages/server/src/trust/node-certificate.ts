/** Keeps the certificate of this node and its enrolment in order, after any pause and any clock. */
import { hostname } from "node:os";
import { renew } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { addressOf, clusterSecurity } from "@cfs/rpc";
import type { ClientSecurity } from "@cfs/rpc";
import { createRequest, isDue, keyringLabel, validityOf } from "@cfs/trust";
import type { JudgedPeer, NodeSecrets, PeerIdentity, Validity } from "@cfs/trust";
import { replyOf, secretsOf } from "./certificate-reply.ts";
import { certificatesOf, labelOf } from "./cluster-trust.ts";
import type { ClusterTrust, IssuedCertificate, TrustLog } from "./cluster-trust.ts";
import type { SecretsFiles } from "./secrets-files.ts";

export interface NodeCertificateParts {
  readonly cluster: ClusterTrust;
  readonly log: Pick<TrustLog, "others">;
  readonly files: Pick<SecretsFiles, "write">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The secrets of this node have changed. */
  readonly onRenewed: () => void;
}

/** Between two attempts, unless the cluster was only unreachable. */
const againMs = 10_000;
const timeoutMs = 5_000;

export class NodeCertificate {
  readonly #parts: NodeCertificateParts;
  readonly #identity: PeerIdentity;
  #security: ClientSecurity | null = null;
  #afterMs = 0;

  constructor(parts: NodeCertificateParts) {
    this.#parts = parts;
    this.#identity = { role: "node", id: parts.cluster.secrets.nodeId, grants: [] };
  }

  /** With which this node speaks to others. */
  get security(): ClientSecurity {
    const { cluster, clock } = this.#parts;
    const { secrets } = cluster;
    const isMember = (server: JudgedPeer): boolean => cluster.refusalOf(server, false) === null;
    if (this.#security?.credentials !== secrets) this.#security = clusterSecurity(clock, secrets.clusterId, secrets, isMember);
    return this.#security;
  }

  get #held(): Validity {
    return validityOf(this.#parts.cluster.secrets.certificate);
  }

  /** Renews the certificate when its time has come, and after each step of a rotation. */
  async look(signal: AbortSignal): Promise<void> {
    const { cluster, clock } = this.#parts;
    if (clock.monotonicMs() < this.#afterMs) return;
    try {
      await this.#enrolAgain();
      if (cluster.keyring[0].isLost === true) return await this.#followKeyring();
      const { secrets, book } = cluster;
      const labels = book.keyring === null ? [] : [keyringLabel(secrets.authorities), book.enrolments.get(secrets.nodeId)?.keyring];
      const isBehind = labels.some((label) => label !== book.keyring?.label);
      if (!isBehind && !isDue(this.#held, cluster.nowSec)) return;
      await this.#use(await this.#next(signal));
      // The issuer may have another time.
      if (isDue(this.#held, cluster.nowSec)) this.#afterMs = clock.monotonicMs() + againMs;
    } catch (reason) {
      if (CfsError.from(reason).code !== "UNREACHABLE") this.#afterMs = clock.monotonicMs() + againMs;
      throw reason;
    }
  }

  /** A release up to 0.3.0 deleted enrolments by the clock. */
  async #enrolAgain(): Promise<void> {
    const { cluster, logger } = this.#parts;
    const identity = this.#identity;
    if (cluster.book.enrolments.has(identity.id) || !cluster.isServer(identity.id) || cluster.standing(identity) !== null) return;
    const times = { sinceSec: cluster.nowSec, untilSec: cluster.enrolledUntil("node", this.#held), revokedSec: null };
    const enrolment = { ...identity, ...times, name: hostname(), keyring: cluster.label };
    if ((await cluster.change({ kind: "enrol", tokenHash: null, enrolment })) !== null) return;
    logger.warn("the cluster had forgotten this server, which has enrolled again", {
      next: "clients that are missing here need a new token: cfs admin client list",
    });
  }

  /** Clients trust only the lost authority so far, so this node keeps its certificate. */
  async #followKeyring(): Promise<void> {
    const { cluster } = this.#parts;
    const { secrets, keyring } = cluster;
    const [label, { id }] = [labelOf(keyring), this.#identity];
    if (keyringLabel(secrets.authorities) !== label)
      await this.#use({
        ...secrets,
        version: secrets.version + 1,
        authorities: certificatesOf(keyring),
        spareGossipKey: keyring[1]?.gossipKey,
      });
    if (cluster.book.enrolments.get(id)?.keyring !== label)
      await cluster.change({ kind: "renew", id, untilSec: cluster.enrolledUntil("node", this.#held), keyring: label });
  }

  /** Other nodes issue it if this one lacks the key of the authority. */
  async #next(signal: AbortSignal): Promise<NodeSecrets> {
    const { cluster, clock, log } = this.#parts;
    const [others, version] = [(log.others ?? []).map(addressOf), cluster.secrets.version + 1];
    if (!cluster.isUnlocked && others.length > 0)
      return secretsOf(await renew({ clock }, others, this.security, { timeoutMs, signal }), version);
    const { key, request } = await createRequest();
    return secretsOf({ ...replyOf(cluster, await this.#issue(request)), key }, version);
  }

  async #issue(request: Uint8Array): Promise<IssuedCertificate> {
    const { cluster } = this.#parts;
    try {
      return await cluster.renew(this.#identity, request, this.#held);
    } catch (reason) {
      // Older releases speak to no node whose certificate has ended, so the log may be out of reach
      // until it has a new one. The others still refuse a revoked node.
      if (cluster.nowSec < this.#held.untilSec || cluster.standing(this.#identity) !== null) throw reason;
      return cluster.issue(this.#identity, request, cluster.nowSec);
    }
  }

  async #use(secrets: NodeSecrets): Promise<void> {
    const { cluster, files, logger, onRenewed } = this.#parts;
    await files.write(secrets);
    cluster.secrets = secrets;
    logger.info("renewed the certificate of this node");
    onRenewed();
  }
}
