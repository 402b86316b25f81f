/**
 * What a machine may do that has no grant for root: whatever some other user could do.
 *
 * The kernel of that machine has judged its own users, and the server cannot see who they are. It
 * takes their word for the users and groups that its certificate allows, which never include 0. So
 * the files of all other users are as safe from the whole machine as their modes say.
 * These rules are stricter than the state machine, and are asked before a command gets into the
 * log. Nothing that such a machine sends can change what they look at in those files, so commands
 * that are still under way make no difference.
 */
import { mayActAs } from "@cfs/core";
import type { ClientId, IdRange, InodeNumber, Name } from "@cfs/core";
import { accessAclName, defaultAclName, parseAcl, tagGroup, tagGroupOwner, tagMask, tagOther, tagUser } from "../access/acl.ts";
import { mayExecute, mayRead, mayWrite, sticky } from "../access/permission.ts";
import type { ClientCommand, CopyRange, SetAttributes, SetFlags, SetXattr } from "../commands.ts";
import { makesLostFound } from "../operations/lost-found.ts";
import { capabilityName } from "../operations/xattr.ts";
import type { Inode } from "../state/records.ts";
import { inodeFlag } from "../state/records.ts";
import type { State } from "../state/state.ts";

export interface WithoutRootParts {
  /** The state that has the inode. */
  readonly stateOf: (ino: InodeNumber) => State;
  /** The session that keeps an inode without a name. */
  readonly orphan: (ino: InodeNumber) => ClientId | null;
  readonly clientId: ClientId;
  readonly ids: IdRange;
}

const sealing: number = inodeFlag.immutable | inodeFlag.appendOnly;

/** Some user of `ids`, in any of these groups, has all rights of `mask`. */
export function isOpenToOthers(state: Pick<State, "xattr">, inode: Inode, mask: number, ids: IdRange): boolean {
  if (mayActAs(ids, inode.uid)) return true;
  const has = (permissions: number): boolean => (permissions & mask) === mask;
  const acl = inode.xattrNames.includes(accessAclName) ? state.xattr(inode.ino, accessAclName) : null;
  const entries = acl === null ? "INVALID" : parseAcl(acl);
  if (typeof entries === "string") return has(inode.mode) || (mayActAs(ids, inode.gid) && has(inode.mode >> 3));
  const limit = entries.find(({ tag }) => tag === tagMask)?.permissions ?? 7;
  return entries.some(({ tag, permissions, id }) => {
    if (tag === tagOther) return has(permissions);
    const isForOthers = tag === tagGroupOwner ? mayActAs(ids, inode.gid) : (tag === tagUser || tag === tagGroup) && mayActAs(ids, id);
    return isForOthers && has(permissions & limit);
  });
}

/** Why only root may do this; null when others may. */
export function needsRoot(parts: WithoutRootParts, command: ClientCommand): string | null {
  const judge = new Judge(parts);
  switch (command.type) {
    case "makeNode":
      if (makesLostFound(command)) return null;
      if (judge.isOther(command.caller.uid) || judge.isOther(command.caller.gid)) return "a new file of another user or group";
      if (command.kind === "character" || command.kind === "block") return "a device file";
      return judge.use(command.parent, mayWrite | mayExecute);
    case "link":
      // The entry of a restore may be on another node, so the caller of this judges it.
      return (command.restores === undefined ? judge.nameless(command.ino) : null) ?? judge.use(command.parent, mayWrite | mayExecute);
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
      return judge.isOther(command.caller.uid) ? "a write as another user" : judge.use(command.ino, mayWrite);
    case "copyRange":
      return judge.isOther(command.caller.uid) ? "a write as another user" : (judge.source(command) ?? judge.use(command.target, mayWrite));
    case "reap":
      return judge.reap(command.ino);
  }
}

class Judge {
  readonly #parts: WithoutRootParts;

  constructor(parts: WithoutRootParts) {
    this.#parts = parts;
  }

  /** The machine may not act as this user or group. */
  isOther(id: number | null | undefined): boolean {
    return typeof id === "number" && !mayActAs(this.#parts.ids, id);
  }

  #inode(ino: InodeNumber): Inode | null {
    return this.#parts.stateOf(ino).inode(ino);
  }

  /** An inode that is not there yet is one of the same client, which has just made it. */
  use(ino: InodeNumber, mask: number): string | null {
    const inode = this.#inode(ino);
    return inode === null || isOpenToOthers(this.#parts.stateOf(ino), inode, mask, this.#parts.ids) ? null : `inode ${ino} of another user`;
  }

  /** It may be in the trash. */
  nameless(ino: InodeNumber): string | null {
    const inode = this.#inode(ino);
    return inode?.nlink === 0 && this.isOther(inode.uid) ? `the deleted inode ${ino} of another user` : null;
  }

  source({ source, cut }: CopyRange): string | null {
    if (cut === undefined) return this.use(source, mayRead);
    const content = this.#parts.stateOf(source).contentOf(source);
    // The command fails by itself without its snapshot, but the snapshot must not come in between.
    if (content?.versions.cuts.kept.includes(cut) !== true) return "a snapshot that does not exist";
    const view = content.at(cut);
    const inode = view.inode(source);
    return inode !== null && isOpenToOthers(view, inode, mayRead, this.#parts.ids) ? null : `inode ${source} of another user`;
  }

  /** A name goes: in a sticky directory of another user, only from own files. */
  take(parent: InodeNumber, name: Name): string | null {
    const directory = this.#inode(parent);
    const refusal = this.use(parent, mayWrite | mayExecute);
    if (refusal !== null || directory === null || !this.isOther(directory.uid) || (directory.mode & sticky) === 0) return refusal;
    const dirent = this.#parts.stateOf(parent).dirent(parent, name);
    return dirent !== null && this.isOther(this.#inode(dirent.ino)?.uid)
      ? `inode ${dirent.ino} of another user in a sticky directory`
      : null;
  }

  attributes({ ino, caller, ...change }: SetAttributes): string | null {
    const inode = this.#inode(ino);
    const { mode, uid, gid, sizeBytes, mtime, isTouch } = change;
    // Access times: the mount keeps them by itself.
    if (mode === null && uid === null && gid === null && sizeBytes === null && mtime === null) return null;
    if (this.isOther(caller.uid)) return "a change as another user";
    if (uid !== null && uid !== (inode?.uid ?? caller.uid)) return "another owner";
    if (this.isOther(gid) && gid !== inode?.gid) return "another group";
    const isOwners = mode !== null || uid !== null || gid !== null || (mtime !== null && !isTouch);
    return isOwners && this.isOther(inode?.uid) ? `inode ${ino} of another user` : this.use(ino, mayWrite);
  }

  flags({ ino, flags }: SetFlags): string | null {
    const inode = this.#inode(ino);
    if (((flags ^ (inode?.flags ?? 0)) & sealing) !== 0) return "the flags i and a of chattr";
    return this.isOther(inode?.uid) ? `inode ${ino} of another user` : null;
  }

  xattr({ ino, name, value }: SetXattr): string | null {
    if (name === accessAclName || name === defaultAclName)
      return this.isOther(this.#inode(ino)?.uid) ? `inode ${ino} of another user` : null;
    // A write takes the capabilities of a program away.
    if (!name.startsWith("user.") && !(name === capabilityName && value === null)) return `the attribute ${name}`;
    return this.use(ino, mayWrite);
  }

  reap(ino: InodeNumber): string | null {
    const owner = this.#parts.orphan(ino);
    return owner === null || owner === this.#parts.clientId ? null : `inode ${ino}, which another machine has open`;
  }
}
