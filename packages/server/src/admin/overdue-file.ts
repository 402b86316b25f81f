/**
 * The path of the file that has waited longest for its lock. The verdict never waits for it.
 *
 * Invariant: every machine may read the verdict, so this gives only a path that every user may see.
 */
import { CfsError } from "@cfs/core";
import type { Clock, InodeNumber, Logger } from "@cfs/core";
import type { Ports } from "@cfs/engine";

export interface OverdueFileParts {
  readonly engine: Ports<"overview" | "paths">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Programs may rename the file. */
const freshMs = 60_000;
const entriesMax = 20_000;

export class OverdueFile {
  readonly #parts: OverdueFileParts;
  #found = { ino: 0, path: "", dueMs: 0 };
  #search: Promise<void> | null = null;

  constructor(parts: OverdueFileParts) {
    this.#parts = parts;
  }

  /** Empty while it is not known. A call begins the search. */
  path(): string {
    const all = this.#parts.engine.overview.summaries.flatMap(({ retention }) => retention ?? []);
    const ino = all.toSorted((one, other) => other.overdueSec - one.overdueSec)[0]?.overdueIno ?? 0;
    const isFound = ino === this.#found.ino;
    if (ino !== 0 && this.#search === null && (!isFound || this.#parts.clock.monotonicMs() >= this.#found.dueMs))
      this.#search = this.#find(ino as InodeNumber).finally(() => (this.#search = null));
    return isFound ? this.#found.path : "";
  }

  async #find(ino: InodeNumber): Promise<void> {
    const { engine, clock, logger } = this.#parts;
    const found = await engine.paths
      .ofInode(ino, { entries: entriesMax })
      .catch((reason: unknown) => logger.debug("an overdue file was not found", { reason: CfsError.from(reason).message }));
    this.#found = { ino, path: found?.isPublic === true ? found.path : "", dueMs: clock.monotonicMs() + freshMs };
  }
}
