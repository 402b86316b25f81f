/**
 * Decides which requests for pages go on while the kernel forgets files, and notes what they fill.
 * slot-forgetting.ts explains the rounds.
 */
import { MustWait } from "../commands/must-wait.ts";
import type { Invalidation } from "../vfs.ts";

/** Bytes of a file that the kernel may have in its page cache. */
export type Pages = Invalidation & { readonly kind: "pages" };

export class PageGate {
  readonly #pageBytes: number;
  #filled: Pages[] = [];
  /** A request has passed. A read may still be on its way to the server then. */
  wasPassed = false;
  #admitted: readonly Pages[] | "all" = "all";
  #changed: PromiseWithResolvers<void> = Promise.withResolvers();

  constructor(pageBytes: number) {
    this.#pageBytes = pageBytes;
  }

  /** Throws MustWait if the request may not go on. */
  pass(pages: Pages): void {
    if (this.#admitted !== "all" && !this.#admitted.some((other) => overlap(pages, other, this.#pageBytes))) {
      const { promise } = this.#changed;
      throw new MustWait(() => promise);
    }
    this.wasPassed = true;
    this.#filled.push(pages);
  }

  /** From now on only requests that touch these pages go on. */
  admit(pages: readonly Pages[] | "all"): void {
    this.#admitted = pages;
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }

  /** Returns what has passed since the last call. */
  takeFilled(): readonly Pages[] {
    return this.#filled.splice(0);
  }
}

function overlap(one: Pages, other: Pages, pageBytes: number): boolean {
  return one.ino === other.ino && !isBefore(one, other, pageBytes) && !isBefore(other, one, pageBytes);
}

function isBefore(one: Pages, other: Pages, pageBytes: number): boolean {
  return Math.ceil((one.offsetBytes + one.lengthBytes) / pageBytes) <= Math.floor(other.offsetBytes / pageBytes);
}
