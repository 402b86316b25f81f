/**
 * Turns misses in a directory into rounds of work on its other files. A loader reads in any order,
 * so the directory is the only hint.
 *
 * Each round needs four times the misses of the last one, and may do work in proportion to them.
 * So a program that reads a few files of a huge directory causes little work.
 */
import { CfsError, RecentMap } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { StoredFile } from "@cfs/vfs";

export interface RoundPlan {
  readonly firstMissCount: number;
  readonly filesPerMiss: number;
  readonly runningMax: number;
  /** Works on up to `countMax` files of a page. Returns how many, or Infinity to end the round. */
  work(files: readonly StoredFile[], countMax: number): Promise<number>;
}

interface Watched {
  missCount: number;
  dueCount: number;
  lastMissMs: number;
}

const directoriesMax = 4_096;
const forgetMs = 60_000;

export class DirectoryRounds {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #logger: Logger;
  readonly #plan: RoundPlan;
  readonly #watched = new RecentMap<string, Watched>(2 * directoriesMax);
  /** The oldest comes first. */
  readonly #waiting = new Map<Watched, StoredFile>();
  readonly #running = new Set<Watched>();
  #isClosed = false;

  constructor({ clock, logger }: { readonly clock: Pick<Clock, "monotonicMs">; readonly logger: Logger }, plan: RoundPlan) {
    this.#clock = clock;
    this.#logger = logger;
    this.#plan = plan;
  }

  noteMiss(file: StoredFile): void {
    if (file.directory === 0) return;
    const key = `${file.cut}/${file.directory}`;
    const nowMs = this.#clock.monotonicMs();
    let watched = this.#watched.get(key);
    if (watched === undefined || nowMs - watched.lastMissMs > forgetMs)
      watched = this.#watched.set(key, { missCount: 0, dueCount: this.#plan.firstMissCount, lastMissMs: 0 });
    watched.lastMissMs = nowMs;
    if (++watched.missCount < watched.dueCount || this.#running.has(watched) || this.#waiting.size >= directoriesMax) return;
    this.#waiting.set(watched, file);
    this.#begin();
  }

  /** A round ends after its page. Nobody waits for that, because the servers may be away. */
  close(): void {
    this.#isClosed = true;
  }

  #begin(): void {
    for (const [watched, file] of this.#waiting) {
      if (this.#isClosed || this.#running.size >= this.#plan.runningMax) return;
      this.#waiting.delete(watched);
      this.#running.add(watched);
      this.#run(watched, file).catch((reason: unknown) =>
        this.#logger.debug("fetching ahead has ended early", { directory: file.directory, reason: CfsError.from(reason).message }),
      );
    }
  }

  async #run(watched: Watched, file: StoredFile): Promise<void> {
    let doneCount = 0;
    const leftCount = (): number => (this.#isClosed ? 0 : watched.missCount * this.#plan.filesPerMiss - doneCount);
    try {
      for await (const page of file.neighbours()) {
        doneCount += await this.#plan.work(page, leftCount());
        if (leftCount() <= 0) return;
      }
    } finally {
      watched.dueCount = 4 * watched.missCount;
      this.#running.delete(watched);
      this.#begin();
    }
  }
}
