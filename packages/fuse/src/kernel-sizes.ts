/**
 * Makes sure that the kernel knows the size of a file that another mount has extended.
 *
 * A read through the page cache, and SEEK_END, end at the size in the kernel's inode. The kernel
 * sends a GETATTR first. But it ignores the reply if the file was invalidated since the request
 * began (attr_version in fs/fuse/inode.c), and each release of a lease does that. FUSE_NOTIFY_STORE
 * raises the size in any case. So the reply waits for such a message.
 *
 * The message leaves an empty page that splits the next read-ahead. After a cut, the kernel could
 * then take the end from the wrong part. So it is sent only if the size may have grown.
 */
import type { InodeNumber } from "@cfs/core";
import type { Awaitable, Entry, Vfs } from "@cfs/vfs";
import type { Invalidator } from "./invalidate.ts";

export interface KernelSizesParts {
  readonly vfs: Pick<Vfs, "isShared">;
  readonly invalidator: Pick<Invalidator, "invalidate">;
}

interface Known {
  /** The kernel's size is at least this, when `raising` has ended. */
  sizeBytesMin: number;
  raising: Promise<void> | null;
}

export class KernelSizes {
  readonly #parts: KernelSizesParts;
  /** Only of open files. */
  readonly #known: Map<InodeNumber, Known> = new Map();

  constructor(parts: KernelSizesParts) {
    this.#parts = parts;
  }

  /** The attributes of an open file, when the kernel's size is at least theirs. */
  whenKnown(result: Awaitable<Entry>): Awaitable<Entry> {
    if (result instanceof Promise) return result.then((entry) => this.whenKnown(entry));
    const { ino, sizeBytes } = result.attributes;
    if (sizeBytes === 0 || !this.#parts.vfs.isShared(ino)) return result;
    const last = this.#known.get(ino);
    const { raising } = last !== undefined && last.sizeBytesMin >= sizeBytes ? last : this.#raise(ino, sizeBytes);
    return raising === null ? result : raising.then(() => result);
  }

  /** The kernel may take this size from a reply. */
  told(ino: InodeNumber, sizeBytes: number): void {
    const known = this.#known.size === 0 ? undefined : this.#known.get(ino);
    if (known !== undefined) known.sizeBytesMin = Math.min(known.sizeBytesMin, sizeBytes);
  }

  /** A descriptor of the file was closed. */
  released(ino: InodeNumber): void {
    this.#known.delete(ino);
  }

  #raise(ino: InodeNumber, sizeBytes: number): Known {
    const known: Known = { sizeBytesMin: sizeBytes, raising: null };
    known.raising = this.#parts.invalidator.invalidate({ kind: "size", ino, sizeBytes }).then(() => void (known.raising = null));
    this.#known.set(ino, known);
    return known;
  }
}
