/**
 * After a run of misses in one directory, a mount fetches all its entries, page by page. The pages
 * have the content of small files if that was missed. A missing read plan is a miss too
 * (plan-demand.ts). No call waits for a page.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import { planPauseMs } from "./plan-demand.ts";
import { Runs } from "./runs.ts";
import { guesses } from "./switch.ts";

export interface PrefetchParts {
  readonly clock: Clock;
  readonly entryCountOf: (directory: InodeNumber) => number | undefined;
  /** Whether so many entries fit into the cache, and whether they would push others out. */
  readonly roomFor: (entryCount: number, withInline: boolean) => "free" | "evicts" | "none";
  /** Takes the entries after the cookie in. Returns the last cookie, or null at the end. */
  readonly takeIn: (directory: InodeNumber, cookie: number, entryCount: number, withInline: boolean) => Promise<number | null>;
}

const missesMin = 2;
/** About so many entries cost as much as one miss. The run must have one more miss for each. */
const entriesPerMiss = 100;
/** Calls wait while the server reads a page, and while the mount takes it in. */
const pageEntries = 256;

interface Run {
  missCount: number;
  /** The misses before the last prefetch. One that has not helped is repeated ever more seldom. */
  answeredCount: number;
  /** Where a prefetch has broken off. */
  cookie: number;
  isFetching: boolean;
}

const newRun = (): Run => ({ missCount: 0, answeredCount: 0, cookie: 0, isFetching: false });

export class DirectoryPrefetch {
  readonly #parts: PrefetchParts;
  readonly #ofRecords: Runs<Run> = new Runs(newRun);
  readonly #ofContent: Runs<Run> = new Runs(newRun);
  readonly #ofPlans: Runs<Run> = new Runs(newRun, planPauseMs);
  /** The directories that are being fetched. */
  readonly #fetched: Set<InodeNumber> = new Set();
  readonly #fetches: Set<Promise<void>> = new Set();
  #isClosed = false;

  constructor(parts: PrefetchParts) {
    this.#parts = parts;
  }

  /** Programs read the small files here, so a lookup should bring the content along. */
  wantsContent(directory: InodeNumber): boolean {
    return (this.#ofContent.current(directory, this.#parts.clock.monotonicMs())?.missCount ?? 0) >= missesMin;
  }

  missed(directory: InodeNumber, withInline: boolean): void {
    this.#missed(withInline ? this.#ofContent : this.#ofRecords, directory, withInline);
  }

  /** The pages that are on their way may bring the plan. */
  missedPlan(directory: InodeNumber): void {
    if (!this.#fetched.has(directory)) this.#missed(this.#ofPlans, directory, false);
  }

  #missed(runs: Runs<Run>, directory: InodeNumber, withInline: boolean): void {
    const { clock, entryCountOf, roomFor } = this.#parts;
    const entryCount = entryCountOf(directory);
    if (!guesses.areOn || this.#isClosed || entryCount === undefined) return;
    const room = roomFor(entryCount, withInline);
    // A job that reads thousands of directories in random order comes back to each one seldom.
    const run = runs.note(directory, clock.monotonicMs(), room === "free" && runs !== this.#ofPlans);
    if (run.isFetching) return;
    const dueCount = 2 * run.answeredCount + missesMin + Math.floor(entryCount / entriesPerMiss);
    if (++run.missCount < dueCount || room === "none") return;
    [run.isFetching, run.answeredCount] = [true, run.missCount];
    this.#fetched.add(directory);
    const fetching = this.#fetch(directory, run, withInline).finally(() => {
      run.isFetching = false;
      this.#fetched.delete(directory);
      this.#fetches.delete(fetching);
    });
    this.#fetches.add(fetching);
  }

  async #fetch(directory: InodeNumber, run: Run, withInline: boolean): Promise<void> {
    while (!this.#isClosed) {
      // The calls ask for themselves, and report what they get.
      const last = await this.#parts.takeIn(directory, run.cookie, pageEntries, withInline).catch(() => run.cookie);
      if (last === run.cookie) return;
      run.cookie = last ?? 0;
      if (last === null) return;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#fetches);
  }
}
