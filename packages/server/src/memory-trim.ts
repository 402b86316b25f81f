/**
 * Keeps the process small: has the allocator give free memory back when the process has grown.
 *
 * A burst of small writes passes through some buffers of 4 KiB for each file (message, state, three copies of RocksDB). They are freed at once, but
 * the allocator keeps the holes between them, up to 150 MiB. Between two looks nothing is done unless the process grew.
 */
import { Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";

export interface MemoryTrimParts {
  readonly clock: Pick<Clock, "after">;
  readonly logger: Pick<Logger, "warn">;
  /** Throws where /proc cannot be read, for example without a free descriptor. */
  readonly residentBytes: () => number;
  /** Gives free memory back. */
  readonly trim: () => Promise<unknown>;
}

const intervalMs = 250;
/** Growth since the last time that is worth the milliseconds it costs. */
const growthBytes = 16 << 20;
/** A trim takes the longer the larger the process is, and a large cache grows for a long time. */
const growthShare = 1 / 32;

export class MemoryTrim {
  readonly #parts: MemoryTrimParts;
  #floorBytes: number;
  readonly #looks: Periodic;

  constructor(parts: MemoryTrimParts) {
    this.#parts = parts;
    this.#floorBytes = this.#resident() ?? 0;
    this.#looks = new Periodic(parts, { intervalMs, failure: "the allocator did not free memory" }, () => this.#look());
    this.#looks.start();
  }

  #resident(): number | null {
    try {
      return this.#parts.residentBytes();
    } catch {
      return null;
    }
  }

  #look(): void | Promise<void> {
    const bytes = this.#resident() ?? this.#floorBytes;
    this.#floorBytes = Math.min(this.#floorBytes, bytes);
    if (bytes >= this.#floorBytes + Math.max(growthBytes, growthShare * this.#floorBytes)) return this.#trim();
  }

  async #trim(): Promise<void> {
    try {
      await this.#parts.trim();
    } finally {
      this.#floorBytes = this.#resident() ?? this.#floorBytes;
    }
  }

  close(): Promise<void> {
    return this.#looks.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
