/**
 * When a program lists a directory that the last listings have named, the mount fetches the next
 * ones of a depth-first walk (`du`, `find`, `rm -r`). No other mount has to give a lease back for
 * that.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import { runAside } from "./aside.ts";
import { pauseMs, rememberedMax } from "./runs.ts";
import { guesses } from "./switch.ts";

interface Listed {
  readonly ino: InodeNumber;
  readonly kind: string;
  readonly inode: { readonly entryCount: number } | null;
}

export interface WalkAheadParts {
  readonly clock: Clock;
  readonly entryCountOf: (directory: InodeNumber) => number | undefined;
  /** The mount has an uncontested lease on the directory, and does not know all its names. */
  readonly lacksNames: (directory: InodeNumber) => boolean;
  /** Takes the inode in, unless another mount writes it. */
  readonly takeInode: (directory: InodeNumber) => Promise<void>;
  /** Takes the entries in, and returns them. Null if they cannot be had at once. */
  readonly takeEntries: (directory: InodeNumber, entryCount: number) => Promise<readonly Listed[] | null>;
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
/** Larger directories take long to list anyway, and their listing fetches its own pages ahead. */
const entriesMax = 500;

export class WalkAhead {
  readonly #parts: WalkAheadParts;
  readonly #windowEntries: number;
  /** The directory that the walk needs first is the last one. */
  #stack: Expected[] = [];
  readonly #inFlight: Set<InodeNumber> = new Set();
  #openingCount = 0;
  #listedMs = 0;
  /** Expected directories that this walk has listed. */
  #hitCount = 0;

  /** `windowEntries`: so many entries fit into the cache without pushing each other out. */
  constructor(parts: WalkAheadParts, windowEntries: number) {
    this.#parts = parts;
    this.#windowEntries = windowEntries;
  }

  /** A program begins to list the directory. */
  listing(ino: InodeNumber): void {
    const nowMs = this.#parts.clock.monotonicMs();
    if (nowMs - this.#listedMs > pauseMs) [this.#stack, this.#hitCount] = [[], 0];
    this.#listedMs = nowMs;
    const at = this.#stack.findLastIndex((one) => one.ino === ino);
    if (at < 0) return;
    const [listed] = this.#stack.splice(at, 1);
    if (++this.#hitCount % batchDirectories === 0 || listed?.isAsked === false) this.#fetchBatch();
  }

  /** Notes the subdirectories in a page of `parent`. The walk gets to them right after `parent`. */
  learned(parent: InodeNumber, entries: readonly Listed[]): void {
    if (!guesses.areOn) return;
    const below: Expected[] = [];
    for (const { ino, kind, inode } of entries) {
      if (kind === "directory" && inode?.entryCount !== 0) below.push({ ino, entryCount: inode?.entryCount ?? null, isAsked: false });
    }
    if (below.length === 0 || this.#stack.length + below.length > rememberedMax) return;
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
      } else if (!next.isAsked && !this.#inFlight.has(next.ino) && this.#parts.lacksNames(next.ino)) runAside(this.#fetch(next));
      next.isAsked = true;
    }
  }

  /** The first request to a shard needs a connection and a commit. The walk goes on meanwhile. */
  #open(next: Expected): void {
    const { entryCountOf, takeInode } = this.#parts;
    const end = (): void => {
      this.#openingCount--;
      const entryCount = entryCountOf(next.ino);
      if (entryCount === undefined) return;
      [next.entryCount, next.isAsked] = [entryCount, false];
      this.#fetchBatch();
    };
    this.#openingCount++;
    takeInode(next.ino).then(end, end);
  }

  async #fetch({ ino, entryCount }: Expected): Promise<void> {
    this.#inFlight.add(ino);
    // After an error the listing asks by itself, and reports what it gets.
    const entries = await this.#parts.takeEntries(ino, entryCount ?? 0).catch(() => null);
    this.#inFlight.delete(ino);
    if (entries === null) return;
    this.learned(ino, entries);
    if (this.#inFlight.size === 0) this.#fetchBatch();
  }
}
