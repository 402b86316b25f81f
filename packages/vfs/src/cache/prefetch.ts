/**
 * Takes in whole directories page by page when single misses show that somebody walks them: names with attributes, or inline data too.
 *
 * A few misses in one directory within a second begin a run over its pages. Pages come in cookie (hash) order, one after the other,
 * because the cookie of the next is known only from the one before; while a run goes on, a miss whose page is near waits for it
 * (1,000 entries cost about 2 ms) instead of a round trip of its own (0.15 ms, but one per name).
 * Invariant: whoever waits is woken when its page is in, or when the run ends for whatever reason; it then looks again.
 */
import type { Clock, InodeNumber, Logger, Name } from "@cfs/core";
import { nameCookie, nameHashMax } from "@cfs/namespace";
import type { FetchedPage, Fetcher } from "./fetcher.ts";
import type { PartialState } from "./partial-state.ts";

export interface PrefetchOptions {
  readonly withInline: boolean;
  /** Entries per page. */
  readonly pageEntries: number;
  /** Directories with more entries are left alone. */
  readonly entriesMax: number;
  /** A run begins at 2 misses, and one more for this many entries: reading a large directory must be worth it. */
  readonly entriesPerMiss: number;
  /** Takes the place of these 2. */
  readonly missesMin?: number;
  /** The directory would push nothing out. Then it may be larger, and old misses count too. */
  readonly fits?: (held: PartialState["held"], entryCount: number) => boolean;
}

export interface PrefetchParts {
  readonly fetcher: Fetcher;
  readonly state: PartialState;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Waiter {
  readonly cookie: number;
  readonly wake: () => void;
}

interface Watched {
  misses: number;
  lastMissMs: number;
  run: Run | null;
  /** After a run the directory is left alone for a while, lest a cache too small for it reads it again and again. */
  quietUntilMs: number;
}

interface Run {
  readonly entryCount: number;
  /** Every cookie up to here has been taken in. */
  position: number;
  waiters: Waiter[];
  ended: Promise<void>;
}

const missWindowMs = 1000;
/** A job that reads thousands of directories in random order comes back to each one seldom. */
const longMissWindowMs = 300_000;
const quietMs = 2000;
const watchedMax = 4096;
/** A miss waits for a page that is at most this many pages ahead. */
const pagesAheadMax = 8;
const refusalsMax = 3;

export class DirectoryPrefetch {
  readonly #fetcher: Fetcher;
  readonly #state: PartialState;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #options: PrefetchOptions;
  readonly #watched: Map<InodeNumber, Watched> = new Map();
  readonly #runs: Set<Run> = new Set();
  #isClosed = false;

  constructor(parts: PrefetchParts, options: PrefetchOptions) {
    this.#fetcher = parts.fetcher;
    this.#state = parts.state;
    this.#clock = parts.clock;
    this.#logger = parts.logger;
    this.#options = options;
  }

  /** Have there been misses here lately? */
  isWarm(parent: InodeNumber): boolean {
    const watched = this.#watched.get(parent);
    return watched !== undefined && watched.misses >= 2 && this.#clock.monotonicMs() - watched.lastMissMs < missWindowMs;
  }

  /** A promise when the caller should wait for a page and look again, null when it should fetch by itself. */
  noteMiss(parent: InodeNumber, place: () => Name | number): Promise<void> | null {
    if (this.#isClosed) return null;
    const watched = this.#watch(parent);
    const nowMs = this.#clock.monotonicMs();
    if (watched.run === null) {
      if (nowMs - watched.lastMissMs > this.#windowMs(parent)) watched.misses = 0;
      watched.misses++;
      watched.lastMissMs = nowMs;
      if (nowMs < watched.quietUntilMs || !this.#isWorthIt(parent, watched.misses)) return null;
      watched.run = this.#begin(parent, watched);
    }
    const at = place();
    return this.#waitFor(watched.run, typeof at === "number" ? at : nameCookie(at));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#runs].map((run) => run.ended));
  }

  #watch(parent: InodeNumber): Watched {
    const known = this.#watched.get(parent);
    if (known !== undefined) return known;
    if (this.#watched.size >= watchedMax) {
      for (const [oldest, { run }] of this.#watched) {
        if (run !== null) continue;
        this.#watched.delete(oldest);
        break;
      }
    }
    const watched = { misses: 0, lastMissMs: 0, run: null, quietUntilMs: 0 };
    this.#watched.set(parent, watched);
    return watched;
  }

  #windowMs(parent: InodeNumber): number {
    const entryCount = this.#state.peekInode(parent)?.inode?.entryCount ?? 0;
    return this.#options.fits?.(this.#state.held, entryCount) === true ? longMissWindowMs : missWindowMs;
  }

  #isWorthIt(parent: InodeNumber, misses: number): boolean {
    const entryCount = this.#state.peekInode(parent)?.inode?.entryCount;
    if (entryCount === undefined || misses < (this.#state.shares?.missesMin(parent, entryCount) ?? 0)) return false;
    if (entryCount > this.#options.entriesMax && this.#options.fits?.(this.#state.held, entryCount) !== true) return false;
    return misses >= (this.#options.missesMin ?? 2) + Math.floor(entryCount / this.#options.entriesPerMiss);
  }

  #begin(parent: InodeNumber, watched: Watched): Run {
    const entryCount = this.#state.peekInode(parent)?.inode?.entryCount ?? 0;
    const run: Run = { entryCount, position: 0, waiters: [], ended: Promise.resolve() };
    this.#runs.add(run);
    run.ended = this.#readPages(parent, run)
      .catch((reason: unknown) => this.#logger.debug("prefetch ended early", { parent, reason: String(reason) }))
      .finally(() => {
        watched.run = null;
        watched.misses = 0;
        watched.quietUntilMs = this.#clock.monotonicMs() + quietMs;
        this.#runs.delete(run);
        wakeUpTo(run, Number.POSITIVE_INFINITY);
      });
    return run;
  }

  async #readPages(parent: InodeNumber, run: Run): Promise<void> {
    let refusals = 0;
    let coming: Promise<FetchedPage> | null = this.#page(parent, 0);
    while (coming !== null) {
      const page: FetchedPage = await coming;
      if (this.#isClosed) return;
      const last = page.entries.at(-1);
      // The next page is on its way while this one is taken in.
      coming = page.isEnd || last === undefined ? null : this.#page(parent, last.cookie);
      coming?.catch(() => {});
      if (!this.#fetcher.learnPage(parent, page)) {
        if (++refusals > refusalsMax) return;
        await coming;
        coming = this.#page(parent, run.position);
        continue;
      }
      run.position = last?.cookie ?? run.position;
      wakeUpTo(run, run.position);
    }
  }

  #page(parent: InodeNumber, cookie: number): Promise<FetchedPage> {
    return this.#fetcher.page(parent, cookie, this.#options.pageEntries, this.#options.withInline);
  }

  #waitFor(run: Run, cookie: number): Promise<void> | null {
    if (cookie <= run.position) return null;
    const entriesAhead = ((cookie - run.position) / nameHashMax) * run.entryCount;
    if (entriesAhead > pagesAheadMax * this.#options.pageEntries) return null;
    return new Promise((wake) => run.waiters.push({ cookie, wake }));
  }
}

function wakeUpTo(run: Run, cookie: number): void {
  const waiting: Waiter[] = [];
  for (const waiter of run.waiters) {
    if (waiter.cookie <= cookie) waiter.wake();
    else waiting.push(waiter);
  }
  run.waiters = waiting;
}
