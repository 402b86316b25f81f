/**
 * Which inodes of the kernel are open, and which of them have a backing file.
 *
 * The kernel fails an open with EIO unless all descriptors of an inode have the same backing file,
 * or none has one (fs/fuse/iomode.c). It sends RELEASE after it has let go of a descriptor.
 * Invariant: an inode gets a backing file only while the kernel has no descriptor of it, and keeps
 * it until the last RELEASE, also from one worker to the next.
 */
import { assert, ChurnMap } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { keptOpenFiles } from "@cfs/vfs";
import type { HandOver, Shelf } from "@cfs/vfs";

export interface Backing {
  readonly id: number;
  /** On the disk of the cache. */
  readonly diskIno: number;
}

export class Backings {
  readonly #close: (id: number) => void;
  readonly #inodes = new ChurnMap<number, InodeNumber>();
  readonly #handleCounts = new ChurnMap<InodeNumber, number>();
  readonly #backings = new Map<InodeNumber, Backing>();
  /** By inode: | id | disk ino | */
  readonly #shelf: Shelf | undefined;

  constructor(close: (id: number) => void, handOver?: HandOver) {
    this.#close = close;
    this.#shelf = handOver?.shelf("backings");
    for (const { handle, ino } of handOver ? keptOpenFiles(handOver) : []) this.opened(handle, ino);
    for (const { key, values } of this.#shelf?.all() ?? []) {
      const [id = 0, diskIno = 0] = values;
      this.#backings.set(key as InodeNumber, { id, diskIno });
      if (!this.isOpen(key as InodeNumber)) this.#drop(key as InodeNumber);
    }
  }

  of(ino: InodeNumber): Backing | undefined {
    return this.#backings.get(ino);
  }

  isOpen(ino: InodeNumber): boolean {
    return this.#handleCounts.has(ino);
  }

  /** `opened` must follow at once. */
  add(ino: InodeNumber, backing: Backing): void {
    assert(!this.isOpen(ino), "only the first descriptor brings a backing file");
    this.#backings.set(ino, backing);
    this.#shelf?.put(ino, [backing.id, backing.diskIno]);
  }

  opened(handle: number, ino: InodeNumber): void {
    this.#inodes.set(handle, ino);
    this.#handleCounts.set(ino, (this.#handleCounts.get(ino) ?? 0) + 1);
  }

  released(handle: number): void {
    const ino = this.#inodes.get(handle);
    if (ino === undefined) return;
    this.#inodes.delete(handle);
    const count = (this.#handleCounts.get(ino) ?? 0) - 1;
    if (count > 0) return this.#handleCounts.set(ino, count);
    this.#handleCounts.delete(ino);
    this.#drop(ino);
  }

  #drop(ino: InodeNumber): void {
    const backing = this.#backings.get(ino);
    if (backing === undefined) return;
    this.#backings.delete(ino);
    // In this order a kill leaves an unused id, and never a record of an id that is free.
    this.#shelf?.delete(ino);
    this.#close(backing.id);
  }
}
