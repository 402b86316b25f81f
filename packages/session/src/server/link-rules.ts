/**
 * What the certificate of one connection allows: the tree of its tenant (confinement.ts), and then
 * the users that it may act as (root-squash.ts). Quotas bind every certificate (quota-guard.ts).
 *
 * Invariant: what needs the inode of another node keeps its place in the order of the session.
 */
import { CfsError, RecentMap, rootInode, tenantIdOf } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { live, makesLostFound } from "@cfs/namespace";
import type { ClientCommand, Inode, QuotaNews, Tenant } from "@cfs/namespace";
import type { PeerIdentity } from "@cfs/rpc";
import type { WantedBlocks } from "../format/block-names-format.ts";
import { sessionVersionWithQuotas, sessionVersionWithTenants } from "../format/session-format.ts";
import type { ClientMessage, Hello, Request } from "../format/session-format.ts";
import type { Reach } from "../leases/reach.ts";
import { refusalOfDraftName } from "./client-commands.ts";
import type { CommandQueue } from "./command-queue.ts";
import { Confinement, inodesOf } from "./confinement.ts";
import type { ConfinementParts } from "./confinement.ts";
import type { OtherServers, QuotaPort, ShardLogs, Tenants, TrashPort } from "./ports.ts";
import { QuotaGuard } from "./quota-guard.ts";
import { RootSquash, squashedTo } from "./root-squash.ts";
import { findLog, isGrantedTo, isInTree } from "./shard-logs.ts";
import type { Sharing } from "./sharing.ts";

export interface LinkRulesParts {
  readonly shards: ShardLogs;
  readonly others: Pick<OtherServers, "read" | "map">;
  readonly sharing: Pick<Sharing, "onStandby">;
  readonly trash?: TrashPort;
  readonly tenants?: Tenants;
  readonly quotas?: QuotaPort;
}

/** A claim may name so many locked files of other nodes. */
const copiesMax = 65_536;

function namedBy(message: ClientMessage): readonly InodeNumber[] {
  if (message.type === "claim") return message.locks.map(({ ino }) => ino);
  if (message.type !== "request") return [];
  const { request } = message;
  return request.kind === "lock" ? [request.lock.ino] : request.kind === "snapshots" ? [request.ino] : [];
}

export class LinkRules {
  readonly #parts: LinkRulesParts;
  readonly #tenantId: string;
  readonly #quotas: QuotaGuard;
  /** Null for a client that may act as root. */
  readonly #squash: RootSquash | null;
  /** These are null before the hello, and for a client of no tenant. */
  tenant: Tenant | null = null;
  reach: Reach | null = null;
  #confinement: Confinement | null = null;
  /** Inodes of other nodes. Each message that names one reads it again. */
  readonly #copies = new RecentMap<InodeNumber, Pick<Inode, "tree"> | null>(copiesMax);

  constructor(parts: LinkRulesParts, identity: PeerIdentity | null) {
    const ids = squashedTo(identity);
    this.#parts = parts;
    this.#quotas = new QuotaGuard(parts);
    this.#tenantId = tenantIdOf(identity?.grants);
    this.#squash = ids === null ? null : new RootSquash(parts.shards, parts.others, ids, parts.trash);
  }

  /** Throws unless the client may have a session. Nothing else is asked before this. */
  greet({ version, isAlone, clientId }: Hello): void {
    if (this.#parts.sharing.onStandby.has(clientId)) throw this.standBy(clientId);
    this.#quotas.knowsQuotas = version >= sessionVersionWithQuotas;
    if (this.#tenantId === "") return;
    const { shards, tenants } = this.#parts;
    const tenant = tenants?.().get(this.#tenantId);
    if (tenant === undefined) throw new CfsError("KEY_REVOKED", "the tenant of this machine was removed");
    if (version < sessionVersionWithTenants) throw new CfsError("NOT_SUPPORTED", "this cfs knows no tenants; upgrade cfs on this machine");
    if (isAlone) throw new CfsError("INVALID", "a write-back cache keeps all other mounts out; a tenant mounts without --cache-mode");
    this.tenant = tenant;
    const parts: ConfinementParts = {
      root: tenant.root,
      path: tenant.path,
      isInTree: (ino, cut) => {
        const log = findLog(shards, ino);
        const inode = log === null ? this.#copies.get(ino) : log.state.at(cut).inode(ino);
        return inode === null ? null : inode !== undefined && isInTree(shards, inode, tenant.root);
      },
      isRelated: (tree) => isInTree(shards, { tree }, tenant.root) || isInTree(shards, { tree: tenant.root }, tree),
      isGranted: (ino) => isGrantedTo(shards, clientId, ino),
    };
    this.#confinement = new Confinement(parts);
    // A transaction can show the name of an inode before it has made the inode.
    const mayCome = (ino: InodeNumber): boolean => parts.isGranted(ino) || (findLog(shards, ino)?.whenUnlocked(ino) ?? null) !== null;
    this.reach = { root: tenant.root, isRelated: parts.isRelated, has: (ino) => parts.isInTree(ino, live) ?? mayCome(ino) };
  }

  /** Turns the client away until the epoch ends, if a dark shard is the cause. Returns why. */
  standBy(clientId: ClientId, cause?: CfsError): CfsError {
    const isDark = this.#parts.others.map.dark !== undefined && (cause === undefined || cause.code === "UNREACHABLE");
    if (!isDark) return cause ?? new CfsError("INVALID", "no shard is dark");
    this.#parts.sharing.onStandby.add(clientId);
    return new CfsError("UNREACHABLE", "a change of this mount waits for a shard that lacks a majority; see: cfs admin status");
  }

  #elsewhere(inos: readonly InodeNumber[]): InodeNumber[] {
    return inos.filter((ino) => findLog(this.#parts.shards, ino) === null);
  }

  async #read(inos: readonly InodeNumber[]): Promise<void> {
    for (const ino of new Set(inos)) {
      const copy = await this.#parts.others.read({ kind: "inode", ino, withInline: false });
      const inode = copy.kind === "inode" ? copy.inode : null;
      this.#copies.set(ino, inode && (inode.tree === undefined ? {} : { tree: inode.tree }));
    }
  }

  /** True if the message names inodes of other nodes. Then the queue waits until they are read. */
  holdsBack(message: ClientMessage, queue: CommandQueue): boolean {
    const inos = this.#confinement === null ? [] : this.#elsewhere(namedBy(message));
    if (inos.length > 0) queue.waitFor(() => this.#read(inos));
    return inos.length > 0;
  }

  /** It may not read every file. */
  get isRestricted(): boolean {
    return this.#tenantId !== "" || this.#squash !== null;
  }

  /** Null if there is none, or the client would not understand it. */
  get quotaNews(): QuotaNews | null {
    return this.#quotas.knowsQuotas ? (this.#parts.quotas?.news ?? null) : null;
  }

  /** Why the command is not carried out; null when it may be. */
  refusalOf(command: ClientCommand, clientId: ClientId, queue: CommandQueue): Promise<CfsError | null> | null {
    const ofName = refusalOfDraftName(command);
    if (ofName !== null) return Promise.resolve(ofName);
    const [ofAccess, ofQuota] = [this.#refusalOfAccess(command, clientId, queue), this.#quotas.refusalOf(command, queue)];
    return ofAccess === null || ofQuota === null ? (ofAccess ?? ofQuota) : ofAccess.then((refusal) => refusal ?? ofQuota);
  }

  #refusalOfAccess(command: ClientCommand, clientId: ClientId, queue: CommandQueue): Promise<CfsError | null> | null {
    const confinement = this.#confinement;
    if (confinement === null) return this.#squash?.refusalOf(command, clientId) ?? null;
    const judge = (): Promise<CfsError | null> | null => {
      try {
        confinement.mustAllow(command);
      } catch (reason) {
        return Promise.resolve(CfsError.from(reason));
      }
      const isInTop = command.type === "makeNode" && command.parent === this.tenant?.root;
      return isInTop && makesLostFound({ ...command, parent: rootInode }) ? null : (this.#squash?.refusalOf(command, clientId) ?? null);
    };
    const inos = this.#elsewhere(inodesOf(command));
    if (inos.length === 0) return judge();
    // An earlier command may still be making the inode. So only a permission counts at once.
    const isAllowed = this.#isAllowedNow(inos, judge);
    const later = new Promise<CfsError | null>((resolve) => queue.waitFor(() => this.#read(inos).then(() => resolve(judge())), isAllowed));
    return isAllowed.then((isSo) => (isSo ? null : later));
  }

  /** False after an error too, which the second look meets again. */
  async #isAllowedNow(inos: readonly InodeNumber[], judge: () => Promise<CfsError | null> | null): Promise<boolean> {
    try {
      const copies = await Promise.all(inos.map((ino) => this.#parts.others.read({ kind: "inode", ino, withInline: false })));
      for (const copy of copies) {
        if (copy.kind !== "inode" || copy.inode === null) return false;
        this.#copies.set(copy.ino, { tree: copy.inode.tree });
      }
      return (await judge()) === null;
    } catch {
      return false;
    }
  }

  /** What may be answered of the request, or why nothing. */
  allowed(request: Request): Request | CfsError {
    if (request.kind === "blockNames")
      return { ...request, files: request.files.map((file) => (this.#mayRead(file) ? file : { ...file, count: 0 })) };
    if (request.kind !== "firstPages") return this.#allowed(request);
    return {
      ...request,
      parents: request.parents.filter((parent) => !(this.#allowed({ ...request, parents: [parent] }) instanceof CfsError)),
    };
  }

  /** A name opens its block in a shared cache, so it takes the same rights as the bytes. */
  #mayRead({ cut, ino }: WantedBlocks): boolean {
    const request: Request = { kind: "read", ino, offsetBytes: 0, lengthBytes: 0 };
    return !(this.#allowed(cut === live ? request : { kind: "view", cut, request }) instanceof CfsError);
  }

  #allowed(request: Request): Request | CfsError {
    try {
      const confined = this.#confinement?.allowed(request) ?? request;
      return this.#squash?.allowed(confined) ?? confined;
    } catch (reason) {
      return CfsError.from(reason);
    }
  }

  /** Without the open files and the locks that are not the tenant's. */
  held<Message extends ClientMessage & { readonly type: "claim" | "release" }>(message: Message): Message {
    const confinement = this.#confinement;
    if (confinement === null) return message;
    const openFiles = message.openFiles.filter((ino) => confinement.mayHold(ino));
    return {
      ...message,
      openFiles,
      ...(message.type === "claim" && { locks: message.locks.filter(({ ino }) => confinement.mayHold(ino)) }),
    };
  }
}
