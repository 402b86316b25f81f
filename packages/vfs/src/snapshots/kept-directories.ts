/**
 * The pages of directories in snapshots, within a budget of bytes. It finds entries by name and by
 * inode number.
 *
 * Only a directory that nobody has used for a while makes room. So of a data set that does not fit,
 * one part stays, and its pages are not fetched again and again.
 * Invariant: the pages of a directory follow each other from its start, without a gap.
 */
import { firstNotBefore } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import { nameCookie } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { ListedEntry } from "../ports/remote.ts";
import { PackedPage } from "./packed-page.ts";
import type { Page } from "./packed-page.ts";

interface Directory {
  readonly cut: number;
  readonly ino: InodeNumber;
  readonly pages: KeptPage[];
  usedMs: number;
}

interface KeptPage {
  readonly id: number;
  readonly directory: Directory;
  readonly packed: PackedPage;
}

export const idleMs = 30_000;
/** With more, the numbers of pages could run out. */
const budgetBytesMax = 2 ** 31;
/** A slot of the index: | number of the page 21 | index of the entry 11 | */
const entrySpan = 2 ** 11;
const pageIdMax = 2 ** 21 - 1;
/** It keeps the index less than half full. */
const budgetBytesPerSlot = 48;
const probesMax = 32;
/** A search for room ends after so many directories that are in use. */
const busyMax = 8;
/** Inline data leaves the rest to names, of which each byte saves more requests. */
const inlineShare = 0.75;

export class KeptDirectories {
  readonly #clock: Clock;
  readonly #slotCount: number;
  readonly #pageBytesMax: number;
  readonly #directories = new Map<string, Directory>();
  readonly #pages = new Map<number, KeptPage>();
  /** By a hash of cut and inode. A slot is only a hint, so nothing has to be removed from it. */
  #slots: Uint32Array | null = null;
  #lastId = 0;
  #pageBytes = 0;

  constructor(clock: Clock, wantedBytes: number) {
    const budgetBytes = Math.min(wantedBytes, budgetBytesMax);
    this.#clock = clock;
    this.#slotCount = Math.ceil(budgetBytes / budgetBytesPerSlot);
    this.#pageBytesMax = budgetBytes - this.#slotCount * Uint32Array.BYTES_PER_ELEMENT;
  }

  get sizeBytes(): number {
    return this.#pageBytes + (this.#slots?.byteLength ?? 0);
  }

  /** The cookie up to which it has the directory. Infinite if it has all. */
  through(cut: number, directory: InodeNumber): number {
    return this.#use(cut, directory)?.pages.at(-1)?.packed.through ?? 0;
  }

  /** Null if there is no such name, and undefined if that is not known. */
  named(cut: number, directory: InodeNumber, name: Name): ListedEntry | null | undefined {
    const cookie = nameCookie(name);
    return this.pageWith(cut, directory, cookie)?.find(name, cookie);
  }

  pageWith(cut: number, directory: InodeNumber, cookie: number): PackedPage | undefined {
    const pages = this.#use(cut, directory)?.pages;
    return pages?.[firstNotBefore(pages.length, (at) => (pages[at] as KeptPage).packed.through < cookie)]?.packed;
  }

  numbered(cut: number, ino: InodeNumber): { readonly inode: Inode | null; readonly directory: InodeNumber } | undefined {
    const found = this.#locate(cut, ino);
    return found && { inode: found.page.packed.at(found.index).inode, directory: found.page.directory.ino };
  }

  /** Takes the page if it is the next one, and if there is room. */
  add(cut: number, ino: InodeNumber, page: Page): void {
    if (page.after !== this.through(cut, ino)) return;
    const packed = new PackedPage(page);
    if (!this.makeRoom(packed.sizeBytes, false) || page.after !== this.through(cut, ino)) return;
    const directory = this.#use(cut, ino) ?? { cut, ino, pages: [], usedMs: this.#clock.monotonicMs() };
    do this.#lastId = (this.#lastId % pageIdMax) + 1;
    while (this.#pages.has(this.#lastId));
    const kept = { id: this.#lastId, directory, packed };
    directory.pages.push(kept);
    this.#directories.set(`${cut}/${ino}`, directory);
    this.#pages.set(kept.id, kept);
    this.#pageBytes += packed.sizeBytes;
    this.#index(kept);
  }

  /** Adds what a page lacks: an inode of another node, or inline data. */
  complete(cut: number, inode: Inode): void {
    const found = this.#locate(cut, inode.ino);
    found?.page.packed.complete(found.index, inode, (bytes) => {
      if (!this.makeRoom(bytes, inode.inline !== null) || !this.#pages.has(found.page.id)) return false;
      this.#pageBytes += bytes;
      return true;
    });
  }

  makeRoom(bytes: number, isInline: boolean): boolean {
    const targetBytes = this.#pageBytesMax * (isInline ? inlineShare : 1) - bytes;
    let busyCount = 0;
    for (const [key, directory] of this.#directories) {
      if (this.#pageBytes <= targetBytes || busyCount === busyMax) break;
      this.#directories.delete(key);
      if (this.#clock.monotonicMs() - directory.usedMs < idleMs) {
        this.#directories.set(key, directory);
        busyCount++;
        continue;
      }
      for (const { id, packed } of directory.pages) {
        this.#pages.delete(id);
        this.#pageBytes -= packed.sizeBytes;
      }
    }
    return this.#pageBytes <= targetBytes;
  }

  #use(cut: number, ino: InodeNumber): Directory | undefined {
    const directory = this.#directories.get(`${cut}/${ino}`);
    if (directory !== undefined) directory.usedMs = this.#clock.monotonicMs();
    return directory;
  }

  #index({ id, directory, packed }: KeptPage): void {
    const slots = (this.#slots ??= new Uint32Array(this.#slotCount));
    for (const [index, ino] of packed.inos.subarray(0, entrySpan).entries()) {
      let at = hashOf(directory.cut, ino) % slots.length;
      for (let probe = 1; probe < probesMax && this.#pageOf(slots[at] as number) !== undefined; probe++) at = (at + 1) % slots.length;
      slots[at] = id * entrySpan + index;
    }
  }

  #locate(cut: number, ino: InodeNumber): { readonly page: KeptPage; readonly index: number } | undefined {
    const hash = hashOf(cut, ino);
    for (let probe = 0; probe < probesMax; probe++) {
      const slot = this.#slots?.[(hash + probe) % this.#slotCount] ?? 0;
      if (slot === 0) break;
      const page = this.#pageOf(slot);
      const index = slot % entrySpan;
      if (page?.packed.inos[index] !== ino || page.directory.cut !== cut) continue;
      page.directory.usedMs = this.#clock.monotonicMs();
      return { page, index };
    }
    return undefined;
  }

  #pageOf(slot: number): KeptPage | undefined {
    return this.#pages.get(Math.floor(slot / entrySpan));
  }
}

function hashOf(cut: number, ino: number): number {
  const mixed = Math.imul(ino ^ (ino >>> 16), 0x9e37_79b1) ^ Math.imul(ino / 2 ** 32, 0x85eb_ca6b) ^ Math.imul(cut, 0x2c1b_3c6d);
  return Math.imul(mixed ^ (mixed >>> 15), 0x7feb_352d) >>> 1;
}
