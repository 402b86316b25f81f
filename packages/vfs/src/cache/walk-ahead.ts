/**
 * Fetches directories before a program that walks a tree gets to them (`du`, `find`, `rm -r`).
 *
 * Each listing names subdirectories. When a program lists one of these soon afterwards, it walks
 * the tree. Then the next directories are fetched in the order of a depth-first walk.
 * Invariants: fetches stay within a window at the front of the walk. No other mount has to give
 * anything back for them.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import type { Leases } from "../leases/leases.ts";
import type { FetchedPage, Fetcher } from "./fetcher.ts";
import type { PartialState } from "./partial-state.ts";

export interface WalkAheadParts {
  readonly fetcher: Pick<Fetcher, "inodeAhead" | "pageAhead" | "learnPage">;
  readonly state: Pick<PartialState, "directory" | "peekInode">;
  readonly leases: Pick<Leases, "isHeld" | "isContested">;
  readonly clock: Clock;
}

/** A directory that a listing has named, and that nobody has listed yet. */
interface Expected {
  readonly ino: InodeNumber;
  /** Null: the listing has not shown its inode, as a rule because another node serves it. */
  entryCount: number | null;
  isAsked: boolean;
}

const windowDirectories = 512;
/** Requests are much cheaper in batches. */
const batchDirectories = 48;
const expectedMax = 4_096;
/** Larger directories take long to list anyway, and their listing fetches its own pages ahead. */
const entriesMax = 500;
/** A walk has ended when it lists nothing for so long. */
const pauseMs = 1_000;

export class WalkAhead {
  readonly #parts: WalkAheadParts;
  readonly #windowEntries: number;
  /** The directory that the walk needs first is the last one. */
  #stack: Expected[] = [];
  readonly #inFlight: Map<InodeNumber, Promise<void>> = new Map();
  #openingCount = 0;
  #listedMs = 0;
  /** Expected directories that this walk has listed. */
  #hitCount = 0;

  /** `windowEntries`: so many entries fit into the cache without pushing each other out. */
  constructor(parts: WalkAheadParts, windowEntries: number) {
    this.#parts = parts;
    this.#windowEntries = windowEntries;
  }

  /** A program begins to list the directory. The result is its fetch, if that is under way. */
  listing(ino: InodeNumber): Promise<void> | undefined {
    const nowMs = this.#parts.clock.monotonicMs();
    if (nowMs - this.#listedMs > pauseMs) [this.#stack, this.#hitCount] = [[], 0];
    this.#listedMs = nowMs;
    const at = this.#stack.findLastIndex((one) => one.ino === ino);
    if (at < 0) return undefined;
    const [listed] = this.#stack.splice(at, 1);
    if (++this.#hitCount % batchDirectories === 0 || listed?.isAsked === false) this.#fetchBatch();
    return this.#inFlight.get(ino);
  }

  /** Notes the subdirectories in a page of `parent`. The walk gets to them right after `parent`. */
  learned(parent: InodeNumber, { entries }: FetchedPage): void {
    const below: Expected[] = [];
    for (const { ino, kind, inode } of entries) {
      if (kind === "directory" && inode?.entryCount !== 0) below.push({ ino, entryCount: inode?.entryCount ?? null, isAsked: false });
    }
    if (below.length === 0 || this.#stack.length + below.length > expectedMax) return;
    const at = this.#stack.findLastIndex((one) => one.ino === parent);
    this.#stack.splice(at < 0 ? this.#stack.length : at, 0, ...below.toReversed());
  }

  #fetchBatch(): void {
    if (this.#hitCount === 0) return;
    let entryCount = 0;
    for (const next of this.#stack.slice(-windowDirectories).toReversed()) {
      if ((next.entryCount ?? 0) > entriesMax) continue;
      entryCount += next.entryCount ?? 0;
      if (entryCount > this.#windowEntries || this.#inFlight.size >= batchDirectories) return;
      if (!next.isAsked && next.entryCount === null) {
        if (this.#openingCount >= batchDirectories) continue;
        this.#open(next);
      } else if (!next.isAsked && this.#isWanted(next.ino)) this.#inFlight.set(next.ino, this.#fetch(next));
      next.isAsked = true;
    }
  }

  /** The first request to a shard needs a connection and a commit. The walk goes on meanwhile. */
  #open(next: Expected): void {
    const { fetcher, state } = this.#parts;
    const end = (): void => {
      this.#openingCount--;
      const entryCount = state.peekInode(next.ino)?.inode?.entryCount;
      if (entryCount === undefined) return;
      [next.entryCount, next.isAsked] = [entryCount, false];
      this.#fetchBatch();
    };
    this.#openingCount++;
    (state.peekInode(next.ino) === undefined ? fetcher.inodeAhead(next.ino) : Promise.resolve()).then(end, end);
  }

  #isWanted(ino: InodeNumber): boolean {
    const { leases, state } = this.#parts;
    return leases.isHeld(ino) && !leases.isContested(ino) && !this.#inFlight.has(ino) && state.directory(ino)?.isComplete !== true;
  }

  async #fetch({ ino, entryCount }: Expected): Promise<void> {
    const { fetcher } = this.#parts;
    // After an error the listing asks by itself, and reports what it gets.
    const page = await fetcher.pageAhead(ino, entryCount ?? 0).catch(() => null);
    this.#inFlight.delete(ino);
    if (page === null || !fetcher.learnPage(ino, page)) return;
    this.learned(ino, page);
    if (this.#inFlight.size === 0) this.#fetchBatch();
  }
}
