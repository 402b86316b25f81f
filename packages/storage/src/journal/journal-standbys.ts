/**
 * A busy journal of a large cluster writes one copy of its file. The other copies stand by, and
 * memory has the frames that they lack (docs/adr/0118-one-copy-under-load.md).
 *
 *   all copies ── load ──► standbys ── no start needs the file ──► one copy
 *        ▲                    │
 *        └────────────────────┘ quiet, a failed drive, a stop, no permission, or no memory
 *
 * Invariant: the header of each copy says `hasStandbys` before one lacks a frame, and until all
 * have every frame again. So no start takes a standby for the log, and forgets a vote or an entry.
 */
import { assert } from "@cfs/core";

import { withPages } from "./journal-file.ts";
import type { FileCopy, LogFile } from "./journal-file.ts";
import type { JournalFiles } from "./journal-files.ts";
import type { JournalParts, JournalSettings } from "./journal-options.ts";
import { isPreferred } from "./journal-plan.ts";
import type { JournalTail } from "./journal-tail.ts";

export const loadPeriodMs: number = 5_000;
const [burstMs, burstFramesMin] = [500, 32];
/** Standbys that lack a smaller share of a file are filled when the load ends. */
const leftShareMin = 1 / 16;

/** What the standbys of a file lack. */
interface Arrears {
  readonly beginBytes: number;
  endBytes: number;
  readonly slabs: Buffer[];
}

export class JournalStandbys {
  readonly #parts: JournalParts;
  readonly #settings: JournalSettings;
  readonly #files: JournalFiles;
  readonly #tail: JournalTail;
  readonly #rollIfIdle: () => boolean;
  readonly #arrears: Map<LogFile, Arrears> = new Map();
  /** Fresh memory would cost two page faults for each small commit. */
  #freeSlabs: Buffer[] = [];
  #usedBytes = 0;
  #frameCount = 0;
  #burst = { endMs: 0, frameCount: 0 };
  #isLoaded = false;
  /** A file that has run out of memory, or has met a fault, does not try again under this load. */
  #triedFileId = 0;
  #cancelLook: (() => void) | null = null;
  /** The cluster can afford to lose this journal with one drive. */
  isPermitted = false;
  /** For now they get each frame too, behind a gap. A start takes each record from any copy. */
  areWritten = false;

  constructor(parts: JournalParts, settings: JournalSettings, files: JournalFiles, tail: JournalTail, rollIfIdle: () => boolean) {
    this.#rollIfIdle = rollIfIdle;
    this.#parts = parts;
    this.#settings = settings;
    this.#files = files;
    this.#tail = tail;
  }

  /** The files that are in memory, oldest first. */
  get files(): LogFile[] {
    return [...this.#arrears.keys()];
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  /** The copies that get the next frame. */
  targetsOf({ copies, standbys }: LogFile): FileCopy[] {
    return this.areWritten ? [...copies, ...standbys] : copies;
  }

  has(file: LogFile): boolean {
    return this.#arrears.has(file);
  }

  permit(isPermitted: boolean): void {
    this.isPermitted = isPermitted && this.#settings.standbyBytesMax > 0;
    if (!this.isPermitted) this.#endLoad();
  }

  #endLoad(): void {
    this.#cancelLook?.();
    this.#cancelLook = null;
    this.#isLoaded = false;
    this.#frameCount = 0;
    this.#triedFileId = 0;
    this.#freeSlabs = [];
    for (const file of this.files) this.#files.ensure(file);
  }

  readonly #look = (): void => {
    // A load near the limit must not fill the standbys again and again.
    const isQuiet = 4 * this.#frameCount < this.#settings.busyFramesMin;
    if (!this.#isLoaded || (isQuiet && !this.#leaveFile())) return this.#endLoad();
    this.#isLoaded = !isQuiet;
    this.#frameCount = 0;
    this.#cancelLook = this.#parts.clock.after(loadPeriodMs, this.#look);
  };

  /**
   * A fill would write all that the load has saved. The owner gets one more period to let the file
   * go instead. That must not cost the zeros of a new file.
   */
  #leaveFile(): boolean {
    const files = this.#files;
    return this.#usedBytes >= this.#settings.fileBytes * leftShareMin && files.hasSpares && files.isNextReady && this.#rollIfIdle();
  }

  /** So many frames have gone to the file. The tail still has them. */
  sent(file: LogFile, frameCount: number): void {
    const arrears = this.#arrears.get(file);
    if (arrears !== undefined) this.#keep(file, arrears);
    if (!this.isPermitted || file.header.members.length === 1) return;
    this.#frameCount += frameCount;
    this.#isLoaded ||= this.#frameCount >= this.#settings.busyFramesMin || this.#isBurst(frameCount);
    this.#cancelLook ??= this.#parts.clock.after(loadPeriodMs, this.#look);
  }

  /** Each frame before the load is known costs all copies. */
  #isBurst(frameCount: number): boolean {
    const nowMs = this.#parts.clock.monotonicMs();
    if (nowMs >= this.#burst.endMs) this.#burst = { endMs: nowMs + burstMs, frameCount: 0 };
    this.#burst.frameCount += frameCount;
    return this.#burst.frameCount >= burstFramesMin;
  }

  #keep(file: LogFile, arrears: Arrears): void {
    const { chunkBytes } = this.#settings;
    while (arrears.endBytes < file.sentBytes) {
      const bytes = this.#tail.find(file.fileId, arrears.endBytes);
      assert(bytes !== null, "a frame is in memory when it is sent");
      const at = (arrears.endBytes - arrears.beginBytes) % chunkBytes;
      if (at === 0) {
        arrears.slabs.push(this.#freeSlabs.pop() ?? Buffer.allocUnsafeSlow(chunkBytes));
        this.#usedBytes += chunkBytes;
      }
      arrears.endBytes += bytes.copy(arrears.slabs.at(-1) as Buffer, at, 0, file.sentBytes - arrears.endBytes);
    }
  }

  /** To be called between two frames. */
  review(current: LogFile, durableIndex: number): void {
    const [files, { standbyBytesMax }] = [this.#files, this.#settings];
    if (this.#usedBytes > standbyBytesMax) for (const file of this.files) if (!files.isBusy(file)) files.ensure(file);
    if (!this.#isLoaded || current.fileId === this.#triedFileId || this.#usedBytes >= standbyBytesMax) return;
    // A start discards a file without a durable record, in any order of its copies.
    if (current.copies.length < 2 || current.firstIndex === 0 || current.firstIndex > durableIndex || files.isBusy(current)) return;
    this.#triedFileId = current.fileId;
    files.change(current, () => this.#begin(current));
  }

  async #begin(file: LogFile): Promise<void> {
    const files = this.#files;
    // The order of the copies is that in which they became ready, which would wear out one drive.
    const fast = files.drives.states.flatMap((state) =>
      file.copies.filter((copy) => copy.state === state && isPreferred(files.plan, state)),
    );
    const written = fast[file.fileId % fast.length];
    if (written === undefined) return;
    const { length } = file.copies;
    file.copies.unshift(...file.copies.splice(file.copies.indexOf(written), 1));
    file.header = { ...file.header, hasStandbys: true };
    await files.rewriteHeaders(file);
    const isCurrent = file.fileId === Math.max(...files.files.keys());
    if (file.copies.length < length || !this.#isLoaded || !isCurrent) return files.ensure(file);
    file.standbys.push(...file.copies.splice(1));
    this.#arrears.set(file, { beginBytes: file.sentBytes, endBytes: file.sentBytes, slabs: [] });
  }

  /** Makes copies of the standbys. It needs nothing of the written copy, whose drive may hang. */
  async end(file: LogFile): Promise<void> {
    const arrears = this.#arrears.get(file);
    if (arrears !== undefined) {
      assert(arrears.endBytes === file.sentBytes, "memory has each frame that the standbys lack");
      const filled = await Promise.all(file.standbys.map(async (copy) => ((await this.#fill(file, copy, arrears)) ? [copy] : [])));
      // The journal closes while a drive is full.
      if (file.standbys.some((copy) => !filled.flat().includes(copy))) return;
      file.copies.push(...file.standbys.splice(0));
      this.#forget(file);
    }
    file.header = { ...file.header, hasStandbys: false };
    if (file.copies.length > 0) await this.#files.rewriteHeaders(file);
  }

  #fill(file: LogFile, copy: FileCopy, { beginBytes, endBytes, slabs }: Arrears): Promise<boolean> {
    const [{ io }, { chunkBytes }] = [this.#parts, this.#settings];
    return this.#files.insist(file, copy, () =>
      withPages(io, chunkBytes, async (pages) => {
        for (const [position, slab] of slabs.entries()) {
          // Nobody waits for a dropped drive, so the slab may have other frames by now.
          if (!copy.state.isHealthy) return;
          const at = beginBytes + position * chunkBytes;
          await io.write(copy.file, [pages.subarray(0, slab.copy(pages, 0, 0, endBytes - at))], at);
        }
      }),
    );
  }

  /** No start needs the file any more. Returns its standbys, which the caller discards. */
  release(file: LogFile): FileCopy[] {
    this.#forget(file);
    return file.leaveAlone();
  }

  #forget(file: LogFile): void {
    const slabs = this.#arrears.get(file)?.slabs ?? [];
    this.#arrears.delete(file);
    this.#usedBytes -= slabs.length * this.#settings.chunkBytes;
    if (this.#isLoaded) this.#freeSlabs.push(...slabs);
  }
}
