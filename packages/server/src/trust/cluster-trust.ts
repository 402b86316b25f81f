/**
 * Who belongs to the cluster: makes tokens, trades them for certificates, renews and revokes.
 *
 * The log of the first shard decides (apply-trust.ts in namespace), so each token lets in one
 * machine, whichever nodes are asked and however many machines come at once. A certificate leaves
 * this node only after the log has its owner.
 */
import type { ClusterTime } from "@cfs/cluster";
import { CfsError, earliestMs, errnoByCode, isTenantGrant } from "@cfs/core";
import type { Clock, ErrorCode, Random } from "@cfs/core";
import { rulesWithLastingMembers } from "@cfs/namespace";
import type { ChangeTrust, Enrolment, NodeRecord, Outcome, TicketRecord, TokenRecord, TrustBook, TrustChange } from "@cfs/namespace";
import {
  enrolledUntil,
  expired,
  formatToken,
  fingerprintOf,
  isFromFuture,
  isGrant,
  isManageGrant,
  issueCertificate,
  isSuperseded,
  keyringLabel,
  lifetimes,
  limitedRoleOf,
  newSecret,
  personName,
  secretHash,
} from "@cfs/trust";
import type { Grant, JudgedPeer, Keyring, KeyringEntry, NodeSecrets, PeerIdentity, Role, Validity } from "@cfs/trust";
import { loginStanding } from "./login/login-standing.ts";
import type { AuthorityKeys } from "./authority-secret.ts";
import { trustCommand } from "../admin/trust-command.ts";
import { UnlistedNodes } from "./unlisted-nodes.ts";

/** The first shard, as this node reaches it. */
export interface TrustLog {
  readonly book: TrustBook;
  /** Default: the newest. */
  readonly rulesVersion?: number;
  /** HOST:PORT of the other nodes. Default: there are none. */
  readonly others?: readonly string[];
  /** The table of nodes, with the removed ones. Default: it is empty. */
  readonly nodes?: readonly Pick<NodeRecord, "id" | "state">[];
  /** From the copy of the audit logs; null for a line that it does not have. */
  auditLine(node: string, seq: number): string | null;
  run(command: ChangeTrust): Promise<Pick<Outcome, "errno">>;
}

export interface ClusterTrustParts {
  readonly log: TrustLog;
  readonly clock: Pick<Clock, "wallTime" | "bounds">;
  /** Default: the clock is that of the cluster. */
  readonly time?: Pick<ClusterTime, "isUnchecked">;
  readonly random: Pick<Random, "bytes">;
  /** HOST:PORT at which other machines reach the cluster. */
  readonly addresses: () => readonly string[];
}

export interface IssuedCertificate {
  readonly identity: PeerIdentity;
  /** PEM. */
  readonly certificate: string;
  /** Its first authority has issued the certificate. */
  readonly keyring: Keyring;
}

export interface EnrolWish {
  readonly secret: Uint8Array;
  readonly role: Role;
  readonly name: string;
  readonly request: Uint8Array;
  /** Of a node; null for a new one. */
  readonly id: string | null;
}

const nameCharsMax = 255;
const idPattern = /^[0-9a-f]{32}$/;

export class ClusterTrust {
  readonly #parts: ClusterTrustParts;
  readonly #keys: Pick<AuthorityKeys, "keyOf">;
  readonly unlisted: UnlistedNodes;
  secrets: NodeSecrets;

  constructor(parts: ClusterTrustParts, secrets: NodeSecrets, keys: Pick<AuthorityKeys, "keyOf">) {
    this.#parts = parts;
    this.#keys = keys;
    this.unlisted = new UnlistedNodes(parts.log);
    this.secrets = secrets;
  }

  get book(): TrustBook {
    return this.#parts.log.book;
  }

  get hasLastingMembers(): boolean {
    return (this.#parts.log.rulesVersion ?? rulesWithLastingMembers) >= rulesWithLastingMembers;
  }

  /** It has joined to the end, and was not removed. */
  isServer(id: string): boolean {
    return this.#parts.log.nodes?.some((node) => node.id === id && node.state !== "removed") === true;
  }

  /** This node can issue certificates. */
  get isUnlocked(): boolean {
    return this.#keys.keyOf(this.#issuerFor("client").key) !== null;
  }

  #issuerFor(role: Role): KeyringEntry {
    const [first, spare = first] = this.keyring;
    if (first.isLost !== true || role === "node") return first;
    // A server that does not trust the new authority yet would end the mount.
    const isBehind = ({ id, revokedSec, keyring }: Enrolment): boolean =>
      revokedSec === null && keyring !== this.label && this.isServer(id);
    return [...this.book.enrolments.values()].some((one) => one.role === "node" && isBehind(one)) ? first : spare;
  }

  /** Gives the key of the authority as PEM. */
  mustBeUnlocked(authority: KeyringEntry = this.keyring[0]): string {
    const key = this.#keys.keyOf(authority.key);
    if (key !== null) return key;
    throw new CfsError("ACCESS_DENIED", "this node cannot issue certificates, because the key of the authority is locked", {
      details: {
        next: "ask another server, or start this one with the secret: cfs server start --authority-secret FILE; if it is lost: cfs admin authority add --force",
      },
    });
  }

  /** As the log has it. The secrets of this node follow with its next certificate. */
  get keyring(): Keyring {
    const { authorities, authorityKey: key, gossipKey } = this.secrets;
    const { keyring } = this.book;
    return keyring === null ? [{ certificate: authorities[0] as string, key, gossipKey }] : (JSON.parse(keyring.text) as Keyring);
  }

  get label(): string {
    return this.book.keyring?.label ?? labelOf(this.keyring);
  }

  /** `before`: the label of the keyring from which the caller has made this one. */
  async setKeyring(before: string, keyring: Keyring): Promise<void> {
    await this.change({ kind: "keyring", before, keyring: { label: labelOf(keyring), text: JSON.stringify(keyring) } });
  }

  /** The lines `after` + 1 to `last` of a node's audit log, as far as the cluster keeps them. */
  auditCopy(node: string, after: number, last: number): string {
    const lines = Array.from({ length: last - after }, (_, index) => this.#parts.log.auditLine(node, after + index + 1));
    return lines.map((line) => (line === null ? "" : `${line}\n`)).join("");
  }

  /** Of all nodes, this one first: a machine renews its certificate at any of them. */
  get addresses(): readonly string[] {
    return [...this.#parts.addresses(), ...(this.#parts.log.others ?? [])];
  }

  get nowSec(): number {
    return this.#parts.clock.wallTime().sec;
  }

  newId(): string {
    return Buffer.from(this.#parts.random.bytes(new Uint8Array(16))).toString("hex");
  }

  /** Resolves with why the log has refused the change, or with null. */
  async change(change: TrustChange): Promise<ErrorCode | null> {
    const { errno } = await this.#parts.log.run(trustCommand(this, this.#parts.clock, change));
    if (errno === errnoByCode.BUSY) throw new CfsError("AGAIN", "the authorities of the cluster have just changed; try again");
    return errno === 0 ? null : CfsError.fromErrno(errno, "").code;
  }

  /** The text is shown once; the cluster keeps its hash. */
  async createToken(role: Role, grants: readonly Grant[], ttlSec: number): Promise<{ readonly text: string; readonly token: TokenRecord }> {
    if (ttlSec < 1 || ttlSec > lifetimes.tokenMax)
      throw new CfsError("INVALID", `a token is good for 1 second to ${lifetimes.tokenMax / 86_400} days`);
    if (role === "node" && grants.length > 0) throw new CfsError("INVALID", "grants are for clients; a node has all that it needs");
    mustFitTogether(grants);
    const secret = newSecret(this.#parts.random);
    const createdSec = this.nowSec;
    const token: TokenRecord = {
      hash: secretHash(secret),
      role,
      grants: [...grants].sort(),
      createdSec,
      untilSec: createdSec + ttlSec,
      usedBy: "",
    };
    const refusal = await this.change({ kind: "addToken", token });
    if (refusal === "NOT_FOUND") throw new CfsError(refusal, "the cluster has no such tenant; see: cfs admin tenant list");
    if (refusal !== null) throw new CfsError(refusal, "the cluster has too many tokens; revoke some: cfs admin token list");
    const authority = fingerprintOf(this.secrets.authorities[0] as string);
    return { text: formatToken({ role, secret, authority, addresses: this.#parts.addresses() }), token };
  }

  async dropToken(id: string): Promise<TokenRecord> {
    // The cluster forgets a revoked token. A mistyped id must not look like a success.
    const next = "a token that was revoked before is gone; see which ones are left: cfs admin token list";
    const token = oneOf([...this.book.tokens.values()], id, ({ hash }) => hash.startsWith(id), "token", { next });
    await this.change({ kind: "dropToken", hash: token.hash });
    return token;
  }

  /** Throws KEY_REJECTED or KEY_EXPIRED with what is wrong with the token. */
  async enrol({ secret, role, name, request, id }: EnrolWish): Promise<IssuedCertificate> {
    if (name.length > nameCharsMax || (id !== null && !idPattern.test(id)))
      throw new CfsError("INVALID", "the name or the id of the machine is malformed");
    const tokenHash = secretHash(secret);
    const token = this.book.tokens.get(tokenHash);
    // Nobody makes this node sign anything without a token. The log judges it again.
    if (token === undefined) throw tokenError("NOT_FOUND", token);
    // Under the old rules, the log can get an earlier date.
    if (token.usedBy === "" && this.nowSec >= token.untilSec) throw tokenError("KEY_EXPIRED", token);
    const identity = { role, id: id ?? this.newId(), grants: token.grants.filter(isGrant) };
    return this.#admit(identity, name, request, token);
  }

  /** Without a token: for who has the drives and the key of the authority in hand anyway. */
  async admit(identity: PeerIdentity, name: string, request: Uint8Array): Promise<IssuedCertificate> {
    return this.#admit(identity, name, request, null);
  }

  async #admit(identity: PeerIdentity, name: string, request: Uint8Array, token: TokenRecord | null): Promise<IssuedCertificate> {
    const nowSec = this.nowSec;
    const issued = await this.issue(identity, request, nowSec);
    const untilSec = enrolledUntil(identity.role, nowSec);
    const enrolment: Enrolment = { ...identity, name, sinceSec: nowSec, untilSec, revokedSec: null, keyring: labelOf(issued.keyring) };
    const refusal = await this.change({ kind: "enrol", tokenHash: token?.hash ?? null, enrolment });
    if (refusal !== null) throw tokenError(refusal, token ?? undefined);
    return issued;
  }

  /** By the old rules, a time in the past would end the enrolment. */
  enrolledUntil(role: Role, held: Validity | undefined): number {
    return enrolledUntil(role, this.nowSec, this.hasLastingMembers ? held : undefined);
  }

  /** `held`: of the certificate that the machine has now. */
  async renew(identity: PeerIdentity, request: Uint8Array, held?: Validity): Promise<IssuedCertificate> {
    const nowSec = this.nowSec;
    // As it is now: a certificate keeps no grant that the cluster has taken back.
    const known = this.book.enrolments.get(identity.id);
    if (known === undefined || known.role !== identity.role) throw unknownPeer(identity);
    const ticket = this.book.tickets.get(identity.id);
    if (ticket !== undefined) throw needsTicket(identity, ticket);
    const next = { ...identity, grants: known.grants.filter(isGrant) };
    // Nobody knows which of the two clocks was right, and clients must accept a server by both.
    const keepsEnd = identity.role === "node" && held !== undefined && isFromFuture(held, nowSec);
    const issued = await this.issue(next, request, nowSec, keepsEnd ? held.untilSec : undefined);
    const untilSec = this.enrolledUntil(identity.role, held);
    const refusal = await this.change({ kind: "renew", id: identity.id, untilSec, keyring: labelOf(issued.keyring) });
    if (refusal === "KEY_REVOKED") throw revokedPeer(identity);
    if (refusal !== null) throw unknownPeer(identity);
    return issued;
  }

  /** The caller gives the certificate away only after the log has its owner. */
  async issue(identity: PeerIdentity, request: Uint8Array, nowSec: number, untilSec?: number): Promise<IssuedCertificate> {
    const { keyring, secrets } = this;
    const issuer = this.#issuerFor(identity.role);
    const parts = { authority: { key: this.mustBeUnlocked(issuer), certificate: issuer.certificate }, random: this.#parts.random };
    const validity = { fromSec: nowSec, untilSec: untilSec ?? nowSec + lifetimes[identity.role] };
    const certificate = await issueCertificate(parts, { clusterId: secrets.clusterId, ...identity }, request, validity);
    return { identity, certificate, keyring };
  }

  /** `named`: its id or the beginning of it, or the name of the machine. */
  async revoke(named: string): Promise<Enrolment> {
    const active = [...this.book.enrolments.values()].filter(({ revokedSec }) => revokedSec === null);
    const enrolment = oneOf(active, named, ({ id, name }) => id.startsWith(named) || name === named, "enrolled machine");
    // Nothing undoes this, and the data or the majority may depend on that server.
    if (enrolment.role === "node" && named !== enrolment.id) {
      throw new CfsError("INVALID", `${named} is a server, and the cluster may need its data and its votes`, {
        details: { next: `use: cfs admin node remove; to lock it out forever without any check, revoke ${enrolment.id}` },
      });
    }
    await this.change({ kind: "revoke", id: enrolment.id });
    return this.book.enrolments.get(enrolment.id) ?? enrolment;
  }

  /** Why the owner of a good certificate has no access any more; null when it has. */
  standing(identity: PeerIdentity): CfsError | null {
    const { enrolments, tickets, people } = this.book;
    const login = identity.role === "client" ? people.logins.get(identity.id) : undefined;
    if (login !== undefined) return loginStanding(people, login, this.nowSec);
    const known = enrolments.get(identity.id);
    if (known === undefined && identity.role === "node") {
      const verdict = this.unlisted.judge(identity.id);
      if (verdict !== "unknown") return verdict === "member" ? null : revokedPeer(identity);
    }
    if (known === undefined || known.role !== identity.role) return unknownPeer(identity);
    if (known.revokedSec !== null) return revokedPeer(identity);
    const ticket = tickets.get(identity.id);
    return ticket !== undefined && this.nowSec >= ticket.untilSec ? needsTicket(identity, ticket) : null;
  }

  /** As `standing`, and judges the dates. A node needs the others to renew, so it is never late. */
  refusalOf(peer: JudgedPeer, isRenewal: boolean): CfsError | null {
    const { identity, untilSec } = peer;
    const standing = this.standing(identity);
    const mayBeValid = this.#parts.time?.isUnchecked === true && earliestMs(this.#parts.clock) < untilSec * 1000;
    if (standing?.code === "KEY_REJECTED" && (this.nowSec < untilSec || mayBeValid)) return this.#ownLag(peer) ?? standing;
    if (this.nowSec < untilSec) return standing;
    // The end of a login or a ticket is final, so those wait. Any other machine could renew.
    if (standing?.code === "KEY_EXPIRED" && mayBeValid)
      return new CfsError("UNREACHABLE", "this server does not know the time of the cluster yet", {
        details: { next: "try again, or ask another server" },
      });
    if (standing !== null) return standing;
    const known = this.book.enrolments.get(identity.id);
    if (known !== undefined && isSuperseded(peer, known, this.nowSec))
      return new CfsError("KEY_EXPIRED", `${expired(untilSec).text}, and is an old copy: ${peerName(identity)} has used newer ones since`);
    return isRenewal || mayBeValid || identity.role === "node" ? null : expired(untilSec);
  }

  /** KEY_REJECTED would end a mount that has enrolled while this node was away. */
  #ownLag({ identity, fromSec }: JudgedPeer): CfsError | null {
    const isAlone = (this.#parts.log.others ?? []).length === 0;
    if (isAlone || [...this.book.enrolments.values()].some(({ sinceSec }) => sinceSec >= fromSec)) return null;
    const next = "try again, or ask another server; if none knows this machine, enrol it again with a token";
    return new CfsError("UNREACHABLE", `this server does not know ${peerName(identity)} yet`, { details: { next } });
  }
}

export function mustFitTogether(grants: readonly Grant[]): void {
  const [role] = grants.flatMap((grant) => limitedRoleOf([grant]) ?? []);
  if (role !== undefined && new Set(grants).size > 1) {
    const next = "give one role alone; a machine that also mounts needs a second certificate, under another user";
    throw new CfsError("INVALID", `the role ${role} must be the only grant, because it gives no access to files`, { details: { next } });
  }
  const others = grants.filter((grant) => !isTenantGrant(grant));
  if (grants.length > others.length + 1) throw new CfsError("INVALID", "a token belongs to one tenant at most");
  if (grants.length > others.length && others.includes("admin"))
    throw new CfsError("INVALID", "the machine of a tenant cannot have the grant admin, which would lift its limit");
  const managedCount = new Set(others.filter(isManageGrant)).size;
  if (managedCount > 1) throw new CfsError("INVALID", "a machine manages one directory at most; name one that has the others below it");
  if (managedCount > 0 && grants.length > others.length)
    throw new CfsError("INVALID", "the machine of a tenant cannot have the grant manage:PATH, because it makes no admin calls");
  if (others.length > 1 && others.some((grant) => grant.startsWith("ids:")))
    throw new CfsError("INVALID", "a range of ids must be the only grant, because any other one would lift its limit");
}

export function certificatesOf(keyring: Keyring): string[] {
  return keyring.map(({ certificate }) => certificate);
}

export function labelOf(keyring: Keyring): string {
  return keyringLabel(certificatesOf(keyring));
}

export function peerName({ role, id, person, subject = "" }: PeerIdentity): string {
  if (person !== undefined) return personName({ name: person, subject });
  return `${role} ${id.slice(0, 8)}`;
}

function unknownPeer(identity: PeerIdentity): CfsError {
  return new CfsError("KEY_REJECTED", `the cluster does not know ${peerName(identity)}; enrol it again with a token`);
}

export function revokedPeer(identity: PeerIdentity): CfsError {
  return new CfsError("KEY_REVOKED", `the certificate of ${peerName(identity)} was revoked`);
}

function needsTicket(identity: PeerIdentity, { issuer }: TicketRecord): CfsError {
  const proof = issuer === undefined ? "ticket of Kerberos; run kinit" : "identity token; see CFS_IDENTITY_TOKEN_FILE";
  return new CfsError("KEY_EXPIRED", `${peerName(identity)} needs a new ${proof}`);
}

function tokenError(code: ErrorCode, token: TokenRecord | undefined): CfsError {
  switch (errnoByCode[code]) {
    case errnoByCode.NOT_FOUND:
      return new CfsError("KEY_REJECTED", "the cluster does not know this token: it was revoked, or it ended long ago");
    case errnoByCode.EXISTS:
      return new CfsError("KEY_REJECTED", "the token was used already; each token is good for one machine");
    case errnoByCode.KEY_EXPIRED:
      return new CfsError("KEY_EXPIRED", `the token ended at ${new Date((token?.untilSec ?? 0) * 1000).toISOString()}`);
    case errnoByCode.NOT_PERMITTED:
      return new CfsError("KEY_REJECTED", `the token is for a ${token?.role ?? "client"}; make one for this purpose`);
    case errnoByCode.NO_SPACE:
      return new CfsError("NO_SPACE", "the cluster has too many enrolled machines");
    default:
      return new CfsError("KEY_REJECTED", "another machine of the cluster has this id");
  }
}

function oneOf<T>(all: readonly T[], named: string, isIt: (one: T) => boolean, what: string, details = {}): T {
  const found = named === "" ? [] : all.filter(isIt);
  const [first, ...others] = found;
  if (first === undefined) throw new CfsError("NOT_FOUND", `there is no ${what} called ${JSON.stringify(named)}`, { details });
  if (others.length > 0) throw new CfsError("INVALID", `${found.length} are called ${JSON.stringify(named)}; use more digits of the id`);
  return first;
}
