/**
 * Confirms that no file uses a run of log entries, before the log deletes their payloads. The state
 * says so by having no counters for the run, and damage could have removed them.
 *
 * The second witness is the shard's sum of live bytes in the log, which equals the sum over all
 * runs. If it is higher, some bytes are in no run, and a walk over all extents finds their runs.
 * Invariant: while the answer is not known, each run counts as used.
 */
import { CfsError, isDefect } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { listLogRuns, listRegions, runOf } from "@cfs/namespace";
import type { KvState, ListedRegion } from "@cfs/namespace";

export interface PayloadWitnessParts {
  /** A follower gets another object with each batch. */
  readonly state: () => KvState;
  readonly appliedIndex: () => number;
  readonly logger: Logger;
}

const recordsPerPage = 500;

export class PayloadWitness {
  readonly #parts: PayloadWitnessParts;
  /** Up to `#newestRun`, all runs that may have counters. Null before the first search. */
  #runs: Set<number> | null = null;
  #newestRun = 0;
  /** The log asks for each payload, so the sum is kept until the state changes. */
  #counted = { appliedIndex: -1, uncountedBytes: 0 };
  /** The runs that extents used when so many bytes were in no run. */
  #walked: { readonly uncountedBytes: number; readonly runs: ReadonlySet<number> } | null = null;
  #searching: Promise<void> | null = null;
  #hasFailed = false;
  #isClosed = false;

  constructor(parts: PayloadWitnessParts) {
    this.#parts = parts;
  }

  /** For a run without counters. The log asks again later. */
  mayBeUsed(run: number): boolean {
    if (this.#parts.state().usage().journalLiveBytes === 0) return false;
    if (this.#searching !== null || this.#isClosed) return true;
    const uncountedBytes = this.#runs === null ? null : this.#uncountedBytes(this.#runs);
    if (uncountedBytes === 0) return false;
    if (this.#walked?.uncountedBytes === uncountedBytes) return this.#walked.runs.has(run);
    this.#searching = this.#search()
      .catch((reason: unknown) => this.#failed(reason))
      .finally(() => (this.#searching = null));
    return true;
  }

  #uncountedBytes(runs: Set<number>): number {
    const state = this.#parts.state();
    const appliedIndex = this.#parts.appliedIndex();
    if (this.#counted.appliedIndex === appliedIndex) return this.#counted.uncountedBytes;
    for (let run = this.#newestRun; run <= runOf(appliedIndex); run++) runs.add(run);
    this.#newestRun = runOf(appliedIndex);
    let countedBytes = 0;
    for (const run of runs) {
      const use = state.logRun(run);
      if (use === null) runs.delete(run);
      else countedBytes += use.liveBytes;
    }
    this.#counted = { appliedIndex, uncountedBytes: Math.max(0, state.usage().journalLiveBytes - countedBytes) };
    return this.#counted.uncountedBytes;
  }

  /** It lists the runs anew, because a repair can give an old one its counters back. */
  async #search(): Promise<void> {
    const newestRun = runOf(this.#parts.appliedIndex());
    const runs = new Set<number>();
    for (let after: number | undefined = -1; after !== undefined;) {
      const page = await listLogRuns(this.#parts.state(), after, recordsPerPage);
      if (this.#isClosed) return;
      for (const { run } of page) runs.add(run);
      after = page[recordsPerPage - 1]?.run;
    }
    this.#runs = runs;
    this.#newestRun = newestRun;
    this.#counted = { appliedIndex: -1, uncountedBytes: 0 };
    const uncountedBytes = this.#uncountedBytes(runs);
    if (uncountedBytes > 0) this.#walked = { uncountedBytes, runs: await this.#usedRuns() };
  }

  async #usedRuns(): Promise<Set<number>> {
    const runs = new Set<number>();
    for (let after: ListedRegion | null | undefined = null; after !== undefined && !this.#isClosed;) {
      const page: readonly ListedRegion[] = await listRegions(this.#parts.state(), after, recordsPerPage);
      for (const { source } of page.flatMap(({ region }) => region.extents)) if (source.kind === "log") runs.add(runOf(source.entryIndex));
      after = page[recordsPerPage - 1];
    }
    this.#parts.state().noteDamage("the counters of the log runs add up to less than the sum of journalLiveBytes");
    return runs;
  }

  #failed(reason: unknown): void {
    if (isDefect(reason)) throw reason;
    if (!this.#hasFailed && !this.#isClosed)
      this.#parts.logger.warn("the state cannot be read, so old journal files stay", { reason: CfsError.from(reason).message });
    this.#hasFailed = true;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#searching;
  }
}
