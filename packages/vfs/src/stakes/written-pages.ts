/**
 * The pages that the kernel has filled for a write which the mount has not made yet.
 *
 * Invariants:
 *  1. A write uses a stake only after the kernel has dropped them. So the end of a stake needs
 *     nothing of the kernel.
 *  2. No read fills them with the old bytes meanwhile. They would stay if the write gets the lease.
 */
import { waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { MustWait } from "../commands/must-wait.ts";
import type { WriteMemory } from "../commands/write-memory.ts";
import type { Pages } from "../leases/page-gate.ts";
import type { Invalidation } from "../vfs.ts";
import type { StakeQuestion } from "./stakes.ts";

export interface WrittenPagesParts {
  readonly clock: Clock;
  readonly pool: Pick<WriteMemory, "copy">;
  readonly invalidate: (what: Invalidation, done: () => void) => void;
}

/**
 * The drop may wait for a page that the write itself has locked. That depends on the kernel, and no
 * message tells it. After so long the write takes the lease, under which its pages may stay.
 */
const patienceMs = 100;

export class WrittenPages {
  readonly #parts: WrittenPagesParts;
  readonly #pageBytes: number;
  /** The kernel sends one such write of a file at a time. */
  readonly #waiting: Map<number, { readonly pages: Pages; readonly ended: Promise<void> }> = new Map();

  constructor(parts: WrittenPagesParts, { pageBytes }: { readonly pageBytes: number }) {
    this.#parts = parts;
    this.#pageBytes = pageBytes;
  }

  /** Inside a step, before its first change. The kernel keeps only whole pages. */
  mustBeGone(written: Omit<Pages, "kind">, question: StakeQuestion): void {
    const { clock, invalidate } = this.#parts;
    const offsetBytes = Math.ceil(written.offsetBytes / this.#pageBytes) * this.#pageBytes;
    const lengthBytes = Math.floor(endOf(written) / this.#pageBytes) * this.#pageBytes - offsetBytes;
    if (lengthBytes <= 0 || question.arePagesGone === true) return;
    throw new MustWait(async () => {
      const dropping = new Promise<void>((resolve) => invalidate({ kind: "pages", ino: written.ino, offsetBytes, lengthBytes }, resolve));
      const dropped = dropping.then(() => void (question.arePagesGone = true));
      await waitAtMost(clock, patienceMs, dropped);
      if (question.arePagesGone !== true) question.isRefused = true;
    }, true);
  }

  /** Notes a write that has to wait. Returns a copy of `data` that lasts until its end. */
  noteWaiting(pages: Pages, data: Uint8Array, written: Promise<unknown>): Uint8Array {
    const copy = this.#parts.pool.copy(data);
    const end = (): void => {
      copy.release();
      if (this.#waiting.get(pages.ino)?.pages === pages) this.#waiting.delete(pages.ino);
    };
    this.#waiting.set(pages.ino, { pages, ended: written.then(end, end) });
    return copy.parts[0] as Uint8Array;
  }

  /** Null if a read for the page cache need not wait. */
  whenReadable(read: Pages): Promise<void> | null {
    const write = this.#waiting.get(read.ino);
    return write !== undefined && read.offsetBytes < endOf(write.pages) && write.pages.offsetBytes < endOf(read) ? write.ended : null;
  }
}

function endOf({ offsetBytes, lengthBytes }: Omit<Pages, "kind">): number {
  return offsetBytes + lengthBytes;
}
