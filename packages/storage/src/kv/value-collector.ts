/**
 * Decides when a copy of the state frees the dead values of its value files (docs/adr/0075).
 *
 * Invariant: one step runs at a time, and writes pass between two steps. A step copies less than
 * one value file, so it fits the reserve of a full drive.
 */
import type { ValueUsage } from "@cfs/native";

import { reserveBytesOf } from "../device/drive.ts";

export interface DriveSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

export interface ValueCollectorParts {
  /** After the last write. */
  readonly usage: () => ValueUsage;
  readonly space: () => Promise<DriveSpace>;
  readonly hasSnapshot: () => boolean;
  /** Moves the living values out of one file. */
  readonly collect: () => Promise<void>;
  readonly removeEmpty: () => Promise<void>;
}

const mebibyte = 1 << 20;
/**
 * What a drive with space tolerates, of dead values and of empty files. A removal costs a table.
 */
const slackBytes = 16 * mebibyte;
/** A nearly full drive pays up to so many copied bytes for a freed one. Others pay one. */
const tightCostMax = 8;
/** For a value file, and for the table after it. */
const stepBytes = 6 * mebibyte;

export class ValueCollector {
  readonly #parts: ValueCollectorParts;
  #running: Promise<void> | null = null;
  #isDue = false;
  #isClosed = false;

  constructor(parts: ValueCollectorParts) {
    this.#parts = parts;
  }

  /** After a write, and when a snapshot has closed. */
  wake(): void {
    if (this.#isClosed) return;
    this.#isDue = true;
    this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    do {
      this.#isDue = false;
      // A failed write fails the next one of the store too, which reports it.
      if (await this.#step().catch(() => false)) this.#isDue = true;
    } while (this.#isDue && !this.#isClosed);
    this.#running = null;
  }

  /** False when it has gained nothing. */
  async #step(): Promise<boolean> {
    const parts = this.#parts;
    const { liveBytes, deadBytes, emptyBytes } = parts.usage();
    const isWorthIfTight = deadBytes > liveBytes / tightCostMax;
    if (emptyBytes === 0 && !isWorthIfTight) return false;
    const { freeBytes, totalBytes } = await parts.space();
    const isTight = freeBytes < 2 * (reserveBytesOf(totalBytes) + slackBytes);
    if (emptyBytes > (isTight ? 0 : slackBytes)) {
      await parts.removeEmpty();
      return true;
    }
    // A snapshot keeps the old file, so a step takes space at first.
    const isWorth = isTight ? isWorthIfTight && !parts.hasSnapshot() : deadBytes > liveBytes + slackBytes;
    if (!isWorth || freeBytes < stepBytes) return false;
    await parts.collect();
    return parts.usage().deadBytes < deadBytes;
  }

  /** Resolves when no step is due. */
  async settled(): Promise<void> {
    await this.#running;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.settled();
  }
}
