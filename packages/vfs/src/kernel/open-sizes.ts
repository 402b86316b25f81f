/**
 * Keeps the kernel's size of open files up to date while other mounts extend them.
 *
 * sendfile, splice, AIO and maps end at the size in the kernel's inode, and send no request there.
 * So a mount that only reads an open file asks for its lease again as soon as it has given it back,
 * and raises the size before the lease goes. An fsync or a close of the writer waits for that: it
 * lets the waiting readers in, and takes its lease back.
 */
import { waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { Leases } from "../leases/leases.ts";
import type { Awaitable, Invalidation } from "../ports/vfs.ts";

export interface OpenSizesParts {
  readonly clock: Clock;
  readonly state: Pick<PartialState, "inode">;
  readonly attempts: Pick<Attempts, "run">;
  readonly leases: Leases;
  readonly invalidate: (what: Invalidation, done: () => void) => void;
}

/** A new size may wait for a write of this mount, and that for the end of the lease. */
const holdMsMax = 1_000;

export class OpenSizes {
  readonly #parts: OpenSizesParts;
  /** Open files that this mount may have extended since their last fsync or close. */
  readonly #grown: Set<InodeNumber> = new Set();

  constructor(parts: OpenSizesParts) {
    this.#parts = parts;
  }

  /**
   * Resolves when the kernel has the present size. Never rejects: the next read reports an error.
   */
  async raise(ino: InodeNumber): Promise<void> {
    const { clock, state, attempts, leases, invalidate } = this.#parts;
    let raised: Promise<void> | undefined;
    const step = (): Awaitable<unknown> => {
      const sizeBytes = state.inode(ino)?.sizeBytes ?? 0;
      if (sizeBytes === 0) return undefined;
      const end = leases.hold(ino);
      raised = new Promise((resolve) => invalidate({ kind: "size", ino, sizeBytes }, resolve));
      return waitAtMost(clock, holdMsMax, raised).finally(end);
    };
    await Promise.allSettled([(async () => attempts.run(step))()]);
    await raised;
  }

  grown(ino: InodeNumber): void {
    this.#grown.add(ino);
  }

  closed(ino: InodeNumber): void {
    this.#grown.delete(ino);
  }

  /** Returns when the mounts that wait to read the file have its size. */
  show(ino: InodeNumber): Awaitable<void> {
    const { attempts, leases } = this.#parts;
    if (!this.#grown.delete(ino) || !leases.admitReaders(ino)) return undefined;
    // The writer has lost nothing if this fails, and its close must go on.
    return Promise.allSettled([attempts.run(() => leases.mustAllowChange(ino))]).then(() => undefined);
  }
}
