/**
 * Fetches a directory of a snapshot whole after a few misses in it: its names with their inodes, or
 * the data of its inline files.
 *
 * Misses count however far apart they are, because a job may read many directories in random order.
 * Invariant: a load never fails. Whoever still misses a record asks for it, and gets the error.
 */
import { RecentMap } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { inlineBytesMax } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { HeldViews } from "./held-views.ts";
import type { KeptDirectories } from "./kept-directories.ts";

export const pageEntries = 1_000;
const inlinePageEntries = 192;
/** With the longest name. */
const entryBytes = 400;
const pageBytesMin = 2_048;
/** A load begins at 2 misses, and one more for this many entries. */
const entriesPerMiss = 500;
/** A miss waits for a load of so many pages at most. */
const awaitedPagesMax = 8;
const loadsMax = 32;

export class DirectoryLoads {
  readonly #views: HeldViews;
  readonly #kept: KeptDirectories;
  readonly #misses = new RecentMap<string, number>(16_384);
  readonly #loads = new Map<string, Promise<void>>();
  /** The inline data that is missing after such a load is on other nodes. */
  readonly #inlined = new WeakSet<object>();

  constructor(views: HeldViews, kept: KeptDirectories) {
    this.#views = views;
    this.#kept = kept;
  }

  /** The result is a load that is worth waiting for. */
  noteMiss(cut: number, directory: Inode, isInline: boolean): Promise<void> | undefined {
    const key = keyOf(cut, directory.ino, isInline);
    const misses = this.#misses.set(key, (this.#misses.get(key) ?? 0) + 1);
    const isDue = misses >= 2 + Math.floor(directory.entryCount / entriesPerMiss);
    const load = isDue ? this.load(cut, directory, isInline) : this.#loads.get(key);
    return directory.entryCount <= awaitedPagesMax * (isInline ? inlinePageEntries : pageEntries) ? load : undefined;
  }

  load(cut: number, directory: Inode, isInline: boolean): Promise<void> | undefined {
    const key = keyOf(cut, directory.ino, isInline);
    if (this.#loads.has(key) || this.#loads.size >= loadsMax) return this.#loads.get(key);
    const end = (): void => {
      this.#loads.delete(key);
      this.#misses.delete(key);
    };
    const load = (isInline ? this.#loadInline(cut, directory) : this.#loadNames(cut, directory)).then(end, end);
    this.#loads.set(key, load);
    return load;
  }

  async #loadNames(cut: number, { ino, entryCount }: Inode): Promise<void> {
    const kept = this.#kept;
    const pageBytes = pageBytesMin + Math.min(entryCount, pageEntries) * entryBytes;
    for (let after = kept.through(cut, ino); after < Infinity && kept.makeRoom(pageBytes, false); after = kept.through(cut, ino)) {
      const page = await this.#views.hold(cut, (view, lease) => view.fetchDirectory(ino, after, pageEntries, false, lease));
      kept.add(cut, ino, { ...page, after });
      if (kept.through(cut, ino) <= after) return;
    }
  }

  async #loadInline(cut: number, directory: Inode): Promise<void> {
    const { ino, entryCount } = directory;
    const kept = this.#kept;
    await this.load(cut, directory, false);
    const first = kept.pageWith(cut, ino, 0);
    if (first === undefined || this.#inlined.has(first)) return;
    const pageBytes = Math.min(entryCount, inlinePageEntries) * (entryBytes + inlineBytesMax);
    for (let after = 0; after < kept.through(cut, ino) && kept.makeRoom(pageBytes, true);) {
      this.#inlined.add(first);
      const page = await this.#views.hold(cut, (view, lease) => view.fetchDirectory(ino, after, inlinePageEntries, true, lease));
      for (const { inode } of page.entries) if (inode !== null) kept.complete(cut, inode);
      after = page.isEnd ? Infinity : (page.entries.at(-1)?.cookie ?? Infinity);
    }
  }
}

function keyOf(cut: number, directory: InodeNumber, isInline: boolean): string {
  return `${cut}/${directory}/${isInline}`;
}
