/**
 * The pages that the kernel has filled for a write which the mount has not made yet.
 *
 * Invariant: a write uses a range lease only after the kernel has dropped them. So the end of a
 * range lease needs nothing of the kernel.
 */
import { waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { mustWait } from "../ports/miss.ts";
import type { Invalidation } from "../ports/vfs.ts";
import type { Pages } from "./kernel-pages.ts";

/** One for each write, over all its attempts. */
export interface RangeQuestion {
  /** The write needs the lease. */
  isRefused?: boolean;
  /** The kernel has dropped the pages that it has filled for the write. */
  arePagesGone?: true;
}

export interface WrittenPagesParts {
  readonly clock: Clock;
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

  constructor(parts: WrittenPagesParts, { pageBytes }: { readonly pageBytes: number }) {
    this.#parts = parts;
    this.#pageBytes = pageBytes;
  }

  /** Inside a step, before its first change. The kernel keeps only whole pages. */
  mustBeGone(written: Omit<Pages, "kind">, question: RangeQuestion): void {
    const { clock, invalidate } = this.#parts;
    const offsetBytes = Math.ceil(written.offsetBytes / this.#pageBytes) * this.#pageBytes;
    const lengthBytes = Math.floor(endOf(written) / this.#pageBytes) * this.#pageBytes - offsetBytes;
    if (lengthBytes <= 0 || question.arePagesGone === true) return;
    mustWait(async () => {
      const dropping = new Promise<void>((resolve) => invalidate({ kind: "pages", ino: written.ino, offsetBytes, lengthBytes }, resolve));
      const dropped = dropping.then(() => void (question.arePagesGone = true));
      await waitAtMost(clock, patienceMs, dropped);
      if (question.arePagesGone !== true) question.isRefused = true;
    }, true);
  }
}

function endOf({ offsetBytes, lengthBytes }: Omit<Pages, "kind">): number {
  return offsetBytes + lengthBytes;
}
