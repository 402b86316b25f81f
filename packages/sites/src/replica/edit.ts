/**
 * Changes of one live inode, as root.
 *
 * Invariant: a change fails with AGAIN if another program has changed the inode since it was read,
 * or a name that the change uses. Check and change are one step under the lease to write.
 */
import type { InodeNumber } from "@cfs/core";
import { cloneBytesMax, hasOrigin, isCached } from "@cfs/namespace";
import type { FileSpan, Inode } from "@cfs/namespace";
import type { AttributeChange, Caller, ChangeTerms, LiveTree, Time } from "@cfs/vfs";
import { partsOf } from "./contents.ts";
import type { Node, Place } from "./item-format.ts";
import { ctimeOf, isSameBytes, isSameTime, nodeOf, xattrsOf } from "./nodes.ts";
import type { SharedTree } from "./shared-tree.ts";

export const superuser: Caller = { uid: 0, gid: 0, pid: 0, groups: [] };

export interface Chunk {
  readonly offsetBytes: number;
  readonly bytes: Uint8Array;
}

type Holds = ChangeTerms["holds"];

function names({ parent, name }: Place, ino: InodeNumber | undefined): Holds {
  return (state) => (state.inode(parent)?.nlink ?? 0) > 0 && state.dirent(parent, name)?.ino === ino;
}

export class Edit {
  /** As it was read. */
  readonly inode: Inode;
  /** Of the next changes. */
  time: Time;
  readonly #tree: LiveTree;
  #ctime: Time;

  constructor(tree: LiveTree, inode: Inode, time: Time) {
    this.#tree = tree;
    this.inode = inode;
    this.time = time;
    this.#ctime = ctimeOf(inode);
  }

  /** An empty inode that only root can use. With `beside` it can share the data of that one. */
  static async make(tree: LiveTree, at: Place, { kind, rdev, target }: Node, time: Time, beside?: InodeNumber): Promise<Edit> {
    const node = { kind, rdev, target: target && new Uint8Array(target), mode: kind === "directory" ? 0o700 : 0o600, umask: 0 };
    const make = (): Promise<Inode> => tree.make(at, beside === undefined ? node : { ...node, beside }, superuser);
    // No snapshot would show the inode in a cache, so it would count as removed.
    const isOpen = (directory: Inode): boolean => !isCached(directory) && !hasOrigin(directory);
    const holds: Holds = (state) => names(at, undefined)(state) && isOpen(state.inode(at.parent) as Inode);
    return new Edit(tree, await tree.under({ time, holds }, make), time);
  }

  /** Removes a draft, if it is there. */
  static async discard(tree: LiveTree, at: Place, time: Time): Promise<void> {
    const inode = await tree.child(at.parent, at.name);
    if (inode !== null) await new Edit(tree, inode, inode.nlink > 1 ? ctimeOf(inode) : time).unlink(at);
  }

  /** The ctime of a directory follows its entries, which have checks of their own. */
  #isUntouched(state: Parameters<Holds>[0]): boolean {
    const now = state.inode(this.inode.ino);
    return now !== null && now.nlink > 0 && (now.kind === "directory" || isSameTime(ctimeOf(now), this.#ctime));
  }

  async #change(
    change: (tree: LiveTree, ino: InodeNumber) => unknown,
    conditions: readonly Holds[] = [],
    crossesBorders = false,
  ): Promise<void> {
    const { time } = this;
    const holds: Holds = (state) => conditions.every((condition) => condition(state)) && this.#isUntouched(state);
    await this.#tree.under({ time, holds, crossesBorders }, () => change(this.#tree, this.inode.ino));
    this.#ctime = time;
  }

  set(change: AttributeChange): Promise<void> {
    return this.#change((tree, ino) => tree.setAttributes(ino, change, superuser));
  }

  setXattr(name: string, value: Uint8Array | null): Promise<void> {
    return this.#change((tree, ino) => tree.setXattr(ino, name, value, superuser));
  }

  write({ offsetBytes, bytes }: Chunk): Promise<void> {
    return this.#change((tree, ino) => tree.write(ino, offsetBytes, bytes, superuser));
  }

  punch({ offsetBytes, lengthBytes }: FileSpan): Promise<void> {
    return this.#change((tree, ino) => tree.punch(ino, offsetBytes, lengthBytes, superuser));
  }

  /** Shares the data of a file of the same shard. */
  async clone({ source, contents }: SharedTree, file: Inode, spans?: readonly FileSpan[]): Promise<void> {
    for (const { offsetBytes, lengthBytes } of partsOf(spans ?? (await contents.dataSpans(file)), cloneBytesMax)) {
      if (file.hasExtents) await this.#change((_, ino) => source.copy(file, offsetBytes, lengthBytes, ino, superuser));
      else await this.write({ offsetBytes, bytes: await contents.read(file.ino, offsetBytes, lengthBytes) });
    }
  }

  /** Gives it the size and the attributes. Only the last change has `endTime`. */
  async finish(node: Node, endTime: Time = this.time): Promise<void> {
    const { uid, gid, mode, atime, mtime, sizeBytes } = node;
    const now = await nodeOf(this.#tree, await this.#tree.existing(this.inode.ino));
    const owner = uid === now.uid && gid === now.gid ? {} : { uid, gid };
    const withMode = (bits: number): AttributeChange => (node.kind === "symlink" ? owner : { ...owner, mode: bits });
    if (sizeBytes !== now.sizeBytes) await this.set({ sizeBytes });
    if (now.xattrs.length + node.xattrs.length > 0) {
      // An ACL would open the inode to the wrong group.
      if ("gid" in owner) await this.set(withMode(now.mode));
      const [present, wanted] = [xattrsOf(now), xattrsOf(node)];
      for (const name of present.keys()) if (!wanted.has(name)) await this.setXattr(name, null);
      for (const [name, value] of wanted) if (!isSameBytes(value, present.get(name))) await this.setXattr(name, value);
    }
    this.time = endTime;
    await this.set({ ...withMode(mode), atime, mtime });
  }

  link(at: Place, crossesBorders = false): Promise<void> {
    return this.#change((tree, ino) => tree.link(ino, at, superuser), [names(at, undefined)], crossesBorders);
  }

  unlink(at: Place): Promise<void> {
    return this.#change((tree) => tree.unlink(this.inode, at, superuser), [names(at, this.inode.ino)]);
  }

  /** `victim` has the new name now. */
  async rename(from: Place, to: Place, victim: Edit | null = null, crossesBorders = false): Promise<void> {
    // A rename would give our time to a file that lives on.
    if (victim !== null && victim.inode.nlink > 1) return victim.unlink(to).then(() => this.rename(from, to, null, crossesBorders));
    const conditions = [names(from, this.inode.ino), names(to, victim?.inode.ino)];
    if (victim !== null) conditions.push((state) => victim.#isUntouched(state));
    await this.#change((tree, ino) => tree.replace(ino, from, to, superuser), conditions, crossesBorders);
  }
}
