/**
 * What the kernel is told of inodes, and for how long; and who has files open for writing, because
 * that limits what can be told.
 *
 * A kernel with a write-back cache keeps the size and the times of a file by itself, but not its
 * blocks: those stay as they were told until a close(2). Programs that look for holes take few
 * blocks for a hint and none for a proof (GNU tar: a file without blocks is one hole). So a file
 * that is open for writing never has none, and once it has grown by an eighth since the kernel was
 * told, a sync makes it ask again.
 *
 * Attributes of programs that give privileges are never kept: a write takes the privileges away,
 * not always by way of the kernel's own inode (O_TRUNC, writes past the page cache), and execve(2)
 * asks for the mode only when what the kernel knows has run out.
 */
import type { InodeNumber } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import type { LazyAtimes } from "../cache/lazy-atimes.ts";
import type { OriginLooks } from "../cache/origin-looks.ts";
import type { Awaitable, Entry } from "../ports/vfs.ts";
import { attributesOf, hasPrivileges } from "./attributes.ts";
import { OpenUses } from "./open-uses.ts";
import { Validities } from "./validities.ts";
import type { ValiditiesParts } from "./validities.ts";

export interface EntriesOptions {
  /** A kernel's write-back cache may hold what was not written yet. */
  readonly kernelOwnsTimes: boolean;
}

/** A file that somebody has open for writing. */
interface Written {
  handles: number;
  /** Those of them that may write by the kernel's page cache. */
  cachedHandles: number;
  /** The size of the file when the kernel was last told its blocks. */
  toldSizeBytes: number;
}

/** What the smallest amount of data takes, as local file systems count. */
const blockBytes = 4096;

export interface EntriesParts extends ValiditiesParts {
  readonly lazyAtimes: LazyAtimes;
  readonly origins: OriginLooks;
}

export class Entries {
  readonly origins: OriginLooks;
  readonly uses: OpenUses = new OpenUses();
  readonly #validities: Validities;
  readonly #lazyAtimes: LazyAtimes;
  readonly #kernelOwnsTimes: boolean;
  readonly #written: Map<InodeNumber, Written> = new Map();
  /** Inodes that the kernel has seen with privileges. */
  readonly #privileged: Set<InodeNumber> = new Set();
  /** The kernel must ask for these attributes again; `done` when it has forgotten them. */
  onStaleAttributes: (ino: InodeNumber, done?: () => void) => void = (_ino, done) => done?.();
  /** Somebody has opened the file for writing. */
  onWriter: (ino: InodeNumber) => void = () => undefined;

  constructor(parts: EntriesParts, { kernelOwnsTimes }: EntriesOptions) {
    this.#validities = new Validities(parts);
    this.#lazyAtimes = parts.lazyAtimes;
    this.origins = parts.origins;
    this.#kernelOwnsTimes = kernelOwnsTimes;
  }

  /**
   * Whoever removes or moves a name changes its inode, so the lease on the inode covers its names.
   * While only the server knows the allocated bytes, and for what gives privileges, the kernel must
   * ask for attributes when somebody wants them.
   */
  of(inode: Inode): Entry {
    const { attributesMs, entryMs } = inode.kind === "directory" ? this.#validities.ofDirectory(inode.ino) : this.#validities.of(inode.ino);
    const written = this.#kernelOwnsTimes ? this.#written.get(inode.ino) : undefined;
    if (written !== undefined && !inode.isAllocatedStale) written.toldSizeBytes = inode.sizeBytes;
    if (isPrivilegedProgram(inode)) this.#privileged.add(inode.ino);
    const attributes = attributesOf(this.#lazyAtimes.shown(inode));
    return {
      attributes: written === undefined ? attributes : { ...attributes, allocatedBytes: Math.max(blockBytes, attributes.allocatedBytes) },
      validity: {
        attributesMs: inode.isAllocatedStale || hasPrivileges(inode) ? 0 : attributesMs,
        entryMs: Math.min(entryMs, this.origins.entryMs(inode)),
      },
    };
  }

  /** See `Vfs.missingNameMs`. */
  missingNameMs(parent: InodeNumber): number {
    return Math.min(this.#validities.of(parent).entryMs, this.origins.missingNameMs(parent));
  }

  /**
   * The kernel's inode may still have set-id bits that the file has lost: the kernel drops new
   * attributes that arrive during a write. Only a write through its page cache clears them first.
   */
  mayShowPrivileges(inode: Inode): boolean {
    return this.#privileged.has(inode.ino) || isPrivilegedProgram(inode);
  }

  /** The kernel has dropped its inode. */
  forgotten(ino: InodeNumber): void {
    this.#privileged.delete(ino);
  }

  get openForWriting(): readonly InodeNumber[] {
    return [...this.#written.keys()];
  }

  isOpenForWriting(ino: InodeNumber): boolean {
    return this.#written.has(ino);
  }

  hasCachedWriter(ino: InodeNumber): boolean {
    return (this.#written.get(ino)?.cachedHandles ?? 0) > 0;
  }

  addWriter(inode: Pick<Inode, "ino" | "sizeBytes">, isCached: boolean): void {
    const written = this.#written.get(inode.ino) ?? { handles: 0, cachedHandles: 0, toldSizeBytes: inode.sizeBytes };
    written.handles++;
    if (isCached) written.cachedHandles++;
    this.#written.set(inode.ino, written);
    this.onWriter(inode.ino);
  }

  removeWriter(ino: InodeNumber, wasCached: boolean): void {
    const written = this.#written.get(ino);
    if (written === undefined) return;
    if (wasCached) written.cachedHandles--;
    if (--written.handles === 0) this.#written.delete(ino);
  }

  /** The kernel was told that an existing file has no blocks, and somebody begins to write it. */
  opened(inode: Inode): void {
    if (this.#kernelOwnsTimes && inode.allocatedBytes === 0) this.onStaleAttributes(inode.ino);
  }

  /**
   * After a sync of a file: the kernel forgets the blocks that it was told when the file was much
   * smaller.
   */
  synced(inode: Inode): Awaitable<void> {
    const written = this.#written.get(inode.ino);
    if (written === undefined || !this.#kernelOwnsTimes || !hasGrown(inode.sizeBytes, written.toldSizeBytes)) return;
    written.toldSizeBytes = inode.sizeBytes;
    return new Promise((resolve) => this.onStaleAttributes(inode.ino, resolve));
  }
}

/** For a directory that nobody serves. The kernel must ask again before it uses any of this. */
export function standInFor(ino: InodeNumber): Entry {
  const never = { sec: 0, nsec: 0 };
  const times = { atime: never, mtime: never, ctime: never, birth: never };
  const zeros = { mode: 0, flags: 0, uid: 0, gid: 0, rdev: 0, sizeBytes: 0, allocatedBytes: 0 };
  return { attributes: { ino, generation: 1, kind: "directory", nlink: 2, ...zeros, ...times }, validity: { attributesMs: 0, entryMs: 0 } };
}

function isPrivilegedProgram(inode: Inode): boolean {
  return (inode.mode & 0o111) !== 0 && hasPrivileges(inode);
}

function hasGrown(sizeBytes: number, toldSizeBytes: number): boolean {
  return sizeBytes > toldSizeBytes + Math.max(blockBytes, toldSizeBytes / 8);
}
