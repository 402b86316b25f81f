/**
 * What the session of a tenant may send and ask: only what names inodes of its tree.
 *
 * A new command or request does not compile without a rule here, and is refused without one.
 * Invariant: an inode that does not exist counts as inside only if its number was granted to this
 * session. Numbers can be guessed, and another mount may make that inode a moment later.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isOwnXattr, live } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { LockMessage } from "../format/lease-format.ts";
import type { Request } from "../format/session-format.ts";

export interface ConfinementParts {
  /** The directory of the tenant. */
  readonly root: InodeNumber;
  /** Its path as the mounts of the tenant know it. Bytes. */
  readonly path: string;
  /** Whether the inode is in the tree of the tenant at the cut. Null if there is no such inode. */
  readonly isInTree: (ino: InodeNumber, cut: number) => boolean | null;
  /** The tree lies inside the directory of the tenant, or around it. */
  readonly isRelated: (tree: InodeNumber) => boolean;
  /** Only this session can make an inode with this number. */
  readonly isGranted: (ino: InodeNumber) => boolean;
}

/** The state machine judges the numbers of new inodes. */
export function inodesOf(command: ClientCommand): readonly InodeNumber[] {
  switch (command.type) {
    case "makeNode":
    case "unlink":
      return [command.parent];
    case "link":
      return command.restores === undefined ? [command.ino, command.parent] : [command.ino, command.parent, command.restores.parent];
    case "rename":
      return [command.parent, command.newParent];
    case "copyRange":
      return command.cut === undefined ? [command.source, command.target] : [command.target];
    case "setAttributes":
    case "setXattr":
    case "setFlags":
    case "write":
    case "allocate":
    case "reap":
      return [command.ino];
    default:
      throw unlisted(command satisfies never);
  }
}

function unlisted(message: { readonly type?: string; readonly kind?: string }): CfsError {
  return new CfsError("NOT_PERMITTED", `the machine of a tenant may send no ${message.type ?? `request of kind ${message.kind}`}`);
}

/** It is the error of a deleted file. */
function outside(ino: InodeNumber): CfsError {
  return new CfsError("STALE_HANDLE", `the directory of this tenant has no inode ${ino}`);
}

export class Confinement {
  readonly #parts: ConfinementParts;

  constructor(parts: ConfinementParts) {
    this.#parts = parts;
  }

  /**
   * Whether it may lock the file, or have it open. The grants of other nodes are not known here.
   * But a mount asks for a lock only when those have its earlier commands.
   */
  mayHold(ino: InodeNumber): boolean {
    return this.#parts.isInTree(ino, live) ?? this.#parts.isGranted(ino);
  }

  /** A delegation can outlive its file. */
  #mayLock({ action, ino }: LockMessage): boolean {
    return action === "unlock" || action === "giveBack" ? this.#parts.isInTree(ino, live) !== false : this.mayHold(ino);
  }

  #mustBeInside(ino: InodeNumber, cut: number): void {
    if (this.#parts.isInTree(ino, cut) ?? (cut === live && this.#parts.isGranted(ino))) return;
    throw outside(ino);
  }

  /** Throws unless the command may go to the log. */
  mustAllow(command: ClientCommand): void {
    for (const ino of inodesOf(command)) this.#mustBeInside(ino, live);
    if (command.type === "copyRange" && command.cut !== undefined) this.#mustBeInside(command.source, command.cut);
    // No administrator could free the space again.
    if (command.type === "setXattr" && isOwnXattr(command.name)) throw new CfsError("NOT_PERMITTED", "a tenant may lock no file");
  }

  /** The request as it may be answered. Throws if it may not. */
  allowed(request: Request, cut: number = live): Request {
    switch (request.kind) {
      case "view":
        return { ...request, request: this.allowed(request.request, request.cut) };
      case "dirent":
      case "directory":
        this.#mustBeInside(request.parent, cut);
        // A name may be a hard link to a file of another tree.
        return { ...request, withInline: false };
      case "names":
      case "firstPages":
        for (const parent of request.kind === "names" ? [request.parent] : request.parents) this.#mustBeInside(parent, cut);
        return request;
      case "sorted":
        this.#mustBeInside(request.parent, cut);
        return { ...request, within: this.#parts.root };
      case "plan":
        this.#mustBeInside(request.ino, cut);
        // A ticket opens a whole segment, which may hold the bytes of other tenants.
        return { ...request, isRestricted: true };
      case "inode":
        if (cut !== live) this.#mustBeInside(request.ino, cut);
        // A mount must learn that a file is gone, with a lease. So others' files look like that.
        return { ...request, within: this.#parts.root };
      case "snapshots":
        this.#mustBeInside(request.ino, cut);
        return { ...request, within: this.#parts.root };
      case "origin":
      case "xattr":
      case "read":
      case "seek":
      case "promised":
      case "range":
      case "collect":
      case "place":
      case "allot":
      case "store":
        this.#mustBeInside(request.ino, cut);
        return request;
      case "lock":
        if (!this.#mayLock(request.lock)) throw outside(request.lock.ino);
        return request;
      case "credit":
      case "quotas":
        for (const { kind, id } of request.kind === "credit" ? request.wishes : request.accounts)
          if (kind === "directory" && !this.#parts.isRelated(id as InodeNumber)) throw outside(id as InodeNumber);
        return request.kind === "credit" ? request : { ...request, within: this.#parts.root };
      case "statistics":
        return { ...request, within: this.#parts.root };
      case "space":
      case "releaseRange":
      case "lease":
      case "grant":
        // A lease opens no inode, and counts only for those of the tenant (leases/reach.ts).
        return request;
      case "blockNames":
        throw unlisted(request); // link-rules.ts asks for each file whether it may be read.
      case "path":
        if (cut !== live || request.ino !== this.#parts.root) throw unlisted(request);
        // The tenant learns whether its directory has moved, but not where to.
        return { ...request, only: this.#parts.path };
      case "trash":
      case "watch":
        // Their answers have names from the whole file system.
        throw unlisted(request);
      default:
        throw unlisted(request satisfies never);
    }
  }
}
