/**
 * Watches whether the recent records of a journal are large.
 *
 * Zeros in a new file make each commit faster, but double the written bytes. That pays for many
 * small commits, and not for a stream of large ones (docs/adr/0075).
 */
import type { Clock } from "@cfs/core";

import type { LogFile } from "./journal-file.ts";

const lookMs = 100;
const largeBytesMin = 12 * 1024;
/** A verdict needs so many records, or the bytes of so many large ones. */
const sampleRecords = 256;
/** A shorter run of small records loses less time than the zeros of one file take. */
const smallRunMin = 1024;

export class RecordSizes {
  readonly #clock: Clock;
  readonly #onSmall: () => void;
  #file: LogFile | null = null;
  /** Where in the file the sample begins. */
  #begin = { count: 0, bytes: 0 };
  /** Records since the last sample of large ones. */
  #smallRun = Infinity;
  /** New files since the last one for large records. */
  #filesSinceLarge = Infinity;
  #cancel: (() => void) | null = null;

  /** `onSmall` is called from a timer, as long as records are small. */
  constructor(clock: Clock, onSmall: () => void) {
    this.#clock = clock;
    this.#onSmall = onSmall;
  }

  get areLarge(): boolean {
    return this.#smallRun < smallRunMin;
  }

  /** The records go to this file from now on. Null ends the watch. */
  watch(file: LogFile | null): void {
    this.#look();
    this.#cancel?.();
    this.#cancel = null;
    this.#file = file;
    this.#begin = { count: 0, bytes: 0 };
    if (file !== null) return;
    this.#smallRun = Infinity;
    this.#filesSinceLarge = Infinity;
  }

  /** Asked once for each new file. */
  decideOnZeros(): boolean {
    this.#filesSinceLarge = this.areLarge ? 0 : this.#filesSinceLarge + 1;
    // The second file is made right after the first. A short run of small records never reaches it.
    return !this.areLarge && this.#filesSinceLarge !== 2;
  }

  /** The file has grown. An idle journal has no timer. */
  wake(): void {
    if (this.#file === null) return;
    this.#cancel ??= this.#clock.after(lookMs, () => {
      this.#cancel = null;
      this.#look();
      if (!this.areLarge) this.#onSmall();
    });
  }

  #look(): void {
    const file = this.#file;
    if (file === null || file.firstIndex === 0) return;
    const end = { count: file.lastIndex - file.firstIndex + 1, bytes: file.endBytes };
    const count = end.count - this.#begin.count;
    const bytes = end.bytes - this.#begin.bytes;
    if (count < sampleRecords && bytes < sampleRecords * largeBytesMin) return;
    this.#smallRun = bytes >= count * largeBytesMin ? 0 : this.#smallRun + count;
    this.#begin = end;
  }
}
