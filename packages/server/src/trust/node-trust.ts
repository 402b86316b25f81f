/**
 * The trust of a node from start to stop: its secrets, its authority, its own certificate.
 *
 * `init` makes a cluster of a node, new or with data. After that every start finds the secrets on
 * the drives. A node without them serves this machine only, without certificates. The user who runs
 * a server of a cluster gets an administrator's certificate in `~/.cfs`: that user can read the
 * drives anyway, and so nobody can lock himself out.
 */
import { randomBytes } from "node:crypto";
import { hostname } from "node:os";
import { CfsError, Periodic } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { addressOf, clusterSecurity, datesOf, renew } from "@cfs/rpc";
import type { Address, ClientSecurity, RpcServer } from "@cfs/rpc";
import { createAuthority, createRequest, CredentialStore, lifetimes, openKey, sealKey } from "@cfs/trust";
import type { NodeSecrets, PeerIdentity } from "@cfs/trust";
import { AuditLog } from "./audit-log.ts";
import { chooseAuthoritySecret, readAuthoritySecret } from "./authority-secret.ts";
import { ClusterTrust } from "./cluster-trust.ts";
import type { ClusterTrustParts } from "./cluster-trust.ts";
import { localNames, reachableAt } from "./reachable.ts";
import { PeerCheck } from "./peer-check.ts";
import { SecretsFiles } from "./secrets-files.ts";

export interface NodeTrustParts extends Omit<ClusterTrustParts, "addresses"> {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly paths: () => readonly string[];
}

export interface NodeTrustOptions {
  readonly clusterId: string;
  readonly nodeId: string;
  /** Make a cluster of this node. */
  readonly isInit: boolean;
  /** Of the user who runs the server. */
  readonly home: string;
  /** The file with the secret of the authority; null: the usual place. */
  readonly authoritySecret: string | null;
  /** Where other machines reach this node; empty: at the addresses of this machine. */
  readonly advertise: readonly Address[];
}

/** The texts that let the first other machines in. */
export interface FirstTokens {
  readonly clientToken: string;
  readonly nodeToken: string;
}

const keyPurpose = "cfs authority";
/** Connections of who was revoked end within this, on every node. */
const recheckMs = 2_000;
const renewEveryMs = 3_600_000;
const renewTimeoutMs = 5_000;
const admitEveryMs = 5_000;

export class NodeTrust {
  readonly cluster: ClusterTrust;
  readonly audit: AuditLog;
  readonly check: PeerCheck;
  readonly #parts: NodeTrustParts;
  readonly #files: SecretsFiles;
  readonly #rechecks: Periodic;
  readonly #renewals: Periodic;
  /** Until the user of the server is let in: a node that joins has to hear of the others first. */
  readonly #admissions: Periodic;
  readonly #options: NodeTrustOptions;
  #rpc: RpcServer | null = null;
  #security: ClientSecurity | null = null;

  private constructor(
    parts: NodeTrustParts,
    options: NodeTrustOptions,
    files: SecretsFiles,
    audit: AuditLog,
    known: { readonly secrets: NodeSecrets; readonly authorityKey: string | null },
  ) {
    this.#parts = parts;
    this.#options = options;
    this.#files = files;
    const addresses = (): readonly string[] => (this.#rpc === null ? [] : reachableAt(this.#rpc.address, options.advertise));
    const cluster = new ClusterTrust({ ...parts, addresses }, known.secrets, known.authorityKey);
    this.cluster = cluster;
    this.audit = audit;
    this.check = new PeerCheck({ trust: cluster, clock: parts.clock, audit });
    this.#rechecks = new Periodic(parts, { intervalMs: recheckMs, failure: "checking connections failed" }, () => this.recheck());
    const admissions = { intervalMs: admitEveryMs, failure: "the user who runs this server got no certificate for cfs admin" };
    this.#admissions = new Periodic(parts, admissions, () => this.#admitOperator(this.#rpc === null ? [] : localNames(this.#rpc.address)));
    this.#renewals = new Periodic(parts, { intervalMs: renewEveryMs, failure: "renewing the certificate of this node failed" }, () =>
      this.#renew(),
    );
  }

  /** Null where the node belongs to no cluster, and is not to. */
  static async open(parts: NodeTrustParts, options: NodeTrustOptions): Promise<NodeTrust | null> {
    const files = new SecretsFiles(parts);
    const known = await files.read(options);
    if (known === null && !options.isInit) return null;
    if (known !== null && options.isInit) {
      throw new CfsError("EXISTS", "these drives belong to a cluster already", {
        details: { next: "start its server: cfs server start --data DIR" },
      });
    }
    const audit = await AuditLog.open(parts, options.nodeId);
    if (known === null) return NodeTrust.#create(parts, options, files, audit);
    const trust = new NodeTrust(parts, options, files, audit, { secrets: known, authorityKey: await unlock(parts, options, known) });
    // Drives that came later lack them.
    await files.write(known);
    try {
      await trust.#renew();
    } catch (reason) {
      // No node serves yet, perhaps. It is tried again.
      parts.logger.warn("the certificate of this node was not renewed", { reason: CfsError.from(reason).message });
    }
    return trust;
  }

  static async #create(parts: NodeTrustParts, options: NodeTrustOptions, files: SecretsFiles, audit: AuditLog): Promise<NodeTrust> {
    const { random, clock } = parts;
    const { clusterId, nodeId } = options;
    const secret = await chooseAuthoritySecret({ ...options, file: options.authoritySecret }, random);
    const authority = await createAuthority(random, clusterId, clock.wallTime().sec);
    const { key, request } = await createRequest();
    const draft: NodeSecrets = {
      version: 1,
      clusterId,
      nodeId,
      key,
      certificate: "",
      authorities: [authority.certificate],
      authorityKey: sealKey(random, authority.key, secret, keyPurpose),
      gossipKey: randomBytes(32).toString("base64"),
    };
    const trust = new NodeTrust(parts, options, files, audit, { secrets: draft, authorityKey: authority.key });
    const { certificate } = await trust.cluster.admit({ role: "node", id: nodeId, grants: [] }, hostname(), request);
    trust.cluster.secrets = { ...draft, certificate };
    // Last: from now on every start asks for certificates.
    await files.write(trust.cluster.secrets);
    await audit.write({ who: "the user of the server", did: "create cluster", object: clusterId, result: "ok" });
    return trust;
  }

  /**
   * `rpc` serves from now on. A cluster that was just made gets tokens for its next server and for
   * its first mount, which may act as root.
   */
  async serve(rpc: RpcServer): Promise<FirstTokens | null> {
    this.#rpc = rpc;
    this.#rechecks.start();
    this.#renewals.start();
    if (!this.#options.isInit) {
      this.#admissions.start(0);
      return null;
    }
    await this.#admitOperator(localNames(rpc.address));
    const [client, node] = [
      await this.cluster.createToken("client", ["root"], lifetimes.token),
      await this.cluster.createToken("node", [], lifetimes.token),
    ];
    return { clientToken: client.text, nodeToken: node.text };
  }

  /** Gives the secrets and the audit log to a drive that has come into service. */
  async spread(): Promise<void> {
    await this.#files.write(this.cluster.secrets);
    await this.audit.spread();
  }

  /** With which this node speaks to others. */
  get security(): ClientSecurity {
    const { secrets } = this.cluster;
    if (this.#security?.credentials !== secrets) this.#security = clusterSecurity(this.#parts.clock, secrets.clusterId, secrets);
    return this.#security;
  }

  get gossipKey(): Uint8Array {
    return Buffer.from(this.cluster.secrets.gossipKey, "base64");
  }

  /** Ends the connections of who has no access any more. */
  readonly recheck = (): void => {
    this.#rpc?.recheck();
  };

  /**
   * Other nodes issue it if this one lacks the key of the authority. They also do after a long time
   * without power: an expired certificate is good for a renewal, but not for a change of the log.
   */
  async #nextCertificate(): Promise<{ readonly key: string; readonly certificate: string }> {
    const { clock, log } = this.#parts;
    const { secrets, isUnlocked } = this.cluster;
    const others = (log.others ?? []).map(addressOf);
    try {
      if (isUnlocked || others.length === 0) {
        const { key, request } = await createRequest();
        return { ...(await this.cluster.renew({ role: "node", id: secrets.nodeId, grants: [] }, request)), key };
      }
    } catch (reason) {
      if (others.length === 0) throw reason;
    }
    return renew({ clock }, others, this.security, { timeoutMs: renewTimeoutMs });
  }

  async #renew(): Promise<void> {
    const { secrets } = this.cluster;
    if (this.#parts.clock.wallTime().sec < datesOf(secrets.certificate).renewSec) return;
    const { key, certificate } = await this.#nextCertificate();
    this.cluster.secrets = { ...secrets, version: secrets.version + 1, key, certificate };
    await this.#files.write(this.cluster.secrets);
    this.#parts.logger.info("renewed the certificate of this node");
  }

  /**
   * Gives the user who runs this server an administrator's certificate, where that one is missing
   * or counts for nothing any more. `addresses`: where this machine reaches the server.
   */
  async #admitOperator(addresses: readonly string[]): Promise<"done"> {
    const { clusterId, nodeId, authorities } = this.cluster.secrets;
    if (!this.cluster.book.enrolments.has(nodeId)) throw new CfsError("AGAIN", "this node does not know yet who belongs to the cluster");
    const store = new CredentialStore(this.#options.home);
    const known = store.load(clusterId);
    const isOfThisAuthority = known?.authorities.includes(authorities[0] as string) === true;
    const all = isOfThisAuthority ? [...new Set([...(known?.addresses ?? []), ...addresses])].slice(-addressesMax) : addresses;
    if (known !== null && isOfThisAuthority && this.cluster.standing({ role: "client", id: known.id, grants: [] }) === null) {
      if (all.length > known.addresses.length) store.save({ ...known, addresses: all });
      return "done";
    }
    if (!this.cluster.isUnlocked) return "done";
    const id = Buffer.from(this.#parts.random.bytes(new Uint8Array(16))).toString("hex");
    const identity: PeerIdentity = { role: "client", id, grants: ["admin", "root"] };
    const { key, request } = await createRequest();
    const { certificate } = await this.cluster.admit(identity, `${hostname()} (user of the server)`, request);
    store.save({ clusterId, id, grants: identity.grants, addresses: all, authorities, key, certificate });
    await this.audit.write({ who: "the user of the server", did: "enrol", object: `client ${id.slice(0, 8)}`, result: "ok" });
    return "done";
  }

  async close(): Promise<void> {
    await this.#admissions.close();
    await this.#rechecks.close();
    await this.#renewals.close();
    await this.audit.close();
  }
}

const addressesMax = 16;

/**
 * A server without certificates has the port now: the user who runs it no longer takes it for a
 * cluster that was there before.
 */
export function serveAlone(rpc: Pick<RpcServer, "address">, home: string, logger: Logger): null {
  try {
    new CredentialStore(home).release(localNames(rpc.address));
  } catch (reason) {
    logger.warn("old certificates of this user name the address of this server", { reason: CfsError.from(reason).message });
  }
  return null;
}

async function unlock(
  { logger }: Pick<NodeTrustParts, "logger">,
  options: NodeTrustOptions,
  { authorityKey }: NodeSecrets,
): Promise<string | null> {
  if (authorityKey === null) return null;
  const secret = await readAuthoritySecret({ ...options, file: options.authoritySecret });
  if (secret !== null) return openKey(authorityKey, secret, keyPurpose);
  logger.warn("the key of the authority is locked: this node serves, but issues no certificates");
  return null;
}
