/**
 * The regions that may be fragmented, by file, until their file has been quiet for a while.
 *
 * It is only a hint, in memory and bounded. A region that it forgets, or that another node knew,
 * comes back when a read finds it in many pieces.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import { regionBytes } from "@cfs/namespace";

export interface NotedRange {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

interface NotedFile {
  readonly indexes: Set<number>;
  quietSinceMs: number;
  /** The indexes are in the order of the file. */
  isSorted: boolean;
}

/** Together a few MiB. */
const filesMax = 4_096;
const regionsMax = 131_072;

export class OverwrittenFiles {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #files = new Map<InodeNumber, NotedFile>();
  regionCount = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** The file was written, so its time begins again. */
  touch(ino: InodeNumber): void {
    const file = this.#files.get(ino);
    if (file !== undefined) file.quietSinceMs = this.#clock.monotonicMs();
  }

  add({ ino, offsetBytes, lengthBytes }: NotedRange): void {
    let file = this.#files.get(ino);
    for (let index = Math.floor(offsetBytes / regionBytes); index * regionBytes < offsetBytes + lengthBytes; index++) {
      if (this.regionCount >= regionsMax || (file === undefined && this.#files.size >= filesMax)) return;
      if (file === undefined)
        this.#files.set(ino, (file = { indexes: new Set(), quietSinceMs: this.#clock.monotonicMs(), isSorted: true }));
      if (file.indexes.has(index)) continue;
      file.indexes.add(index);
      file.isSorted = false;
      this.regionCount++;
    }
  }

  drop(isGone: (ino: InodeNumber) => boolean): void {
    for (const [ino, { indexes }] of this.#files) if (isGone(ino) && this.#files.delete(ino)) this.regionCount -= indexes.size;
  }

  /** The file that was noted first among those that nobody has written for so long. */
  findQuiet(quietMs: number): InodeNumber | null {
    const sinceMs = this.#clock.monotonicMs() - quietMs;
    for (const [ino, { quietSinceMs }] of this.#files) if (quietSinceMs <= sinceMs) return ino;
    return null;
  }

  /** Takes the first region of a file. Neighbours follow each other, so they share segments. */
  take(ino: InodeNumber): number | null {
    const file = this.#files.get(ino);
    if (file === undefined) return null;
    if (!file.isSorted) {
      const sorted = Float64Array.from(file.indexes).sort();
      file.indexes.clear();
      for (const index of sorted) file.indexes.add(index);
      file.isSorted = true;
    }
    const [index = 0] = file.indexes;
    file.indexes.delete(index);
    this.regionCount--;
    if (file.indexes.size === 0) this.#files.delete(ino);
    return index;
  }
}
