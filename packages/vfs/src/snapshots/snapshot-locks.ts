/**
 * Locks on files in snapshots, among the programs of one mount.
 *
 * A write lock of fcntl(2) needs a descriptor for writing, so those locks never conflict. Only
 * flock(2) can exclude, and its owner is the open file.
 */
import type { Shelf } from "../hand-over/shelves.ts";
import { quickError } from "../ports/quick-error.ts";
import type { LockRange, VfsWait } from "../ports/vfs.ts";

interface LockedFile {
  /** By handle. */
  readonly holders: Map<number, LockRange["type"]>;
  readonly waiters: Set<() => void>;
}

export class SnapshotLocks {
  readonly #files = new Map<number, LockedFile>();
  /** By handle: | node | is exclusive | */
  readonly #shelf: Shelf | undefined;

  constructor(shelf?: Shelf) {
    this.#shelf = shelf;
    for (const { key, values } of shelf?.all() ?? []) {
      const [node = 0, isExclusive] = values;
      const file: LockedFile = this.#files.get(node) ?? { holders: new Map(), waiters: new Set() };
      file.holders.set(key, isExclusive === 1 ? "write" : "read");
      this.#files.set(node, file);
    }
  }

  async set(node: number, handle: number, { kind, type }: LockRange, waits: boolean, wait?: VfsWait): Promise<void> {
    if (kind === "range") return;
    // flock(2) gives up the old lock first.
    this.clear(node, handle);
    for (;;) {
      const file: LockedFile = this.#files.get(node) ?? { holders: new Map(), waiters: new Set() };
      if ([...file.holders.values()].every((held) => held === "read" && type === "read")) {
        file.holders.set(handle, type);
        this.#shelf?.put(handle, [node, Number(type === "write")]);
        this.#files.set(node, file);
        return;
      }
      if (!waits) throw quickError("AGAIN", "another program has locked the file");
      if (wait?.isInterrupted === true) throw quickError("INTERRUPTED", "the wait for a lock was interrupted");
      const { promise, resolve } = Promise.withResolvers<void>();
      file.waiters.add(resolve);
      if (wait !== undefined) wait.onInterrupt = resolve;
      await promise;
      file.waiters.delete(resolve);
    }
  }

  clear(node: number, handle: number): void {
    const file = this.#files.get(node);
    if (file?.holders.delete(handle) !== true) return;
    this.#shelf?.delete(handle);
    if (file.holders.size === 0) this.#files.delete(node);
    for (const wake of file.waiters) wake();
  }
}
