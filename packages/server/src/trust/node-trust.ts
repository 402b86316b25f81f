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
import { CfsError, Periodic, sparingLogger, waitAtMost } from "@cfs/core";
import type { Logger, Random } from "@cfs/core";
import { Keytab } from "@cfs/native";
import { addressOf } from "@cfs/rpc";
import type { Address, ClientSecurity, RpcServer } from "@cfs/rpc";
import {
  createAuthority,
  createRequest,
  CredentialStore,
  isDue,
  kerberosService,
  keyringLabel,
  lifetimes,
  validityOf,
  withAddresses,
} from "@cfs/trust";
import type { ClientCredentials, NodeSecrets, PeerIdentity, Validity } from "@cfs/trust";
import { LoginDesk } from "./login/login-desk.ts";
import { AuditLog } from "./audit-log.ts";
import { shipAudit } from "./audit-shipper.ts";
import { AuthorityRotation } from "./authority-rotation.ts";
import { AuthorityKeys } from "./authority-secret.ts";
import { certificatesOf, ClusterTrust } from "./cluster-trust.ts";
import type { ClusterTrustParts } from "./cluster-trust.ts";
import { IdentityDesk } from "./identity-desk.ts";
import { NodeCertificate } from "./node-certificate.ts";
import { PeerCheck } from "./peer-check.ts";
import { localNames, reachableAt } from "./reachable.ts";
import { SecretsFiles, type SecretsFilesParts } from "./secrets-files.ts";
import { TicketDesk } from "./ticket-desk.ts";

export interface NodeTrustParts extends Omit<ClusterTrustParts, "addresses" | "clock">, SecretsFilesParts {
  readonly random: Random;
  /** The secrets of this node have changed. */
  readonly onRenewed?: () => void;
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
  /** With it, the node trades tickets of Kerberos for certificates. */
  readonly keytab?: string | undefined;
  /** Commands fail when the audit log cannot be written. Default: they run. */
  readonly isAuditStrict?: boolean | undefined;
  /** Where other machines reach this node; empty: at the addresses of this machine. */
  readonly advertise: readonly Address[];
  /** Other servers of the cluster, at addresses that this one may not know. */
  readonly seeds?: readonly Address[] | undefined;
}

/** The texts that let the first other machines in. */
export interface FirstTokens {
  readonly clientToken: string;
  readonly nodeToken: string;
}

/** Connections of who was revoked end within this, on every node. */
const recheckMs = 2_000;
/** Without a majority no lines are shipped. The next start sends them. */
const closeWaitMs = 200;
const admitEveryMs = 2_000;

export class NodeTrust {
  readonly cluster: ClusterTrust;
  readonly audit: AuditLog;
  readonly check: PeerCheck;
  readonly rotation: AuthorityRotation;
  readonly tickets: TicketDesk;
  readonly identities: IdentityDesk;
  readonly logins: LoginDesk;
  readonly #keys: AuthorityKeys;
  readonly #shipments: Periodic;
  readonly #parts: NodeTrustParts;
  readonly #files: SecretsFiles;
  readonly #rechecks: Periodic;
  readonly #renewals: Periodic;
  /** Until the user of the server is let in: a node that joins has to hear of the others first. */
  readonly #admissions: Periodic;
  readonly #options: NodeTrustOptions;
  readonly #certificate: NodeCertificate;
  readonly #closing: AbortController = new AbortController();
  /** Of the certificate of the server's user. Root borrows it, and cannot save a new one. */
  #operatorValidity: Validity | null = null;
  /** A home that takes no file must not cost a new enrolment at each attempt. */
  #unsaved: ClientCredentials | null = null;
  #rpc: RpcServer | null = null;

  private constructor(
    parts: NodeTrustParts,
    options: NodeTrustOptions,
    files: SecretsFiles,
    audit: AuditLog,
    known: { readonly secrets: NodeSecrets; readonly keys: AuthorityKeys; readonly keytab: Keytab | null },
  ) {
    this.#parts = parts;
    this.#options = options;
    this.#files = files;
    const addresses = (): readonly string[] => (this.#rpc === null ? [] : reachableAt(this.#rpc.address, options.advertise));
    const cluster = new ClusterTrust({ ...parts, addresses }, known.secrets, known.keys);
    this.#keys = known.keys;
    const onRenewed = (): void => {
      parts.onRenewed?.();
      if (this.#rpc !== null) this.#admissions.start(0);
    };
    this.#certificate = new NodeCertificate({ ...parts, cluster, files, onRenewed });
    this.rotation = new AuthorityRotation({ ...parts, cluster, keys: known.keys });
    this.#shipments = new Periodic(
      parts,
      { intervalMs: recheckMs, failure: "the cluster has not taken the newest lines of the audit log" },
      () => shipAudit(audit, cluster).then(() => this.logins.store.ship()),
    );
    this.cluster = cluster;
    this.audit = audit;
    this.tickets = new TicketDesk({ ...parts, cluster, keytab: known.keytab, logger: sparingLogger(parts.logger, parts.clock) });
    this.identities = new IdentityDesk({ ...parts, cluster, logger: sparingLogger(parts.logger, parts.clock) });
    this.check = new PeerCheck({ trust: cluster, clock: parts.clock, audit });
    const place = { ...options, file: options.authoritySecret };
    this.logins = new LoginDesk({ ...parts, cluster, audit, check: this.check, place });
    this.#rechecks = new Periodic(parts, { intervalMs: recheckMs, failure: "checking connections failed" }, () => this.recheck());
    const admissions = {
      intervalMs: admitEveryMs,
      failure: "the user who runs this server got no certificate for cfs admin",
      stuckBy: "nothing",
    } as const;
    this.#admissions = new Periodic({ ...parts, logger: sparingLogger(parts.logger, parts.clock) }, admissions, () =>
      this.#admitOperator(this.#rpc === null ? [] : localNames(this.#rpc.address)),
    );
    this.#renewals = new Periodic(
      { ...parts, logger: sparingLogger(parts.logger, parts.clock) },
      { intervalMs: recheckMs, failure: "renewing the certificate of this node failed" },
      () => this.#renew(),
    );
  }

  /** Null where the node belongs to no cluster, and is not to. */
  static async open(parts: NodeTrustParts, options: NodeTrustOptions): Promise<NodeTrust | null> {
    const files = new SecretsFiles(parts);
    const known = await files.read(options);
    if (known === null && !options.isInit) {
      if (options.keytab !== undefined) parts.logger.warn("the keytab stays unused until this server is a cluster: cfs server init");
      return null;
    }
    if (known !== null && options.isInit) {
      throw new CfsError("EXISTS", "these drives belong to a cluster already", {
        details: { next: "start its server: cfs server start --data DIR" },
      });
    }
    const keytab = options.keytab === undefined ? null : new Keytab(options.keytab, kerberosService);
    const audit = await AuditLog.open(parts, options.nodeId, options.isAuditStrict === true);
    if (known === null) return NodeTrust.#create(parts, options, files, audit, keytab);
    const keys = new AuthorityKeys(parts.random, { ...options, file: options.authoritySecret });
    const failure = await keys.unlock(known.authorityKey);
    // After a rotation with a new secret, a node that has only the old one must still start.
    if (failure !== null && parts.log.book.keyring === null) throw failure;
    if (keys.keyOf(known.authorityKey) === null)
      parts.logger.warn("the key of the authority is locked: this node serves, but issues no certificates");
    const trust = new NodeTrust(parts, options, files, audit, { secrets: known, keys, keytab });
    // Drives that came later lack them.
    await files.write(known);
    try {
      // Other nodes cannot help before this one listens.
      if ((parts.log.others ?? []).length === 0) await trust.#renew();
    } catch (reason) {
      // No node serves yet, perhaps. It is tried again.
      parts.logger.warn("the certificate of this node was not renewed", { reason: CfsError.from(reason).message });
    }
    return trust;
  }

  static async #create(
    parts: NodeTrustParts,
    options: NodeTrustOptions,
    files: SecretsFiles,
    audit: AuditLog,
    keytab: Keytab | null,
  ): Promise<NodeTrust> {
    const { random, clock } = parts;
    const { clusterId, nodeId } = options;
    const keys = new AuthorityKeys(random, { ...options, file: options.authoritySecret });
    const authority = await createAuthority(random, clusterId, clock.wallTime().sec);
    const { key, request } = await createRequest();
    const draft: NodeSecrets = {
      version: 1,
      clusterId,
      nodeId,
      key,
      certificate: "",
      authorities: [authority.certificate],
      authorityKey: await keys.seal(authority.key),
      gossipKey: randomBytes(32).toString("base64"),
    };
    const trust = new NodeTrust(parts, options, files, audit, { secrets: draft, keys, keytab });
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
    this.#shipments.start();
    if (!this.#options.isInit) {
      this.#renewals.start(0);
      this.#admissions.start(0);
      return null;
    }
    await this.#admitOperator(localNames(rpc.address));
    this.#renewals.start();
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

  /** The secrets of the authority for a node that has just used this token; none as a rule. */
  secretsFor(voucher: Uint8Array, tokenSecret: Uint8Array): Promise<readonly string[]> {
    return this.#keys.secretsFor(voucher, tokenSecret, this.#parts.clock.wallTime().sec);
  }

  /** With which this node speaks to others. */
  get security(): ClientSecurity {
    return this.#certificate.security;
  }

  /** Base64. This node seals with the first one, and accepts all. */
  get gossipKeys(): readonly string[] {
    const { gossipKey, spareGossipKey } = this.cluster.secrets;
    return spareGossipKey === undefined ? [gossipKey] : [gossipKey, spareGossipKey];
  }

  /** Ends the connections of who has no access any more. */
  readonly recheck = (): void => {
    this.#rpc?.recheck();
  };

  async #renew(): Promise<void> {
    const { clock, log } = this.#parts;
    const { cluster } = this;
    for (const { key } of cluster.keyring) await this.#keys.unlock(key);
    const isOperatorDue = this.#operatorValidity === null || isDue(this.#operatorValidity, cluster.nowSec);
    if (this.#rpc !== null && isOperatorDue && cluster.isUnlocked) this.#admissions.start(0);
    const servers = (): Address[] => [...(this.#options.seeds ?? []), ...(log.others ?? []).map(addressOf)];
    await cluster.unlisted.askAround({ clock, security: this.security }, servers);
    await this.#certificate.look(this.#closing.signal);
  }

  /**
   * Gives the user who runs this server an administrator's certificate, where that one is missing,
   * is due, or counts for nothing any more. `addresses`: where this machine reaches the server.
   */
  async #admitOperator(addresses: readonly string[]): Promise<"done" | undefined> {
    const { cluster } = this;
    const { clusterId, nodeId } = cluster.secrets;
    // A node that has just joined gets the trust record a moment later.
    if (!cluster.book.enrolments.has(nodeId)) return undefined;
    const store = new CredentialStore(this.#options.home);
    if (this.#unsaved !== null) store.save(this.#unsaved);
    this.#unsaved = null;
    const saved = store.load(clusterId);
    const held =
      saved === null ? null : { identity: { role: "client" as const, id: saved.id, grants: [] }, ...validityOf(saved.certificate) };
    const known = held !== null && cluster.refusalOf(held, true) === null ? saved : null;
    const all = withAddresses(saved?.addresses ?? [], addresses);
    if (known !== null && addresses.some((one) => !known.addresses.includes(one))) store.save({ ...known, addresses: all });
    this.#operatorValidity = null;
    if (!cluster.isUnlocked) return "done";
    if (known !== null && held !== null && keyringLabel(known.authorities) === cluster.label && !isDue(held, cluster.nowSec)) {
      this.#operatorValidity = held;
      return "done";
    }
    const id = known?.id ?? Buffer.from(this.#parts.random.bytes(new Uint8Array(16))).toString("hex");
    const wanted: PeerIdentity = { role: "client", id, grants: ["admin", "root"] };
    const { key, request } = await createRequest();
    const issuing =
      known === null
        ? cluster.admit(wanted, `${hostname()} (user of the server)`, request)
        : cluster.renew(wanted, request, held ?? undefined);
    const { certificate, keyring, identity } = await issuing;
    this.#unsaved = { clusterId, id, grants: identity.grants, addresses: all, authorities: certificatesOf(keyring), key, certificate };
    store.save(this.#unsaved);
    this.#unsaved = null;
    this.#operatorValidity = validityOf(certificate);
    const did = known === null ? "enrol" : "renew";
    await this.audit.write({ who: "the user of the server", did, object: `client ${id.slice(0, 8)}`, result: "ok" });
    return "done";
  }

  async close(): Promise<void> {
    this.#closing.abort(new CfsError("INTERRUPTED", "the server stops"));
    await Promise.all([this.#admissions.close(), this.#rechecks.close(), this.#renewals.close()]);
    await waitAtMost(this.#parts.clock, closeWaitMs, this.#shipments.close());
    await this.audit.close();
  }
}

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
