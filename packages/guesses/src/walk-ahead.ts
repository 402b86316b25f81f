/**
 * When a program lists a directory that the last listings have named, the mount fetches the next
 * ones of a depth-first walk (`du`, `find`, `rm -r`). This is the read-ahead of listings: it
 * fetches only directories whose lease the mount has.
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
  /** The mount has an uncontested lease on the directory, and does not know all its names. */
  readonly lacksNames: (directory: InodeNumber) => boolean;
  /** Takes the entries in, and returns them. Null if they cannot be had at once. */
  readonly takeEntries: (directory: InodeNumber, entryCount: number) => Promise<readonly Listed[] | null>;
}

/** A directory that a listing has named, and that nobody has listed yet. */
interface Expected {
  readonly ino: InodeNumber;
  readonly entryCount: number;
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
      if (kind === "directory" && inode !== null && inode.entryCount > 0) below.push({ ino, entryCount: inode.entryCount, isAsked: false });
    }
    if (below.length === 0 || this.#stack.length + below.length > rememberedMax) return;
    const at = this.#stack.findLastIndex((one) => one.ino === parent);
    this.#stack.splice(at < 0 ? this.#stack.length : at, 0, ...below.toReversed());
  }

  #fetchBatch(): void {
    if (this.#hitCount === 0) return;
    let entryCount = 0;
    for (const next of this.#stack.slice(-windowDirectories).toReversed()) {
      if (next.entryCount > entriesMax) continue;
      entryCount += next.entryCount;
      if (entryCount > this.#windowEntries || this.#inFlight.size >= batchDirectories) return;
      if (!next.isAsked && !this.#inFlight.has(next.ino) && this.#parts.lacksNames(next.ino)) runAside(this.#fetch(next));
      next.isAsked = true;
    }
  }

  async #fetch({ ino, entryCount }: Expected): Promise<void> {
    this.#inFlight.add(ino);
    // After an error the listing asks by itself, and reports what it gets.
    const entries = await this.#parts.takeEntries(ino, entryCount).catch(() => null);
    this.#inFlight.delete(ino);
    if (entries === null) return;
    this.learned(ino, entries);
    if (this.#inFlight.size === 0) this.#fetchBatch();
  }
}
