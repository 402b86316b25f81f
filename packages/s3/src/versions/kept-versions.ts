/**
 * The names in `.cfs-s3/versions/HASH`, read so that the work does not grow with their number.
 *
 * They are `NUMBER.ID.file` or `NUMBER.ID.marker`, and a higher number is newer. The empty file
 * `NUMBER.ID.lock` holds the lock of a version. A short history is read whole. A long one is read
 * in sorted pages, from the place that its attribute `summary` names.
 *
 * Invariant: while the entry `summary.stem` exists, `summary.nulls` has all ids "null" up to it.
 * A new entry always gets the highest number, so that also holds beside gateways that write no
 * summary. Without a valid summary, all names are read once.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { CachedVfs } from "@cfs/vfs";
import { firstEntries } from "../store/directories.ts";
import { findEntry, isGone, superuser } from "../store/walk.ts";
import { decodeStored, storedBytes, storedName, writeStored } from "../store/xattrs.ts";
import { numberInId } from "./version-ids.ts";

export interface Kept {
  /** `NUMBER.ID`. */
  readonly stem: string;
  readonly id: string;
  readonly ino: InodeNumber;
  readonly isMarker: boolean;
  readonly lockIno: InodeNumber | null;
}

interface Entry {
  readonly name: string;
  readonly ino: InodeNumber;
  readonly kind: string;
}

interface Summary {
  readonly stem: string;
  readonly nulls: readonly string[];
}

const nameForm = /^(\d{12}\.(null|[0-9a-f]{32}))\.(file|marker|lock)$/;
const shortEntriesMax = 64;
const pageEntriesMax = 1024;
/** A version that has the key and is kept too is among so many newest ones. */
const nearCount = 8;

export function numberOf({ stem }: Pick<Kept, "stem">): number {
  return Number(stem.slice(0, 12));
}

function digitsOf(number: number): string {
  return String(number).padStart(12, "0");
}

export function stemOf(number: number, id: string): string {
  return `${digitsOf(number)}.${id}`;
}

/** The newest is first. */
function keptOf(entries: readonly Entry[]): Kept[] {
  const named = entries.flatMap(({ name, ino, kind }) => {
    const [, stem, id = "", ending] = nameForm.exec(name) ?? [];
    return stem === undefined || kind !== "file" ? [] : [{ stem, id, ino, ending }];
  });
  const locks = new Map(named.filter(({ ending }) => ending === "lock").map(({ stem, ino }) => [stem, ino]));
  return named
    .filter(({ ending }) => ending !== "lock")
    .map(({ stem, id, ino, ending }) => ({ stem, id, ino, isMarker: ending === "marker", lockIno: locks.get(stem) ?? null }))
    .toSorted((one, other) => (one.stem < other.stem ? 1 : -1));
}

function isSummary(value: unknown): value is Summary {
  const { stem, nulls } = (value ?? {}) as Partial<Summary>;
  return Array.isArray(nulls) && [stem, ...(nulls as unknown[])].every((each) => typeof each === "string" && nameForm.test(`${each}.file`));
}

export class KeptVersions {
  readonly #vfs: CachedVfs;
  /** Null while the key has no history. */
  directory: InodeNumber | null;
  /** The newest ones without a gap, the newest first. It is empty only if the history is. */
  #near: Kept[] = [];
  #isComplete = true;
  #isSummarized = false;
  /** The stems with the id "null", the newest first. */
  #nulls: string[] = [];

  constructor(vfs: CachedVfs, directory: InodeNumber | null) {
    this.#vfs = vfs;
    this.directory = directory;
  }

  get newest(): Kept | null {
    return this.#near[0] ?? null;
  }

  async load(): Promise<this> {
    if (this.directory === null) return this;
    const bytes = await storedBytes(this.#vfs, this.directory, "summary");
    const entries = bytes === null ? await firstEntries(this.#vfs, this.directory, shortEntriesMax + 1) : null;
    if (entries !== null && entries.length <= shortEntriesMax) {
      this.#near = keptOf(entries);
      this.#nulls = this.#near.filter(({ id }) => id === "null").map(({ stem }) => stem);
      return this;
    }
    const summary = bytes && decodeStored(bytes);
    this.#isComplete = false;
    if (!isSummary(summary) || !(await this.#loadFrom(summary))) await this.#loadFrom(null);
    return this;
  }

  /** False if the entry of the summary is gone. */
  async #loadFrom(summary: Summary | null): Promise<boolean> {
    const nulls = new Set(summary?.nulls);
    let isValid = summary === null;
    let last: Entry[] = [];
    for await (const page of this.#pages(summary === null ? 0 : Math.max(0, numberOf(summary) - nearCount), pageEntriesMax)) {
      for (const { stem, id } of keptOf(page)) {
        isValid ||= stem === summary?.stem;
        if (id === "null") nulls.add(stem);
      }
      last = [...last, ...page].slice(-shortEntriesMax);
    }
    this.#near = keptOf(last).slice(0, 2 * nearCount);
    this.#nulls = [...nulls].toSorted().toReversed();
    return isValid;
  }

  /** A directory that has gone with its last version has none. */
  async *#pages(fromNumber: number, limit: number): AsyncGenerator<Entry[]> {
    try {
      for (let from: string | null = digitsOf(fromNumber); from !== null;) {
        const page = await this.#vfs.sorted.page(
          this.directory as InodeNumber,
          { from, limit, xattrName: storedName("summary") },
          superuser,
        );
        yield page.entries.map(({ name, attributes: { ino, kind } }) => ({ name, ino, kind }));
        from = page.next;
      }
    } catch (reason) {
      if (!isGone(reason)) throw reason;
    }
  }

  /** Those with a number in [begin, end). Null if they are too many for one step. */
  async #between(begin: number, end: number): Promise<Kept[] | null> {
    const entries: Entry[] = [];
    for await (const page of this.#pages(begin, Math.min(pageEntriesMax, 2 * (end - begin) + 1))) {
      const inside = page.filter(({ name }) => name < digitsOf(end));
      entries.push(...inside);
      if (inside.length < page.length) break;
      if (entries.length > pageEntriesMax && end - begin > 1) return null;
    }
    return keptOf(entries);
  }

  /**
   * The newest is first. With null it gives all. The server sorts only upwards, so it asks for
   * spans.
   */
  async *olderThan(after: Kept | null): AsyncGenerator<Kept> {
    const near = [...this.#near];
    yield* near.filter(({ stem }) => after === null || stem < after.stem);
    const oldest = near.at(-1);
    if (this.#isComplete || oldest === undefined) return;
    const beforeStem = after !== null && after.stem < oldest.stem ? after.stem : oldest.stem;
    for (let end = numberOf({ stem: beforeStem }) + 1, span = 4 * nearCount; end > 0;) {
      const found = await this.#between(Math.max(0, end - span), end);
      if (found === null) {
        span = Math.ceil(span / 2);
        continue;
      }
      yield* found.filter(({ stem }) => stem < beforeStem);
      end -= span;
      if (found.length < pageEntriesMax / 4) span *= 4;
    }
  }

  async nextOlder(after: Kept | null): Promise<Kept | null> {
    for await (const kept of this.olderThan(after)) return kept;
    return null;
  }

  async #at(stem: string): Promise<Kept | null> {
    const known = this.#near.find((kept) => kept.stem === stem);
    if (known !== undefined || this.#isComplete) return known ?? null;
    const names = ["file", "marker", "lock"].map((ending) => `${stem}.${ending}` as Name);
    const found = await Promise.all(names.map((name) => findEntry(this.#vfs, this.directory as InodeNumber, name, superuser)));
    return keptOf(found.flatMap((attributes, at) => (attributes === null ? [] : [{ ...attributes, name: names[at] as Name }])))[0] ?? null;
  }

  /** The newest is first. There are two only after a crash. */
  async nulls(): Promise<Kept[]> {
    return (await Promise.all(this.#nulls.map((stem) => this.#at(stem)))).filter((kept) => kept !== null);
  }

  /** It misses only a version that is far down, and whose id does not have its number. */
  async findQuickly(id: string): Promise<Kept | null> {
    if (id === "null") return (await this.nulls())[0] ?? null;
    return this.#near.find((kept) => kept.id === id) ?? this.#at(stemOf(numberInId(id), id));
  }

  async find(id: string): Promise<Kept | null> {
    const found = await this.findQuickly(id);
    if (found !== null || this.#isComplete || id === "null") return found;
    return keptOf(await firstEntries(this.#vfs, this.directory as InodeNumber, 2, (name) => name.startsWith(id, 13)))[0] ?? null;
  }

  /** After the holder of the key's lock has made the name. It is the newest, or has a new file. */
  async added(kept: Kept): Promise<void> {
    const { newest } = this;
    if (newest !== null && kept.stem <= newest.stem) {
      this.#near = this.#near.map((each) => (each.stem === kept.stem ? kept : each));
      return;
    }
    this.#near.unshift(kept);
    if (kept.id === "null") this.#nulls.unshift(kept.stem);
    await this.#summarize();
  }

  /** After the holder of the key's lock has removed the name. */
  async removed(kept: Kept): Promise<void> {
    const older = this.#near.length === 1 && kept.stem === this.newest?.stem ? await this.nextOlder(kept) : null;
    const wasNewest = kept.stem === this.newest?.stem;
    this.#near = older === null ? this.#near.filter(({ stem }) => stem !== kept.stem) : [older];
    this.#nulls = this.#nulls.filter((stem) => stem !== kept.stem);
    if (wasNewest || !this.#isSummarized) await this.#summarize();
  }

  async #summarize(): Promise<void> {
    const { newest } = this;
    if (this.#isComplete || newest === null) return;
    const summary: Summary = { stem: newest.stem, nulls: this.#nulls };
    await writeStored(this.#vfs, this.directory as InodeNumber, "summary", summary);
    this.#isSummarized = true;
  }
}
