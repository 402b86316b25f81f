/**
 * One hard disk in front of any Io, for tests with a clock of their own. It serves one request
 * after the other. Each that does not continue the last one pays for a seek and a part of a turn.
 */
import { pause } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import { FaultyIo } from "../faulty-io.ts";
import { lengthOf } from "../io.ts";
import type { Io, IoFile } from "../io.ts";

/** As seeking-disk.c of the testkit: 7,200 turns in a minute, and 180 MB/s. */
const seekMs = 4;
const turnMs = 8.33;
export const seekingBytesPerMs = 180_000;

export interface SeekingIoParts {
  readonly io: Io;
  readonly clock: Clock;
  readonly random: Random;
}

export class SeekingIo extends FaultyIo {
  readonly #parts: SeekingIoParts;
  #head = "";
  #freeAtMs = 0;
  /** Offset and length of the reads and writes, in the order in which they came. */
  readonly requests: [number, number][] = [];
  /** False: it takes no time, like a virtual drive that only claims to rotate. */
  isSeeking = true;

  constructor(parts: SeekingIoParts) {
    super(parts);
    this.#parts = parts;
  }

  override async read(file: IoFile, target: Uint8Array, offsetBytes: number): Promise<number> {
    await this.#move(file, offsetBytes, target.length);
    return super.read(file, target, offsetBytes);
  }

  override async write(file: IoFile, views: readonly Uint8Array[], offsetBytes: number): Promise<void> {
    await this.#move(file, offsetBytes, lengthOf(views));
    return super.write(file, views, offsetBytes);
  }

  /** The file system commits its journal. */
  override async syncData(file: IoFile): Promise<void> {
    await this.#occupy("journal", "", 0);
    return super.syncData(file);
  }

  #move({ path }: IoFile, offsetBytes: number, lengthBytes: number): Promise<void> {
    this.requests.push([offsetBytes, lengthBytes]);
    return this.#occupy(`${path} ${offsetBytes}`, `${path} ${offsetBytes + lengthBytes}`, lengthBytes);
  }

  async #occupy(begin: string, end: string, lengthBytes: number): Promise<void> {
    if (!this.isSeeking) return;
    const { clock, random } = this.#parts;
    const wayMs = begin === this.#head ? 0 : seekMs + turnMs * random.next();
    this.#head = end;
    this.#freeAtMs = Math.max(this.#freeAtMs, clock.monotonicMs()) + wayMs + lengthBytes / seekingBytesPerMs;
    await pause(clock, this.#freeAtMs - clock.monotonicMs());
  }
}
