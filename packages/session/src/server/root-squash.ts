/**
 * Sessions of machines that have no grant for root: what they may send and read
 * (without-root.ts in namespace has the rules).
 *
 * The mount itself treats its root user as nobody, so an ordinary one never meets a rejection here.
 */
import { CfsError } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { isOpenToOthers, mayExecute, mayRead, mayWrite, needsRoot } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { PeerIdentity } from "@cfs/rpc";
import type { Request } from "../format/session-format.ts";
import type { ShardLogs } from "./ports.ts";
import { logOf } from "./shard-logs.ts";

/** `identity` null: a connection of this machine, which may do everything. */
export function isSquashed(identity: PeerIdentity | null): boolean {
  return identity !== null && !identity.grants.includes("root");
}

export class RootSquash {
  readonly #shards: ShardLogs;

  constructor(shards: ShardLogs) {
    this.#shards = shards;
  }

  /** Why the command is not carried out; null when it may be. */
  refusalOf(command: ClientCommand, clientId: ClientId): CfsError | null {
    const why = needsRoot({ stateOf: (ino) => logOf(this.#shards, ino).state, clientId }, command);
    if (why === null) return null;
    return new CfsError("NOT_PERMITTED", `${command.type}: ${why}; the certificate of this machine has no grant for root`);
  }

  /**
   * The request as it may be answered. Throws ACCESS_DENIED for what only root may read. Content
   * inside of inodes is given for the one inode that is asked for, and not along with others.
   */
  allowed(request: Request): Request {
    switch (request.kind) {
      case "read":
        this.#mustBeOpen(request.ino, mayRead, mayExecute);
        return request;
      case "plan":
        this.#mustBeOpen(request.ino, mayRead, mayExecute);
        return { ...request, isRestricted: true };
      case "directory":
        this.#mustBeOpen(request.parent, mayRead);
        return { ...request, withInline: false };
      case "dirent":
        this.#mustBeOpen(request.parent, mayExecute);
        return { ...request, withInline: false };
      case "inode":
        // Who writes into a small file needs the rest of it.
        if (request.withInline) this.#mustBeOpen(request.ino, mayRead, mayExecute, mayWrite);
        return request;
      case "xattr":
        if (request.name.startsWith("user.")) this.#mustBeOpen(request.ino, mayRead);
        return request;
      default:
        return request;
    }
  }

  /** With one of the rights: programs that may only be executed are read by the kernel. */
  #mustBeOpen(ino: InodeNumber, ...rights: readonly number[]): void {
    const { state } = logOf(this.#shards, ino);
    const inode = state.inode(ino);
    if (inode === null || rights.some((right) => isOpenToOthers(state, inode, right))) return;
    throw new CfsError("ACCESS_DENIED", `inode ${ino}: only root may read it`);
  }
}
