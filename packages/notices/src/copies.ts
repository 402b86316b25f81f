/**
 * Keeps the book up to date in some places: on drives, or on other servers.
 *
 * Invariant: each place has one write under way at most, and one that hangs holds up no other.
 */
import { CfsError, isDefect } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Book } from "./book.ts";

export interface CopiesParts<Place> {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly book: () => Book;
  readonly write: (place: Place, book: Book) => Promise<void>;
  /** For the first of the failures in a row. */
  readonly onFailure: (place: Place, reason: CfsError) => void;
}

interface Copy {
  has: Book | null;
  failed: { readonly book: Book; readonly atMs: number } | null;
  writing: Promise<void> | null;
}

const retryMs = 20_000;

export class Copies<Place> {
  readonly #parts: CopiesParts<Place>;
  readonly #copies = new Map<Place, Copy>();

  constructor(parts: CopiesParts<Place>) {
    this.#parts = parts;
  }

  /** Whether a place has the present book. */
  get isKept(): boolean {
    return [...this.#copies.values()].some(({ has }) => has === this.#parts.book());
  }

  /** The place has got the present book in another way. */
  noteCurrent(place: Place): void {
    const copy = this.#copies.get(place);
    if (copy !== undefined) copy.has = this.#parts.book();
  }

  /** The next update writes to all places. */
  forget(): void {
    for (const copy of this.#copies.values()) copy.has = null;
  }

  /** Begins `countMax` writes at most. A place that was left out once counts as empty. */
  async update(places: readonly Place[], countMax: number = places.length): Promise<void> {
    const [book, nowMs, wanted] = [this.#parts.book(), this.#parts.clock.monotonicMs(), new Set(places)];
    for (const [place, { writing }] of this.#copies) if (!wanted.has(place) && writing === null) this.#copies.delete(place);
    const all = places.map((place): [Place, Copy] => [place, this.#copies.get(place) ?? { has: null, failed: null, writing: null }]);
    const due = all.filter(
      ([, { has, failed, writing }]) => has !== book && writing === null && (failed?.book !== book || nowMs - failed.atMs >= retryMs),
    );
    // Places that always fail must not use up each turn.
    due.sort(([, one], [, other]) => Number(one.failed?.book === book) - Number(other.failed?.book === book));
    for (const [place, copy] of due.slice(0, countMax)) {
      this.#copies.set(place, copy);
      copy.writing = this.#write(place, copy).finally(() => (copy.writing = null));
    }
    await Promise.all(all.flatMap(([, { writing }]) => writing ?? []));
  }

  async #write(place: Place, copy: Copy): Promise<void> {
    const { book: present, write, onFailure, clock } = this.#parts;
    for (let book = present(); copy.has !== book; book = present()) {
      try {
        await write(place, book);
        [copy.has, copy.failed] = [book, null];
      } catch (reason) {
        if (isDefect(reason)) throw reason;
        if (copy.failed === null) onFailure(place, CfsError.from(reason));
        copy.failed = { book, atMs: clock.monotonicMs() };
        return;
      }
    }
  }
}
