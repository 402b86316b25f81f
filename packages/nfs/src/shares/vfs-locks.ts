/**
 * The locks of NFS clients in a `Vfs`, and which of them the gateway has lost.
 *
 * Invariant: a lost lock is never taken again for its owner, because another mount may have changed
 * the file under it.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { LockRange, Vfs } from "@cfs/vfs";
import { superuser } from "./file-tree.ts";
import type { ByteLock, OwnerLocks } from "./file-tree.ts";

export interface HeldLocks extends OwnerLocks {
  readonly handle: number;
  isLost: boolean;
}

const readOnly = 0;

export class VfsLocks {
  readonly #vfs: Vfs;
  /** The owners that have got a lock, and have not lost it. */
  readonly #held = new Map<InodeNumber, Set<HeldLocks>>();
  #ownerCount = 0;

  constructor(vfs: Vfs) {
    this.#vfs = vfs;
  }

  /** Any owner stands for all, because they lose their locks on a file together. */
  heldOn(ino: InodeNumber): HeldLocks | undefined {
    return this.#held.get(ino)?.values().next().value;
  }

  lose(ino: InodeNumber): void {
    for (const locks of this.#held.get(ino) ?? []) locks.isLost = true;
    this.#held.delete(ino);
  }

  loseAll(): void {
    for (const ino of this.#held.keys()) this.lose(ino);
  }

  async open(ino: InodeNumber): Promise<OwnerLocks> {
    const [vfs, held] = [this.#vfs, this.#held];
    const { handle } = await vfs.open(ino, readOnly, superuser);
    const owner = (++this.#ownerCount).toString(16).padStart(16, "0");
    const rangeOf = ({ type, begin, end }: ByteLock): LockRange => ({ kind: "range", type, begin, end, owner, pid: 0 });
    const locks: HeldLocks = {
      handle,
      isLost: false,
      async set(lock) {
        try {
          await vfs.lock(handle, rangeOf(lock), false);
        } catch (reason) {
          if (CfsError.from(reason).code === "AGAIN") return false;
          throw reason;
        }
        if (!locks.isLost) held.set(ino, (held.get(ino) ?? new Set<HeldLocks>()).add(locks));
        return true;
      },
      clear: (lock) => vfs.unlock(handle, rangeOf(lock)),
      conflict: (lock) => vfs.testLock(handle, rangeOf(lock)),
      close() {
        if (held.get(ino)?.delete(locks) === true && held.get(ino)?.size === 0) held.delete(ino);
        return vfs.release(handle);
      },
    };
    return locks;
  }
}
