/**
 * Names and attributes: lookup, attributes, making, linking, renaming, removing, extended
 * attributes.
 *
 * What may be done is decided by the namespace (applyCommand); here are only the reads, and the
 * references that entries carry.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import {
  accessAclName,
  capabilityName,
  defaultAclName,
  groupOfNew,
  hasOrigin,
  hasXattrNamespace,
  inheritedBytes,
  isImmutable,
  isOwnXattr,
  isRetained,
  makesDraftOfFile,
  mayAccess,
  mayExecute,
  mayWrite,
  nameBytesMax,
  nameError,
  nameGrowthBytes,
  xattrGrowthBytes,
} from "@cfs/namespace";
import type { Inode, Link, MakeNode, Rename, TrashId } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import type { RootFiles } from "../commands/root-files.ts";
import type { SpreadFiles } from "../commands/spread-files.ts";
import { setAttributesOf, withSetIdJudged } from "../kernel/attributes.ts";
import { standInFor } from "../kernel/entries.ts";
import type { Entries } from "../kernel/entries.ts";
import type { References } from "../kernel/references.ts";
import { missRecord, recordMissIn } from "../ports/miss.ts";
import { quickError } from "../ports/quick-error.ts";
import type { Remote } from "../ports/remote.ts";
import type { AttributeChange, Awaitable, Caller, Entry, NewNode, QuotaAdvance } from "../ports/vfs.ts";
import type { Charge, QuotaGate } from "../quotas/quota-gate.ts";
import type { FileContent } from "./file-content.ts";
import type { FileLocks } from "./file-locks.ts";
import type { Seals } from "./seals.ts";

export interface TreeParts {
  readonly state: PartialState;
  readonly durability: Durability;
  readonly commands: CommandRunner;
  readonly attempts: Attempts;
  readonly references: References;
  readonly content: FileContent;
  readonly entries: Entries;
  readonly seals: Seals;
  readonly quotas: QuotaGate;
  readonly locks: FileLocks;
  readonly rootFiles: RootFiles;
}

const renameWhiteout = 4;
/** struct vfs_cap_data of version 2 (linux/capability.h). */
const capabilityBytesUsual = 20;

const labelName = "security.selinux";

export class Tree {
  readonly #state: PartialState;
  readonly #durability: Durability;
  readonly #commands: CommandRunner;
  readonly #attempts: Attempts;
  readonly #references: References;
  readonly #content: FileContent;
  readonly #entries: Entries;
  readonly #seals: Seals;
  readonly #quotas: QuotaGate;
  readonly #locks: FileLocks;
  readonly #rootFiles: RootFiles;
  /**
   * This mount has seen a file with a label of SELinux. Until then it answers that there are none:
   * `ls -l` asks for each file, and remembers that answer for the whole file system.
   */
  #hasLabels = false;

  constructor(parts: TreeParts) {
    this.#state = parts.state;
    this.#durability = parts.durability;
    this.#commands = parts.commands;
    this.#attempts = parts.attempts;
    this.#references = parts.references;
    this.#content = parts.content;
    this.#entries = parts.entries;
    this.#seals = parts.seals;
    this.#quotas = parts.quotas;
    this.#locks = parts.locks;
    this.#rootFiles = parts.rootFiles;
  }

  /** Any inode, inside a step. */
  inodeOf(ino: InodeNumber): Inode {
    return existing(this.#state.inode(ino));
  }

  /** The same, but the times and counts of a shared directory lag. */
  rightsOf(ino: InodeNumber): Inode {
    return existing(this.#state.rights(ino));
  }

  mustHaveAccess(inode: Inode, caller: Caller, mask: number): void {
    if (!mayAccess(this.#state, inode, caller, mask)) throw quickError("ACCESS_DENIED", "its permissions do not allow that");
  }

  lookup(parent: InodeNumber, name: Name, caller: Caller, mayLag = false, dark?: Remote["dark"]): Awaitable<Entry> {
    return this.#attempts.run(() =>
      dark?.isEmpty === false ? this.#lookUpBeside(dark, parent, name, caller) : this.#lookUp(parent, name, caller, mayLag),
    );
  }

  #lookUp(parent: InodeNumber, name: Name, caller: Caller, mayLag: boolean): Entry {
    const inode = this.find(parent, name, caller, mayLag);
    if (caller.keepsFound === true) this.#references.keep(inode.ino);
    return this.#counted(inode);
  }

  /** See `Vfs.lookup`. A kernel that knows the directory only asks again, and holds no lock. */
  #lookUpBeside(dark: NonNullable<Remote["dark"]>, parent: InodeNumber, name: Name, caller: Caller): Entry {
    try {
      return this.#lookUp(parent, name, caller, true);
    } catch (reason) {
      const { ino, mode } = recordMissIn(reason) ?? { ino: parent, mode: null };
      if (mode === null || !dark.has(ino) || name === "..") throw reason;
      if (this.#state.dirent(parent, name)?.kind !== "directory" || this.#references.lookupCount(ino) > 0) throw reason;
      this.#references.addLookup(ino);
      return standInFor(ino);
    }
  }

  withdraw(change: Promise<unknown>): void {
    this.#commands.withdraw(change);
  }

  lacksName(parent: InodeNumber, name: Name, caller: Caller): boolean {
    const isOrdinary = caller.groups === null && name.length <= nameBytesMax && name !== "." && name !== "..";
    const directory = isOrdinary ? this.#state.leasedRights(parent) : null;
    return directory?.kind === "directory" && !hasOrigin(directory) && this.#state.lacksName(parent, name);
  }

  lacksXattr(ino: InodeNumber, name: string): boolean {
    if (name !== capabilityName && name !== accessAclName && name !== defaultAclName) return false;
    const inode = this.#state.leasedRights(ino);
    return inode !== null && !isImmutable(inode) && !inode.xattrNames.includes(name);
  }

  /** The inode behind a name, inside a step. `mayLag`: as with `rightsOf`. */
  find(parent: InodeNumber, name: Name, caller: Caller, mayLag = false): Inode {
    // An NFS export and open_by_handle_at(2) ask like that for an inode of any kind.
    if (name === ".") return this.inodeOf(parent);
    const directory = this.rightsOf(parent);
    if (directory.kind !== "directory") throw quickError("NOT_DIRECTORY", `${name} would lie in a ${directory.kind}`);
    if (name.length > nameBytesMax) throw quickError("NAME_TOO_LONG", `a name of ${name.length} bytes`);
    this.mustHaveAccess(directory, caller, mayExecute);
    if (name === "..") return this.inodeOf(directory.parent === 0 || parent === this.#state.root ? parent : directory.parent);
    this.#entries.origins.beforeLookup(directory, name);
    const dirent = this.#state.dirent(parent, name);
    if (dirent === null) throw quickError("NOT_FOUND", `${name} does not exist`);
    const inode = mayLag && dirent.kind === "directory" ? this.#state.rights(dirent.ino) : this.#state.child(parent, dirent);
    // A file of another server comes without the hint, which places its copies (spread-files.ts).
    const cached = inode?.hasExtents === true ? this.#state.peekInode(inode.ino) : undefined;
    if (cached?.parent === 0) cached.parent = parent;
    if (inode !== null) return inode;
    // The server refused a command that we had taken for done: what we know of this directory is
    // wrong.
    this.#state.voidInode(parent, this.#durability.lastSeq);
    missRecord({ kind: "inode", ino: parent, withInline: false });
  }

  getAttributes(ino: InodeNumber, isExact = true, isForRights?: () => boolean): Awaitable<Entry> {
    let mayLag: boolean | undefined;
    let asksLeft = isExact ? 2 : 0;
    let askedSeq: number | undefined;
    return this.#attempts.run(() => {
      if (isForRights !== undefined && this.#state.leasedInode(ino) === null) mayLag ??= isForRights();
      const inode = mayLag === true ? this.rightsOf(ino) : this.inodeOf(ino);
      this.#entries.origins.noteUse(inode);
      if (inode.isAllocatedStale && asksLeft-- > 0) {
        // The first fetch may join an older one. A file that has changed again gets a guess.
        const seq = this.#state.peekInode(ino)?.seq;
        if ((askedSeq ??= seq) === seq) missRecord({ kind: "inode", ino, withInline: false });
      }
      return mayLag === true && this.#state.isShared(ino) ? { ...this.#entries.of(inode), lags: true } : this.#entries.of(inode);
    });
  }

  setAttributes(ino: InodeNumber, change: AttributeChange, caller: Caller): Awaitable<Entry> {
    if (change.ctime !== undefined) this.#commands.changedByKernel(change.ctime);
    return this.#commands.change(() => {
      const inode = this.inodeOf(ino);
      if (change.handle !== undefined) this.#locks.refuseIfLost({ ino, handle: change.handle });
      this.#seals.judgeChange(inode, change);
      if ((change.sizeBytes ?? 0) > 0) this.#entries.origins.beforeWrite(inode);
      // The seals let only the times of a kernel's cache pass, and a locked file keeps its own.
      if (isRetained(inode)) return this.#entries.of(inode);
      const judged = withSetIdJudged(inode, change, caller);
      const charge = change.uid === undefined && change.gid === undefined ? null : this.#quotas.checkOwners(inode, change);
      this.#content.atimes.send(inode);
      this.#commands.apply(setAttributesOf(ino, judged, caller, this.#commands.now()));
      charge?.();
      return this.#entries.of(this.inodeOf(ino));
    });
  }

  setFlags(ino: InodeNumber, flags: number, caller: Caller): Awaitable<void> {
    return this.#commands.change(() => this.#commands.apply({ type: "setFlags", ino, flags, caller, time: this.#commands.now() }));
  }

  readSymlink(ino: InodeNumber): Awaitable<Uint8Array> {
    return this.#attempts.run(() => {
      const inode = this.inodeOf(ino);
      if (inode.kind !== "symlink" || inode.target === null) throw quickError("INVALID", `inode ${ino} is a ${inode.kind}`);
      this.#content.atimes.touch(inode);
      return inode.target;
    });
  }

  makeNode(parent: InodeNumber, name: Name, node: NewNode, caller: Caller): Awaitable<Entry> {
    return this.#commands.change(() => this.#counted(this.make(parent, name, node, caller)));
  }

  /** The new inode, inside a change. `name` null: without a name. */
  make(parent: InodeNumber, name: Name | null, node: NewNode, caller: Caller, spread?: SpreadFiles): Inode {
    const { kind, mode, umask, rdev, target } = node;
    if (name !== null) this.#entries.origins.beforeChange(parent, name);
    const make = (ino: InodeNumber): MakeNode => ({
      type: "makeNode",
      parent,
      name,
      ino,
      kind,
      mode,
      umask,
      rdev,
      target,
      caller,
      time: this.#commands.now(),
    });
    const charge = this.#quotas.isOn && !this.#isTaken(parent, name) ? this.#checkNew(parent, kind, caller, node.advance) : null;
    const beside = node.beside ?? (kind === "file" || kind === "directory" ? this.#quotas.dedupeHomeOf(parent) : undefined);
    // A file without a name is written once as a rule, and its link would be a second transaction.
    const isRootFile = parent === rootInode && kind === "file" && name !== null && beside === undefined;
    const slot = isRootFile ? this.#slotInRoot(name) : undefined;
    const { copies } = this.#commands;
    const original = kind === "directory" && name !== null && beside === undefined ? copies.originalOf(parent, name) : undefined;
    const away =
      spread === undefined || name === null || isRootFile
        ? (beside ?? original)
        : (beside ?? this.#spreadPlace(spread, parent, name, caller));
    const ino = this.#commands.applyNew({ kind, parent, name, beside: away, slot }, make);
    if (original !== undefined) copies.copiedDirectory(ino, original);
    else if (spread !== undefined) copies.created(ino, parent, caller.pid);
    if (isRootFile) this.#rootFiles.noteMade();
    charge?.();
    this.#quotas.placed(ino, parent);
    const inode = this.inodeOf(ino);
    if (kind === "directory") this.#entries.origins.madeDirectory(inode);
    return inode;
  }

  /** A create that finds its name taken must not wait for another shard. */
  #slotInRoot(name: Name): number | undefined {
    const { slot } = this.#rootFiles;
    return slot === undefined || this.#isTaken(rootInode, name) ? undefined : slot;
  }

  /** The same for a file that is spread. Without a cached directory the step runs again anyway. */
  #spreadPlace(spread: SpreadFiles, parent: InodeNumber, name: Name, caller: Caller): InodeNumber | undefined {
    const directory = this.#state.peekInode(parent)?.inode;
    spread.skip();
    const place = directory ? (this.#commands.copies.besideFile(parent, name, caller.pid) ?? spread.choose(directory, name)) : undefined;
    return place === undefined || this.#isTaken(parent, name) ? undefined : place;
  }

  /** Then the command fails, and its error comes before that of a quota. */
  #isTaken(parent: InodeNumber, name: Name | null): boolean {
    if (this.rightsOf(parent).kind !== "directory") return true;
    return name !== null && (nameError(name) !== null || this.#state.dirent(parent, name) !== null);
  }

  #checkNew(parent: InodeNumber, kind: Inode["kind"], caller: Caller, advance?: QuotaAdvance): Charge {
    const directory = this.rightsOf(parent);
    const bytes = inheritedBytes(this.#state, directory, kind);
    return this.#quotas.checkInode(parent, { uid: caller.uid, gid: groupOfNew(directory, caller) }, bytes, advance);
  }

  link(ino: InodeNumber, parent: InodeNumber, name: Name, caller: Caller): Awaitable<Entry> {
    return this.#commands.change(() => {
      this.addName(ino, parent, name, caller);
      return this.#counted(this.inodeOf(ino));
    });
  }

  /** Inside a change. */
  addName(ino: InodeNumber, parent: InodeNumber, name: Name, caller: Caller): void {
    const command = { type: "link", ino, parent, name, caller } as const;
    this.#entries.origins.beforeChange(parent, name);
    if (this.#commands.crossesBorders) return this.#cross(ino, { ...command, time: this.#commands.now() });
    this.#quotas.mustShareBorder(ino, parent);
    const charge = this.#checkGrowth(ino, nameGrowthBytes);
    this.#commands.apply({ ...command, time: this.#commands.now() });
    charge?.();
  }

  #checkGrowth(ino: InodeNumber, bytesOf: (inode: Inode) => number): Charge {
    const inode = this.#quotas.isOn ? this.#state.inode(ino) : null;
    return inode && this.#quotas.checkContent(inode, bytesOf(inode), null);
  }

  /** The servers count the inode, and all below it, for its new place. */
  #cross(ino: InodeNumber | undefined, command: Link | Rename): void {
    // The inode may change its tenant. Only a lease on the slot ends the leases of all tenants.
    if (ino !== undefined && this.#quotas.hasTrees) this.#state.mustHoldSlotOf(ino);
    this.#commands.apply(command);
    this.#quotas.moved();
  }

  /** Gives an inode of the trash a name. No kernel has asked, so it counts no lookup. */
  restore({ ino, ...restores }: TrashId, parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    let hasAsked = false;
    return this.#commands.change(() => {
      // The inode may change its tenant. Only a lease on the slot ends the leases of all tenants.
      if (this.#quotas.hasTrees) this.#state.mustHoldSlotOf(ino);
      // This mount has reaped the inode, perhaps while this call waited. The server has kept it.
      if (!hasAsked && this.#state.peekInode(ino)?.inode === null) {
        hasAsked = true;
        this.#state.voidInode(ino, this.#durability.lastSeq);
      }
      const { orphans } = this.#state;
      const isOwnOrphan = orphans.has(ino);
      // The state hides other inodes without links.
      orphans.add(ino);
      try {
        const inode = this.inodeOf(ino);
        if (inode.nlink > 0) this.#quotas.mustShareBorder(ino, parent);
        const charge = inode.nlink > 0 ? null : this.#quotas.checkInode(parent, inode, inode.allocatedBytes);
        this.#commands.apply({ type: "link", restores, ino, parent, name, caller, time: this.#commands.now() });
        charge?.();
        // A directory may be the top of a tree, so the server is asked about it.
        if (inode.kind !== "directory" && this.#quotas.isOn) this.#quotas.placed(ino, parent);
        else this.#quotas.moved();
      } finally {
        if (!isOwnOrphan) orphans.delete(ino);
      }
    });
  }

  unlink(parent: InodeNumber, name: Name, directory: boolean, caller: Caller): Awaitable<void> {
    return this.#commands.change(() => {
      this.#entries.origins.beforeChange(parent, name, directory);
      this.#commands.apply({ type: "unlink", parent, name, directory, caller, time: this.#commands.now() });
    });
  }

  rename(parent: InodeNumber, name: Name, newParent: InodeNumber, newName: Name, flags: number, caller: Caller): Awaitable<void> {
    const common = { type: "rename", parent, name, newParent, newName, flags, caller } as const;
    return this.#commands.change(() => {
      if (makesDraftOfFile(common)) throw quickError("NOT_PERMITTED", "only unfinished work of cfs can have the name of a draft");
      this.#entries.origins.beforeChange(parent, name);
      this.#entries.origins.beforeChange(newParent, newName, true);
      if (this.#commands.crossesBorders)
        return this.#cross(this.#state.dirent(parent, name)?.ino, { ...common, whiteout: 0, time: this.#commands.now() });
      this.#quotas.mustShareBorder(parent, newParent);
      if ((flags & renameWhiteout) === 0) return this.#commands.apply({ ...common, whiteout: 0, time: this.#commands.now() });
      const charge = this.#checkNew(parent, "character", caller);
      this.#commands.applyNew({ kind: "character", parent, name }, (whiteout) => ({ ...common, whiteout, time: this.#commands.now() }));
      charge?.();
    });
  }

  getXattr(ino: InodeNumber, name: string): Awaitable<Uint8Array> {
    if (!hasXattrNamespace(name)) throw quickError("NOT_SUPPORTED", `${name} is in no namespace of attributes`);
    if (name.indexOf(".") === name.length - 1) throw quickError("INVALID", `${name} names no attribute`);
    return this.#attempts.run(() => {
      const value = this.rightsOf(ino).xattrNames.includes(name) ? this.#state.xattr(ino, name) : null;
      if (name === labelName && value !== null) this.#hasLabels = true;
      if (name === labelName && !this.#hasLabels) throw quickError("NOT_SUPPORTED", "no file here has a label");
      if (value === null) throw quickError("NO_DATA", `${name} of inode ${ino}`);
      return value;
    });
  }

  capabilityBytes(ino: InodeNumber): Awaitable<number> {
    return this.#attempts.run(() => {
      const inode = this.inodeOf(ino);
      if (isImmutable(inode)) return capabilityBytesUsual;
      const value = inode.xattrNames.includes(capabilityName) ? this.#state.xattr(ino, capabilityName) : null;
      if (value === null) throw quickError("NO_DATA", `${capabilityName} of inode ${ino}`);
      return value.length;
    });
  }

  setXattr(ino: InodeNumber, name: string, value: Uint8Array | null, flags: number, killSetGid: boolean, caller: Caller): Awaitable<void> {
    const own = value === null ? null : new Uint8Array(value);
    if (name === labelName) this.#hasLabels = true;
    return this.#commands.change(() => {
      // A gateway must change its records also at a full quota, or nobody could delete a volume.
      const isRecord = caller.pid === 0 && name.startsWith("trusted.cfs.");
      const charge = isRecord ? null : this.#checkGrowth(ino, (inode) => xattrGrowthBytes(this.#state, inode, { name, value }));
      this.#commands.apply({ type: "setXattr", ino, name, value: own, flags, killSetGid, caller, time: this.#commands.now() });
      charge?.();
    });
  }

  listXattr(ino: InodeNumber, caller: Caller): Awaitable<readonly string[]> {
    return this.#attempts.run(() => {
      const names = this.rightsOf(ino).xattrNames;
      const isHidden = (name: string): boolean => isOwnXattr(name) || (caller.uid !== 0 && name.startsWith("trusted."));
      return names.some(isHidden) ? names.filter((name) => !isHidden(name)) : names;
    });
  }

  access(ino: InodeNumber, mask: number, caller: Caller): Awaitable<void> {
    return this.#attempts.run(() => {
      const inode = this.rightsOf(ino);
      if ((mask & mayWrite) !== 0 && this.#commands.isReadOnly && isWrittenHere(inode))
        throw quickError("READ_ONLY", "this mount is read-only");
      if ((mask & mayWrite) !== 0) this.#seals.judgeOrigin(inode);
      this.mustHaveAccess(inode, caller, mask);
    });
  }

  #counted(inode: Inode): Entry {
    this.#references.addLookup(inode.ino);
    return this.#entries.of(inode);
  }
}

function existing(inode: Inode | null): Inode {
  if (inode === null) throw quickError("STALE_HANDLE", "it has been removed");
  return inode;
}

/** Devices, pipes and sockets are written elsewhere, also on a read-only mount. */
function isWrittenHere(inode: Inode): boolean {
  return inode.kind === "file" || inode.kind === "directory" || inode.kind === "symlink";
}
