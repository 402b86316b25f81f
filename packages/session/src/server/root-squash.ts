/**
 * Sessions of machines that have no grant for root: what they may send and read
 * (without-root.ts in namespace has the rules).
 *
 * The mount itself treats its root user as nobody, so an ordinary one never meets a rejection here.
 */
import { CfsError, idsOfGrants, mayActAs } from "@cfs/core";
import type { ClientId, IdRange, InodeNumber } from "@cfs/core";
import {
  CopiedRecords,
  isOpenToOthers,
  live,
  mayExecute,
  mayRead,
  mayWrite,
  needsRoot,
  NotCached,
  originName,
  ScratchState,
} from "@cfs/namespace";
import type { Caller, ClientCommand, RecordCopy, State, TrashId } from "@cfs/namespace";
import type { PeerIdentity } from "@cfs/rpc";
import type { Request } from "../format/session-format.ts";
import { inodesOf } from "./confinement.ts";
import type { OtherServers, ShardLogs, TrashPort } from "./ports.ts";
import { findLog, isGrantedTo, logOf } from "./shard-logs.ts";

/** `identity` null: a connection of this machine, which may do everything, as a node may. */
export function squashedTo(identity: PeerIdentity | null): IdRange | null {
  return identity === null || identity.role === "node" ? null : idsOfGrants(identity.grants);
}

export class RootSquash {
  readonly #shards: ShardLogs;
  readonly #ids: IdRange;
  readonly #others: Pick<OtherServers, "read">;
  readonly #trash: Pick<TrashPort, "mayRestore"> | undefined;

  constructor(shards: ShardLogs, others: Pick<OtherServers, "read">, ids: IdRange, trash?: Pick<TrashPort, "mayRestore">) {
    this.#trash = trash;
    this.#ids = ids;
    this.#shards = shards;
    this.#others = others;
  }

  /** Why the command is not carried out; null when it may be. `copies`: records of other nodes. */
  refusalOf(command: ClientCommand, clientId: ClientId, copies: readonly RecordCopy[] = []): Promise<CfsError | null> | null {
    const stateOf = (ino: InodeNumber): State => findLog(this.#shards, ino)?.state ?? new ScratchState(new CopiedRecords(copies).source);
    try {
      const why =
        needsRoot({ stateOf, orphan: (ino) => logOf(this.#shards, ino).state.orphan(ino), clientId, ids: this.#ids }, command) ??
        this.#usesUnfinished(command, clientId);
      if (why === null && command.type === "link" && command.restores !== undefined)
        return this.#refusalOfRestore({ ...command.restores, ino: command.ino }).catch((failure: unknown) => CfsError.from(failure));
      if (why === null) return null;
      return Promise.resolve(
        new CfsError("NOT_PERMITTED", `${command.type}: ${why}; the certificate of this machine has no grant for that`),
      );
    } catch (reason) {
      if (!(reason instanceof NotCached)) throw reason;
      // A read fails only at the end of the epoch, and then no rejection gets into the log.
      return this.#others
        .read(reason.missing)
        .then((copy) => this.refusalOf(command, clientId, [...copies, copy]))
        .catch((failure: unknown) => CfsError.from(failure));
    }
  }

  /**
   * The rules take a missing inode for one of this client. But a transaction of another one shows
   * the name first, and the command would wait for the inode. No ordinary mount sends that.
   */
  #usesUnfinished(command: ClientCommand, clientId: ClientId): string | null {
    for (const ino of inodesOf(command)) {
      const log = findLog(this.#shards, ino);
      if (log === null || log.state.inode(ino) !== null || isGrantedTo(this.#shards, clientId, ino)) continue;
      if (log.whenUnlocked(ino) !== null) return `inode ${ino}, which another machine is making`;
    }
    return null;
  }

  async #refusalOfRestore(id: TrashId): Promise<CfsError | null> {
    if ((await this.#trash?.mayRestore(id, this.#ids)) === true) return null;
    return new CfsError("NOT_PERMITTED", `no user of this machine has inode ${id.ino} in the trash`);
  }

  #asUser<Query extends { readonly caller: Caller }>(query: Query): Query {
    const { uid, gid, groups } = query.caller;
    const isGranted = (id: number): boolean => mayActAs(this.#ids, id);
    if (!isGranted(uid) || !isGranted(gid)) throw new CfsError("ACCESS_DENIED", `this machine may not act as user ${uid} in group ${gid}`);
    return { ...query, caller: { uid, gid, groups: groups?.filter(isGranted) ?? [] } };
  }

  /**
   * The request as it may be answered. Throws ACCESS_DENIED for what only root may read. Content
   * inside of inodes is given for the one inode that is asked for, and not along with others.
   */
  allowed(request: Request, cut: number = live): Request {
    switch (request.kind) {
      case "view":
        return { ...request, request: this.allowed(request.request, request.cut) };
      case "watch":
        return { ...request, query: this.#asUser(request.query) };
      case "trash":
        return { ...request, query: this.#asUser(request.query) };
      case "quotas":
        return { ...request, accounts: request.accounts.filter(({ kind, id }) => kind === "directory" || mayActAs(this.#ids, id)) };
      case "read":
        this.#mustBeOpen(cut, request.ino, mayRead, mayExecute);
        return request;
      case "plan":
        this.#mustBeOpen(cut, request.ino, mayRead, mayExecute);
        return { ...request, isRestricted: true };
      case "path":
        return { ...request, isRestricted: true };
      case "directory":
        this.#mustBeOpen(cut, request.parent, mayRead);
        return { ...request, withInline: false };
      case "firstPages":
        for (const parent of request.parents) this.#mustBeOpen(cut, parent, mayRead);
        return request;
      case "sorted":
        this.#mustBeOpen(cut, request.parent, mayRead);
        if (request.xattrName.startsWith("user.")) throw new CfsError("ACCESS_DENIED", "a listing brings no attributes of users");
        return request;
      case "dirent":
        this.#mustBeOpen(cut, request.parent, mayExecute);
        return { ...request, withInline: false };
      case "inode":
        // Who writes into a small file needs the rest of it.
        if (request.withInline) this.#mustBeOpen(cut, request.ino, mayRead, mayExecute, mayWrite);
        return request;
      case "xattr":
        if (request.name.startsWith("user.") || request.name === originName) this.#mustBeOpen(cut, request.ino, mayRead);
        return request;
      case "origin":
        this.#mustBeOpen(cut, request.ino, mayRead, mayExecute);
        return request;
      default:
        return request;
    }
  }

  /** With one of the rights: programs that may only be executed are read by the kernel. */
  #mustBeOpen(cut: number, ino: InodeNumber, ...rights: readonly number[]): void {
    const state = logOf(this.#shards, ino).state.at(cut);
    const inode = state.inode(ino);
    if (inode === null || rights.some((right) => isOpenToOthers(state, inode, right, this.#ids))) return;
    throw new CfsError("ACCESS_DENIED", `inode ${ino}: no user of this machine may read it`);
  }
}
