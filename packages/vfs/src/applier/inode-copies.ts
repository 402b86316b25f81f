/**
 * Gives a live inode the content and the attributes of an inode of the source.
 *
 * The rules for a user who is not root are those of `cp -a`: the copy is that user's, and set-id
 * bits stay only with their owner or group.
 * Invariant: a new inode is private until it is complete, and its times are set last.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import {
  accessAclName,
  cloneBytesMax,
  defaultAclName,
  hasOrigin,
  inodeFlag,
  isInGroup,
  isOwnXattr,
  isRetained,
  isSealed,
  setGid,
  setUid,
  shownAllocatedBytes,
} from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { AttributeChange } from "../ports/vfs.ts";
import type { EntryName } from "./live-tree.ts";
import type { ApplyOptions, Walk } from "./walk.ts";

type Wanted = Pick<Inode, "uid" | "gid" | "mode" | "flags" | "xattrNames">;
type XattrChange = readonly [name: string, value: Uint8Array | null];

const sealing: number = inodeFlag.immutable | inodeFlag.appendOnly;
const fetchedBytesMax = 1 << 20;

function isAcl(name: string): boolean {
  return name === accessAclName || name === defaultAclName;
}

function mustBeUnlocked(inode: Inode): void {
  if (isRetained(inode)) throw new CfsError("NOT_PERMITTED", "it stays as it is, because retention has locked it");
}

function hasSameMtime(one: Inode, other: Inode): boolean {
  return one.mtimeSec === other.mtimeSec && one.mtimeNsec === other.mtimeNsec;
}

/** Each change sets the ctime. Size and mtime catch most of those within one tick of the clock. */
export function isUntouched(from: Inode, to: Inode): boolean {
  const hasSameCtime = from.ctimeSec === to.ctimeSec && from.ctimeNsec === to.ctimeNsec;
  return from.ino === to.ino && hasSameCtime && hasSameMtime(from, to) && from.sizeBytes === to.sizeBytes;
}

export class InodeCopies {
  readonly #walk: Walk;
  readonly #options: ApplyOptions;

  constructor(walk: Walk) {
    this.#walk = walk;
    this.#options = walk.options;
  }

  /** An empty node that can share the data of the source, or has files that can. */
  make(from: Inode, at: EntryName): Promise<Inode> {
    const { kind, rdev, target, ino } = from;
    const node = { kind, rdev, target, mode: kind === "directory" ? 0o700 : 0o600, umask: 0 };
    return this.#options.tree.make(at, kind === "directory" || from.hasExtents ? { ...node, beside: ino } : node, this.#options.caller);
  }

  /** Takes away what would refuse a change of its content or its entries. */
  async open(inode: Inode): Promise<void> {
    const { ino, kind, flags, mode } = inode;
    const { tree, caller } = this.#options;
    mustBeUnlocked(inode);
    if ((flags & sealing) !== 0) await tree.setFlags(ino, flags & ~sealing, caller);
    const needed = kind === "directory" ? 0o700 : 0o600;
    if (caller.uid !== 0 && (mode & needed) !== needed) await tree.setAttributes(ino, { mode: mode | needed }, caller);
  }

  /** Changes the names of an inode that may be immutable, and leaves its flags as they were. */
  async unsealed(inode: Inode, work: () => Promise<void>): Promise<void> {
    if (!isSealed(inode)) return work();
    mustBeUnlocked(inode);
    const { tree, caller } = this.#options;
    await tree.setFlags(inode.ino, inode.flags & ~sealing, caller);
    try {
      await work();
    } finally {
      if (((await tree.inode(inode.ino))?.nlink ?? 0) > 0) await tree.setFlags(inode.ino, inode.flags, caller);
    }
  }

  /** Changes the entries of a directory that is finished, and leaves its times and flags. */
  async unnoticed(directory: InodeNumber, work: () => Promise<void>): Promise<void> {
    const { tree, caller } = this.#options;
    const before = await tree.existing(directory);
    await this.unsealed(before, async () => {
      try {
        await work();
      } finally {
        await tree.setAttributes(directory, { mtime: { sec: before.mtimeSec, nsec: before.mtimeNsec } }, caller);
      }
    });
  }

  /** A file that gets its name when it is complete. A failure leaves nothing. */
  async makeByDraft(from: Inode, at: EntryName, draft: EntryName): Promise<InodeNumber> {
    const { tree, caller } = this.#options;
    const to = await this.make(from, draft);
    try {
      await this.fill(from, to);
      await tree.rename(to.ino, draft, at, caller);
    } catch (reason) {
      if ((await tree.child(draft.parent, draft.name))?.ino === to.ino) await tree.unlink(to, draft, caller);
      throw reason;
    }
    return to.ino;
  }

  /** Content and attributes, but not the flags. */
  async fill(from: Inode, to: Inode): Promise<void> {
    const { tree, caller } = this.#options;
    await this.open(to);
    if (from.kind === "file") {
      if (to.sizeBytes > 0 || to.hasExtents) await tree.setAttributes(to.ino, { sizeBytes: 0 }, caller);
      await (hasOrigin(from) ? this.#copyBytes(from, to.ino) : this.#copyData(from, to.ino));
      if ((await tree.existing(to.ino)).sizeBytes !== from.sizeBytes)
        await tree.setAttributes(to.ino, { sizeBytes: from.sizeBytes }, caller);
      this.#walk.result.clonedBytes += shownAllocatedBytes(from);
    }
    await this.copyAttributes(from, to.ino);
  }

  async #copyData(from: Inode, target: InodeNumber): Promise<void> {
    const { source, caller } = this.#options;
    const endBytes = from.hasExtents ? from.sizeBytes : from.inlineBytes;
    for (let at = 0; at < endBytes;) {
      const lengthBytes = Math.min(cloneBytesMax, endBytes - at);
      await source.copy(from, at, lengthBytes, target, caller);
      at += lengthBytes;
      if (at === endBytes) return;
      await this.#walk.step(0);
      if (from.allocatedBytes < from.sizeBytes) at = await this.#nextData(from.ino, at);
    }
  }

  /** Shared extents would turn all that is not fetched into zeros. */
  async #copyBytes({ ino, sizeBytes }: Inode, target: InodeNumber): Promise<void> {
    const { source, tree, caller } = this.#options;
    for (let at = 0; at < sizeBytes; at += fetchedBytesMax) {
      const lengthBytes = Math.min(fetchedBytesMax, sizeBytes - at);
      const piece = await source.read(ino, at, lengthBytes);
      const bytes = Buffer.concat(piece.parts);
      piece.release();
      if (bytes.length !== lengthBytes) throw new CfsError("IO", `a read has given ${bytes.length} of ${lengthBytes} bytes`);
      await tree.write(target, at, bytes, caller);
      await this.#walk.step(0);
    }
  }

  async #nextData(ino: InodeNumber, offsetBytes: number): Promise<number> {
    try {
      return await this.#options.source.seekData(ino, offsetBytes);
    } catch (reason) {
      if (reason instanceof CfsError && reason.code === "NO_DEVICE") return Infinity;
      throw reason;
    }
  }

  #wanted(from: Inode, to: Inode): Wanted {
    const { caller } = this.#options;
    // A copy has no lock, and no mark of a cache or an origin.
    const flags = from.flags & ~(isRetained(from) ? inodeFlag.immutable : 0) & ~(hasOrigin(from) ? inodeFlag.noAtime : 0);
    if (caller.uid === 0) {
      return { uid: from.uid, gid: from.gid, mode: from.mode, flags, xattrNames: from.xattrNames.filter((name) => !isOwnXattr(name)) };
    }
    const gid = isInGroup(caller, from.gid) ? from.gid : to.gid;
    const keepsGroup = gid === from.gid && isInGroup(caller, gid);
    const lost = (caller.uid === from.uid ? 0 : setUid) | (keepsGroup ? 0 : setGid);
    const xattrNames = from.xattrNames.filter((name) => name.startsWith("user.") || isAcl(name));
    return { uid: caller.uid, gid, mode: from.mode & ~lost, flags: flags & ~sealing, xattrNames };
  }

  /** ACLs come last, because they can take the right to set the others. */
  async #xattrChanges(from: Inode, to: Inode, { xattrNames }: Wanted, spared: string | null): Promise<XattrChange[]> {
    const { source, tree } = this.#options;
    const changes: XattrChange[] = to.xattrNames
      .filter((name) => !xattrNames.includes(name) && !isOwnXattr(name))
      .map((name) => [name, null]);
    for (const name of xattrNames) {
      const value = await source.xattr(from.ino, name);
      const present = to.xattrNames.includes(name) ? await tree.xattr(to.ino, name) : null;
      if (value === null || present === null ? value !== present : Buffer.compare(value, present) !== 0) changes.push([name, value]);
    }
    return changes.filter(([name]) => name !== spared).toSorted(([one], [other]) => Number(isAcl(one)) - Number(isAcl(other)));
  }

  /** Owner, mode, mtime, extended attributes and flags are as a copy gets them. */
  async hasAttributesOf(from: Inode, to: Inode): Promise<boolean> {
    const wanted = this.#wanted(from, to);
    const hasFlags = wanted.flags === to.flags || (isRetained(to) && (wanted.flags | inodeFlag.immutable) === to.flags);
    const isSame = hasFlags && (["uid", "gid", "mode"] as const).every((field) => wanted[field] === to[field]);
    return isSame && hasSameMtime(from, to) && (await this.#xattrChanges(from, to, wanted, null)).length === 0;
  }

  /** Of an inode that is open. The attribute `spared` stays as it is. */
  async copyAttributes(from: Inode, ino: InodeNumber, spared: string | null = null): Promise<void> {
    const { tree, caller } = this.#options;
    const to = await tree.existing(ino);
    const wanted = this.#wanted(from, to);
    const owner: AttributeChange = wanted.uid === to.uid && wanted.gid === to.gid ? {} : { uid: wanted.uid, gid: wanted.gid };
    if (wanted.xattrNames.length + to.xattrNames.length > 0) {
      const changes = await this.#xattrChanges(from, to, wanted, spared);
      // An ACL would open the inode to the wrong group.
      if (owner.gid !== undefined && changes.some(([name]) => name === accessAclName)) await tree.setAttributes(ino, owner, caller);
      for (const [name, value] of changes) await tree.setXattr(ino, name, value, caller);
    }
    const times = { atime: { sec: from.atimeSec, nsec: from.atimeNsec }, mtime: { sec: from.mtimeSec, nsec: from.mtimeNsec } };
    await tree.setAttributes(ino, from.kind === "symlink" ? { ...owner, ...times } : { ...owner, ...times, mode: wanted.mode }, caller);
  }

  /** The last change of an inode, because the flags may forbid all others. */
  async copyFlags(from: Inode, ino: InodeNumber): Promise<void> {
    if (from.kind !== "file" && from.kind !== "directory") return;
    const { tree, caller } = this.#options;
    const to = await tree.existing(ino);
    const { flags } = this.#wanted(from, to);
    if (flags !== to.flags && !isRetained(to)) await tree.setFlags(ino, flags, caller);
  }

  /**
   * Whether an unfinished run has made this copy, and completed it. It counts only if nothing is
   * left to do: a file that somebody else has put there must not get the owner of the source.
   */
  async isCopyOf(from: Inode, to: Inode): Promise<boolean> {
    if (from.kind !== "file" || to.kind !== "file" || from.nlink !== 1 || to.nlink !== 1 || from.sizeBytes !== to.sizeBytes) return false;
    const { source, tree } = this.#options;
    const isNewer = to.birthSec > from.ctimeSec || (to.birthSec === from.ctimeSec && to.birthNsec > from.ctimeNsec);
    if ((source.isLive && !isNewer) || !(await this.hasAttributesOf(from, to))) return false;
    // The server may have refused a piece, and taken the commands behind it.
    return (
      (await tree.allocatedBytes(to.ino)) === (from.isAllocatedStale ? await tree.allocatedBytes(from.ino) : shownAllocatedBytes(from))
    );
  }
}
