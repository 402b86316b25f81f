/**
 * Keeps one copy of the state quick while it changes: gives it the shape for its size, and has the
 * tombstones compacted that scans keep passing, as at the head of a queue.
 *
 * Invariant: nothing here changes an entry, so a step that fails is only left out.
 */
import { lstat } from "node:fs/promises";
import { join } from "node:path";
import { inParallel } from "@cfs/core";
import type { KvKey } from "@cfs/namespace";
import type { Rocks } from "@cfs/native";

import { compactionTables, shapeOptions } from "./rocks-options.ts";
import type { Shape } from "./rocks-options.ts";
import type { DriveSpace } from "./value-collector.ts";

export interface RocksTunerParts {
  readonly db: Pick<Rocks, "setOptions" | "suggestCompaction">;
  readonly shapeFor: (tableBytes: number) => Shape;
  readonly space: () => Promise<DriveSpace>;
  /** Makes a table of the write buffer. */
  readonly flush: () => Promise<void>;
}

/** A scan passes so many in about a millisecond. */
const harmlessTombstones = 4096;
/** A compaction is due when scans have wasted about its time, which grows with the tables. */
const fileBytesPerTombstone = 2;

/** Before the database is open. It reports a table that is missing itself. */
export async function tableBytesIn(directory: string, names: readonly string[]): Promise<number> {
  let tableBytes = 0;
  const tables = names.filter((name) => name.endsWith(".sst"));
  await inParallel(tables, 4, async (name) => {
    const info = await lstat(join(directory, name)).catch(() => null);
    tableBytes += info?.size ?? 0;
  });
  return tableBytes;
}

export class RocksTuner {
  readonly #parts: RocksTunerParts;
  #passedCount = 0;
  #running: Promise<void> | null = null;
  shape: Shape;

  constructor(parts: RocksTunerParts, shape: Shape) {
    this.#parts = parts;
    this.shape = shape;
  }

  /** The shape shrinks only at a start, so a size at a border does not change it to and fro. */
  noteTables(tableBytes: number): void {
    const shape = this.#parts.shapeFor(tableBytes);
    if (shape.fileBytes <= this.shape.fileBytes) return;
    this.#withSpace(shape, () => this.#parts.db.setOptions(shapeOptions((this.shape = shape))));
  }

  /** A range is picked as often as it causes waste, so one count serves for all. */
  noteTombstones(count: number, begin: KvKey, end: KvKey): void {
    if (count <= harmlessTombstones) return;
    this.#passedCount += count;
    if (this.#passedCount * fileBytesPerTombstone < this.shape.fileBytes) return;
    this.#passedCount = 0;
    this.#withSpace(this.shape, async () => {
      await this.#parts.flush();
      await this.#parts.db.suggestCompaction(begin, end);
    });
  }

  #withSpace({ fileBytes }: Shape, step: () => Promise<void>): void {
    this.#running ??= this.#parts
      .space()
      .then(({ freeBytes }) => (freeBytes > 2 * compactionTables * fileBytes ? step() : undefined))
      // The next write of the store reports a drive that fails.
      .catch(() => undefined)
      .finally(() => (this.#running = null));
  }

  async settled(): Promise<void> {
    await this.#running;
  }
}
