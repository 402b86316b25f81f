/**
 * Replaces the authority in three steps, while everything runs.
 *
 *     [old] ── add ──► [old, new] ── switch ──► [new, old] ── retire ──► [new]
 *           ◄─ retire ─          ◄─ rollback ─
 *
 * Machines learn each step with a new certificate. Invariant: unless it is forced, no step begins
 * before all machines have learned the last one. So any two machines trust each other's issuer. A
 * step that is repeated changes nothing.
 */
import { X509Certificate } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import type { Enrolment } from "@cfs/namespace";
import { createAuthority, createRequest, issueCertificate, judgeCertificate, lifetimes } from "@cfs/trust";
import type { KeyedCertificate, KeyringEntry } from "@cfs/trust";
import type { AuthorityKeys } from "./authority-secret.ts";
import type { ClusterTrust } from "./cluster-trust.ts";

export interface RotationParts {
  readonly cluster: ClusterTrust;
  readonly keys: Pick<AuthorityKeys, "seal">;
  readonly clock: Pick<Clock, "wallTime">;
  readonly random: Pick<Random, "bytes">;
}

const namedMax = 5;

export class AuthorityRotation {
  readonly #parts: RotationParts;

  constructor(parts: RotationParts) {
    this.#parts = parts;
  }

  /** Machines that have not learned the last step. */
  get behind(): Enrolment[] {
    const { cluster, clock } = this.#parts;
    const { label } = cluster;
    const nowSec = clock.wallTime().sec;
    // A machine whose ticket has ended learns the authorities with its next one.
    const endOf = (one: Enrolment): number => (cluster.book.tickets.get(one.id) ?? one).untilSec;
    const counts = (one: Enrolment): boolean => endOf(one) > nowSec || (one.role === "node" && cluster.isServer(one.id));
    return [...cluster.book.enrolments.values()].filter((one) => one.revokedSec === null && counts(one) && one.keyring !== label);
  }

  /**
   * `own`: an authority of the operator, perhaps below an offline root. Null makes a new one.
   * `isForced`: also without the secret of the present one.
   */
  async add(own: KeyedCertificate | null, isForced = false): Promise<void> {
    const { cluster, keys, clock, random } = this.#parts;
    const { keyring, label } = cluster;
    const added = keyring.find(({ isNew }) => isNew === true);
    if (added !== undefined && (own === null || own.certificate.includes(added.certificate.trim()))) return;
    if (added !== undefined)
      throw new CfsError("EXISTS", "the cluster has two authorities already", {
        details: { next: "see what comes next: cfs admin authority list" },
      });
    const isLost = isForced && !cluster.isUnlocked;
    if (!isLost) cluster.mustBeUnlocked();
    else if (!cluster.hasLastingMembers)
      throw new CfsError("NOT_SUPPORTED", "some servers run a release that needs the old secret; upgrade all servers first");
    const { key, certificate } =
      own === null ? await createAuthority(random, cluster.secrets.clusterId, clock.wallTime().sec) : await this.#checked(own);
    const gossipKey = Buffer.from(random.bytes(new Uint8Array(32))).toString("base64");
    await cluster.setKeyring(label, [
      { ...keyring[0], isLost },
      { certificate, key: await keys.seal(key), gossipKey, isNew: true },
    ]);
  }

  /** This authority issues from now on. */
  async switchTo(which: "new" | "old", isForced: boolean): Promise<void> {
    const { cluster } = this.#parts;
    if (cluster.keyring.length > 1 && (cluster.keyring[0].isNew === true) === (which === "new")) return;
    const [issuer, spare] = this.#both(isForced);
    // Otherwise perhaps no node could issue anything afterwards.
    cluster.mustBeUnlocked(spare);
    await cluster.setKeyring(cluster.label, [{ ...spare, isLost: false }, issuer]);
  }

  /** Nobody trusts the authority that does not issue any more. */
  async retire(isForced: boolean): Promise<void> {
    const { cluster } = this.#parts;
    if (cluster.keyring.length > 1) await cluster.setKeyring(cluster.label, [{ ...this.#both(isForced)[0], isNew: false, isLost: false }]);
  }

  #both(isForced: boolean): [KeyringEntry, KeyringEntry] {
    const [issuer, spare] = this.#parts.cluster.keyring;
    if (spare === undefined)
      throw new CfsError("INVALID", "the cluster has only one authority", { details: { next: "add one: cfs admin authority add" } });
    // A node that is locked out takes its drives along, so nothing forces that.
    const behind = this.behind.filter(({ role }) => !isForced || role === "node");
    if (behind.length === 0) return [issuer, spare];
    const names = behind.slice(0, namedMax).map(({ role, id, name }) => `${role} ${id.slice(0, 8)} (${name})`);
    throw new CfsError("BUSY", `the last step has not reached ${names.join(", ")}${behind.length > namedMax ? " and others" : ""}`, {
      details: { next: "wait a minute; start or remove servers that are down; --force locks out clients that are behind" },
    });
  }

  /** Issues a certificate with it, and judges that as every machine would. */
  async #checked({ key, certificate }: KeyedCertificate): Promise<KeyedCertificate> {
    const { cluster, clock, random } = this.#parts;
    const { clusterId, nodeId } = cluster.secrets;
    const nowSec = clock.wallTime().sec;
    const validity = { fromSec: nowSec, untilSec: nowSec + lifetimes.node };
    try {
      const parsed = new X509Certificate(certificate);
      const isKnown = parsed.publicKey.equals(new X509Certificate(cluster.keyring[0].certificate).publicKey);
      if (isKnown || !parsed.ca || Date.parse(parsed.validTo) / 1000 < validity.untilSec) throw new CfsError("INVALID", "it may not issue");
      const authority = { key, certificate: parsed.toString() };
      const { request } = await createRequest();
      const trial = await issueCertificate({ authority, random }, { clusterId, role: "node", id: nodeId, grants: [] }, request, validity);
      judgeCertificate(new X509Certificate(trial), { clusterId, authorities: [parsed], actsAs: "node" });
      return authority;
    } catch (cause) {
      throw new CfsError(
        "INVALID",
        "the authority needs a new key of the curve P-256, and its certificate with CA:TRUE that is valid for 30 more days, both in PEM",
        { cause },
      );
    }
  }
}
