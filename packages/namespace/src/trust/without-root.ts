/**
 * What a machine may do that has no grant for root: whatever some other user could do.
 *
 * The kernel of that machine has judged its own users, and the server cannot see who they are. It
 * takes their word for any user and group but 0. So files of root that others may not use are safe
 * from the whole machine, and all others are as safe as that machine is.
 * These rules are stricter than the state machine, and are asked before a command gets into the
 * log. Nothing that such a machine sends can change what they look at in files of root, so commands
 * that are still under way make no difference.
 */
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { accessAclName, defaultAclName, parseAcl } from "../acl.ts";
import type { ClientCommand, SetAttributes, SetFlags, SetXattr } from "../commands.ts";
import { mayExecute, mayRead, mayWrite, sticky } from "../permission.ts";
import type { Inode } from "../records.ts";
import { inodeFlag } from "../records.ts";
import type { State } from "../state.ts";
import { capabilityName } from "../xattr.ts";

export interface WithoutRootParts {
  /** The state that has the inode. */
  readonly stateOf: (ino: InodeNumber) => State;
  /** The session that keeps an inode without a name. */
  readonly orphan: (ino: InodeNumber) => ClientId | null;
  readonly clientId: ClientId;
}

const sealing: number = inodeFlag.immutable | inodeFlag.appendOnly;
const tagUser = 0x02;
const tagGroupOwner = 0x04;
const tagGroup = 0x08;
const tagMask = 0x10;
const tagOther = 0x20;

/** Some user but root, in any group but that of root, has all rights of `mask`. */
export function isOpenToOthers(state: State, inode: Inode, mask: number): boolean {
  if (inode.uid !== 0) return true;
  const has = (permissions: number): boolean => (permissions & mask) === mask;
  const acl = inode.xattrNames.includes(accessAclName) ? state.xattr(inode.ino, accessAclName) : null;
  const entries = acl === null ? "INVALID" : parseAcl(acl);
  if (typeof entries === "string") return has(inode.mode) || (inode.gid !== 0 && has(inode.mode >> 3));
  const limit = entries.find(({ tag }) => tag === tagMask)?.permissions ?? 7;
  return entries.some(({ tag, permissions, id }) => {
    if (tag === tagOther) return has(permissions);
    const isForOthers = tag === tagGroupOwner ? inode.gid !== 0 : (tag === tagUser || tag === tagGroup) && id !== 0;
    return isForOthers && has(permissions & limit);
  });
}

/** Why only root may do this; null when others may. */
export function needsRoot(parts: WithoutRootParts, command: ClientCommand): string | null {
  const judge = new Judge(parts);
  switch (command.type) {
    case "makeNode":
      if (command.caller.uid === 0) return "a new file of root";
      if (command.kind === "character" || command.kind === "block") return "a device file";
      return judge.use(command.parent, mayWrite | mayExecute);
    case "link":
      return judge.use(command.parent, mayWrite | mayExecute);
    case "unlink":
      return judge.take(command.parent, command.name);
    case "rename":
      return judge.take(command.parent, command.name) ?? judge.take(command.newParent, command.newName);
    case "setAttributes":
      return judge.attributes(command);
    case "setFlags":
      return judge.flags(command);
    case "setXattr":
      return judge.xattr(command);
    case "write":
    case "allocate":
      return command.caller.uid === 0 ? "a write as root" : judge.use(command.ino, mayWrite);
    case "copyRange":
      return command.caller.uid === 0 ? "a write as root" : (judge.use(command.source, mayRead) ?? judge.use(command.target, mayWrite));
    case "reap":
      return judge.reap(command.ino);
  }
}

class Judge {
  readonly #parts: WithoutRootParts;

  constructor(parts: WithoutRootParts) {
    this.#parts = parts;
  }

  #inode(ino: InodeNumber): Inode | null {
    return this.#parts.stateOf(ino).inode(ino);
  }

  /** An inode that is not there yet is one of the same client, which has just made it. */
  use(ino: InodeNumber, mask: number): string | null {
    const inode = this.#inode(ino);
    return inode === null || isOpenToOthers(this.#parts.stateOf(ino), inode, mask) ? null : `inode ${ino} of root`;
  }

  /** A name goes: in a sticky directory of root, only from files of others. */
  take(parent: InodeNumber, name: Name): string | null {
    const directory = this.#inode(parent);
    const refusal = this.use(parent, mayWrite | mayExecute);
    if (refusal !== null || directory === null || directory.uid !== 0 || (directory.mode & sticky) === 0) return refusal;
    const dirent = this.#parts.stateOf(parent).dirent(parent, name);
    return dirent !== null && this.#inode(dirent.ino)?.uid === 0 ? `inode ${dirent.ino} of root in a sticky directory` : null;
  }

  attributes({ ino, caller, ...change }: SetAttributes): string | null {
    const inode = this.#inode(ino);
    if (inode === null) return null;
    const { mode, uid, gid, sizeBytes, mtime, isTouch } = change;
    // Access times: the mount keeps them by itself.
    if (mode === null && uid === null && gid === null && sizeBytes === null && mtime === null) return null;
    if (caller.uid === 0) return "a change as root";
    if (uid !== null && uid !== inode.uid) return "another owner";
    if (gid === 0 && inode.gid !== 0) return "the group of root";
    const isOwners = mode !== null || uid !== null || gid !== null || (mtime !== null && !isTouch);
    return isOwners && inode.uid === 0 ? `inode ${ino} of root` : this.use(ino, mayWrite);
  }

  flags({ ino, flags }: SetFlags): string | null {
    const inode = this.#inode(ino);
    if (inode === null) return null;
    if (((flags ^ inode.flags) & sealing) !== 0) return "the flags i and a of chattr";
    return inode.uid === 0 ? `inode ${ino} of root` : null;
  }

  xattr({ ino, name, value }: SetXattr): string | null {
    if (name === accessAclName || name === defaultAclName) return this.#inode(ino)?.uid === 0 ? `inode ${ino} of root` : null;
    // A write takes the capabilities of a program away.
    if (!name.startsWith("user.") && !(name === capabilityName && value === null)) return `the attribute ${name}`;
    return this.use(ino, mayWrite);
  }

  reap(ino: InodeNumber): string | null {
    const owner = this.#parts.orphan(ino);
    return owner === null || owner === this.#parts.clientId ? null : `inode ${ino}, which another machine has open`;
  }
}
