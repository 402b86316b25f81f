/**
 * Paths for reports, remembered for a few seconds. A key is an inode, or a slot.
 *
 * Invariant: `find` takes about a second at most, and one search runs at a time.
 */
import { CfsError, shardKeyCount, waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber, Logger } from "@cfs/core";
import type { FoundPath, PathSearch } from "@cfs/engine";
import { pathEntriesMax } from "@cfs/engine";

export interface KeptPathsParts {
  readonly paths: PathSearch;
  readonly clock: Clock;
  readonly logger: Logger;
}

const patienceMs = 1_000;
const pathKeptMs = 10_000;
/** Directory entries that the search reads for all paths of a report. */
const reportEntriesMax = 500_000;

export class KeptPaths {
  readonly #parts: KeptPathsParts;
  /** Each search removes the old ones. */
  readonly #paths = new Map<number, { readonly found: FoundPath | null; readonly atMs: number }>();
  #searching: Promise<void> | null = null;

  constructor(parts: KeptPathsParts) {
    this.#parts = parts;
  }

  /** Null if `find` has not found it. */
  of(key: number): FoundPath | null {
    return this.#paths.get(key)?.found ?? null;
  }

  find(keys: readonly number[]): Promise<void> {
    this.#searching ??= this.#search(keys).finally(() => (this.#searching = null));
    return waitAtMost(this.#parts.clock, patienceMs, this.#searching);
  }

  async #search(keys: readonly number[]): Promise<void> {
    const { paths, clock, logger } = this.#parts;
    for (const [key, { atMs }] of this.#paths) if (clock.monotonicMs() > atMs + pathKeptMs) this.#paths.delete(key);
    let entriesLeft = reportEntriesMax;
    for (const key of keys) {
      if (this.#paths.has(key) || entriesLeft <= 0) continue;
      const budget = { entries: pathEntriesMax };
      const searching = key < shardKeyCount ? paths.ofSlot(key, budget) : paths.ofInode(key as InodeNumber, budget);
      const found = await searching.catch((reason: unknown) => {
        logger.debug("a path was not found", { key, reason: CfsError.from(reason).message });
        return null;
      });
      entriesLeft -= pathEntriesMax - budget.entries;
      this.#paths.set(key, { found, atMs: clock.monotonicMs() });
    }
  }
}
