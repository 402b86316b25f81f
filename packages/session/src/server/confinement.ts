/**
 * What the session of a tenant may send and ask: only what names inodes of its tree.
 *
 * The switches have no default, so a new command or request does not compile without a rule here.
 * Invariant: an inode that does not exist counts as inside only if its number was granted to this
 * session. Numbers can be guessed, and another mount may make that inode a moment later.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isOwnXattr, live } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { Request } from "../format/session-format.ts";

export interface ConfinementParts {
  /** The directory of the tenant. */
  readonly root: InodeNumber;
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
  }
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
   * Whether it may lock the file, or have it open. A new file may not have reached its server yet,
   * and neither shows its content.
   */
  mayHold(ino: InodeNumber): boolean {
    return this.#parts.isInTree(ino, live) !== false;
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
      case "sorted":
        this.#mustBeInside(request.parent, cut);
        return { ...request, within: this.#parts.root };
      case "names":
        this.#mustBeInside(request.parent, cut);
        return request;
      case "plan":
        this.#mustBeInside(request.ino, cut);
        // A ticket opens a whole segment, which may hold the bytes of other tenants.
        return { ...request, isRestricted: true };
      case "inode":
        if (cut !== live) this.#mustBeInside(request.ino, cut);
        // A mount must learn that a file is gone, with a lease. So others' files look like that.
        return { ...request, within: this.#parts.root };
      case "snapshots":
      case "xattr":
      case "read":
      case "seek":
      case "promised":
      case "place":
      case "allot":
      case "store":
        this.#mustBeInside(request.ino, cut);
        return request;
      case "lock":
        if (!this.mayHold(request.lock.ino)) throw outside(request.lock.ino);
        return request;
      case "credit":
      case "quotas":
        for (const { kind, id } of request.kind === "credit" ? request.wishes : request.accounts)
          if (kind === "directory" && !this.#parts.isRelated(id as InodeNumber)) throw outside(id as InodeNumber);
        return request;
      case "lease":
      case "grant":
      case "statistics":
        // A slot has inodes of several trees, and a lease opens none of them.
        return request;
      case "path":
      case "trash":
      case "watch":
        // Their answers have names from the whole file system.
        throw new CfsError("NOT_PERMITTED", `the machine of a tenant may send no request of kind ${request.kind}`);
    }
  }
}
