/**
 * The tables of a raw device: a few in memory, and each twice on the device.
 *
 * A **round** writes the older copy of a table, and flushes. So a power cut can tear only that one.
 * Rounds go on until both copies have each change.
 * Invariant: whoever gets an area from here finds in both copies what it had when it was read.
 */
import { allEnded, inParallel } from "@cfs/core";
import { blockBytes } from "../device/io.ts";
import { ContainerIndex } from "./container-index.ts";
import type { Layout } from "./label-format.ts";
import type { Medium } from "./medium.ts";
import { encodeTable, summaryOf } from "./area-format.ts";
import type { AreaRecord, AreaSummary, AreaTable } from "./area-format.ts";
import { readArea, surveyAreas } from "./area-reading.ts";

export class Area implements AreaTable {
  readonly index: number;
  records: Map<number, AreaRecord> = new Map();
  sequence = 0;
  /** The sequence that each copy has on stable storage. */
  copies: [number, number] = [0, 0];
  /** Of its table, as last read or written. */
  blockCount = 1;
  /** Both copies are damaged. It has no records, and nothing is written to it any more. */
  isLost = false;
  pinCount = 0;
  loaded: Promise<void> | null = null;
  round: Promise<void> | null = null;

  constructor(index: number) {
    this.index = index;
  }
}

export interface AreaTablesParts {
  readonly medium: Medium;
  readonly layout: Layout;
  /** Hears once of each area, before `open` resolves. */
  readonly onSummary: (area: number, summary: AreaSummary) => void;
  readonly onLost: (area: number) => void;
}

/** Tables that nobody uses stay in memory up to this size. There they take six times as much. */
const idleBlocksMax = 128;
const repairsMax = 32;

export class AreaTables {
  readonly index: ContainerIndex = new ContainerIndex();
  readonly #parts: AreaTablesParts;
  readonly #pinned = new Map<number, Area>();
  /** The one that was used last comes last. */
  readonly #idle = new Map<number, Area>();
  #idleBlocks = 0;

  constructor(parts: AreaTablesParts) {
    this.#parts = parts;
  }

  async open(): Promise<void> {
    const { medium, layout, onSummary } = this.#parts;
    const enter = (area: number, summary: AreaSummary): void => {
      for (const key of summary.keys) this.index.add(key, area);
      onSummary(area, summary);
    };
    // After a kill, what is read may be only in the cache of the device.
    await medium.flush();
    await inParallel(await surveyAreas(medium, layout, enter), repairsMax, async (index) => {
      const area = await this.pin(index);
      if (!area.isLost) enter(index, summaryOf(area));
      this.unpin(area);
    });
  }

  /** The area stays in memory until `unpin`. Whoever changes it keeps a pin until it is stored. */
  async pin(index: number): Promise<Area> {
    const area = this.#pinned.get(index) ?? this.#takeIdle(index) ?? new Area(index);
    this.#pinned.set(index, area);
    area.pinCount++;
    try {
      await (area.loaded ??= this.#load(area));
      return area;
    } catch (reason) {
      if (--area.pinCount === 0) this.#pinned.delete(index);
      throw reason;
    }
  }

  unpin(area: Area): void {
    if (--area.pinCount > 0) return;
    this.#pinned.delete(area.index);
    this.#idle.set(area.index, area);
    this.#idleBlocks += area.blockCount;
    for (const index of this.#idle.keys()) {
      if (this.#idleBlocks <= idleBlocksMax || index === area.index) break;
      this.#takeIdle(index);
    }
  }

  #takeIdle(index: number): Area | undefined {
    const area = this.#idle.get(index);
    this.#idle.delete(index);
    this.#idleBlocks -= area?.blockCount ?? 0;
    return area;
  }

  async #load(area: Area): Promise<void> {
    const { medium, layout, onLost } = this.#parts;
    // After a failure, the device may lack changes that requests have seen.
    medium.mustBeSound();
    const { table, copies, blockCount } = await readArea(medium, layout, area.index);
    if (table === null) {
      area.isLost = true;
      return onLost(area.index);
    }
    Object.assign(area, table, { copies, blockCount });
    await this.stored(area, "both");
  }

  /** Resolves when one copy, or both, have all changes so far on stable storage. */
  async stored(area: Area, copies: "one" | "both"): Promise<void> {
    const [{ sequence }, reached] = [area, copies === "one" ? Math.max : Math.min];
    while (reached(...area.copies) < sequence) await (area.round ??= this.#round(area).finally(() => (area.round = null)));
  }

  /** The same for those of these areas that are being changed. Default: for all. */
  allStored(copies: "one" | "both", indexes: Iterable<number> = this.#pinned.keys()): Promise<void> {
    const areas = Array.from(indexes, (index) => this.#pinned.get(index)).filter((area) => area !== undefined);
    return allEnded(areas.map((area) => this.stored(area, copies)));
  }

  async #round(area: Area): Promise<void> {
    const { medium, layout } = this.#parts;
    const [{ index, sequence }, copy] = [area, area.copies[0] <= area.copies[1] ? 0 : 1] as const;
    const bytes = encodeTable(layout, index, area);
    const writes = [medium.write(layout.firstBlockOf(index, copy), bytes.subarray(0, blockBytes))];
    if (bytes.length > blockBytes) writes.push(medium.write(layout.secondBlockOf(index, copy), bytes.subarray(blockBytes)));
    area.blockCount = bytes.length / blockBytes;
    await allEnded(writes);
    await medium.flush();
    area.copies[copy] = sequence;
  }
}
