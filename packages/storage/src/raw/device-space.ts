/**
 * The free blocks of a raw device. Only their count is kept for each area. Which ones they are
 * follows from its table, so there is no second record that could disagree.
 *
 * Invariant: a freed block gets a new owner only when both copies of the table say that it is
 * free, and all requests that could know its old owner have ended.
 */
import { assert, CfsError, Serial } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { blockBytes } from "../device/io.ts";
import { blocksIn, gapsIn, listOf } from "./extents.ts";
import type { Run } from "./extents.ts";
import type { Layout } from "./label-format.ts";
import type { Medium } from "./medium.ts";
import { AreaTables } from "./area-tables.ts";
import type { Area } from "./area-tables.ts";

/** Blocks of one area that no record has, and that are not free either. It pins the area. */
export interface Hold {
  readonly area: Area;
  readonly runs: readonly Run[];
}

export interface DeviceSpaceParts {
  readonly clock: Pick<Clock, "after">;
  readonly logger: Pick<Logger, "error">;
}

/** The frees of this time share their tables and discards, unless somebody waits for them. */
const gatherMs = 100;

export class DeviceSpace {
  readonly tables: AreaTables;
  readonly lostAreas: Set<number> = new Set();
  readonly #medium: Medium;
  readonly #layout: Layout;
  readonly #clock: DeviceSpaceParts["clock"];
  readonly #freeByArea: Uint32Array;
  readonly #holds = new Set<Hold>();
  readonly #releases = new Set<Promise<void>>();
  readonly #discards = new Serial();
  #batch: { readonly runs: Run[]; readonly discarded: Promise<void> } | null = null;
  #gathered: PromiseWithResolvers<void> | null = null;
  #cancelGathering: (() => void) | null = null;
  #freeBlocks = 0;
  #releasingBlocks = 0;

  constructor(medium: Medium, layout: Layout, { clock, logger }: DeviceSpaceParts) {
    this.#clock = clock;
    this.#medium = medium;
    this.#layout = layout;
    this.#freeByArea = new Uint32Array(layout.areaCount);
    const onLost = (area: number): void => {
      this.#add(area, -(this.#freeByArea[area] as number));
      if (this.lostAreas.has(area)) return;
      this.lostAreas.add(area);
      const fields = { device: medium.file.path, area, bytes: layout.areaBlocks * blockBytes, next: "cfs admin scrub" };
      logger.error("both tables of an area are damaged, so its fragments have to be rebuilt", fields);
    };
    this.tables = new AreaTables({
      medium,
      layout,
      onLost,
      onSummary: (area, { usedBlocks }) => this.#add(area, layout.areaBlocks - usedBlocks),
    });
  }

  /** With those that will be free in a moment. */
  get freeBlocks(): number {
    return this.#freeBlocks + this.#releasingBlocks;
  }

  #add(area: number, count: number): void {
    this.#freeByArea[area] = (this.#freeByArea[area] as number) + count;
    this.#freeBlocks += count;
  }

  /** -1 if no area has a free block. */
  #emptiest(unfit: ReadonlySet<number>): number {
    let [best, bestCount] = [-1, 0];
    for (let area = 0; area < this.#freeByArea.length; area++) {
      const count = this.#freeByArea[area] as number;
      if (count > bestCount && !unfit.has(area)) [best, bestCount] = [area, count];
    }
    return best;
  }

  /**
   * So many blocks for the container with this key, from at least one area; or NO_SPACE. One of its
   * `own` areas comes first if it has enough, so that few tables know the container.
   */
  async take(count: number, key: number, own: readonly number[], what: string): Promise<Hold[]> {
    const [holds, unfit] = [new Array<Hold>(), new Set<number>()];
    try {
      for (let left = count; left > 0 || holds.length === 0;) {
        const index = own.find((area) => (this.#freeByArea[area] as number) >= left && !unfit.has(area)) ?? this.#emptiest(unfit);
        if (left > this.freeBlocks || (index < 0 && this.#releasingBlocks === 0))
          throw new CfsError("NO_SPACE", `${what}: ${this.#medium.file.path} has ${this.freeBlocks * blockBytes} bytes free`);
        if (index < 0) {
          await this.released();
          this.#medium.mustBeSound();
          continue;
        }
        const area = await this.tables.pin(index);
        const hold = this.#holdIn(area, left, key);
        if (hold === null) unfit.add(index);
        else holds.push(hold);
        left -= blocksIn(hold?.runs ?? []);
      }
      return holds;
    } catch (reason) {
      for (const hold of holds) this.giveBack(hold);
      throw reason;
    }
  }

  /** The longest runs come first, so that few fragments lie in pieces. It takes over the pin. */
  #holdIn(area: Area, count: number, key: number): Hold | null {
    if (area.isLost || (area.records.size >= this.#layout.recordsMax && !area.records.has(key))) {
      this.tables.unpin(area);
      return null;
    }
    const runs: Run[] = [];
    for (const gap of count === 0 ? [] : this.#gapsOf(area).sort((one, other) => other.count - one.count)) {
      runs.push({ block: gap.block, count: Math.min(gap.count, count) });
      if ((count -= gap.count) <= 0) break;
    }
    const hold = { area, runs: runs.sort((one, other) => one.block - other.block) };
    this.#holds.add(hold);
    this.#add(area.index, -blocksIn(runs));
    return hold;
  }

  #gapsOf(area: Area): Run[] {
    const owned = [...area.records.values()].flatMap(({ extents }) => listOf(extents));
    const held = [...this.#holds].flatMap((hold) => (hold.area === area ? hold.runs : []));
    const gaps = gapsIn(this.#layout.runOf(area.index), [...owned, ...held]);
    assert(gaps !== null, "a block of a device has one owner");
    // The table is the truth. The count can be that of a newer copy, which has turned out damaged.
    this.#add(area.index, blocksIn(gaps) - (this.#freeByArea[area.index] as number));
    return gaps;
  }

  /** Records have the blocks now. */
  handOver(hold: Hold): void {
    assert(this.#holds.delete(hold), "a hold ends once");
    this.tables.unpin(hold.area);
  }

  giveBack(hold: Hold): void {
    this.#add(hold.area.index, blocksIn(hold.runs));
    this.handOver(hold);
  }

  /**
   * The records of a pinned area have changed, and have given up these runs. This stores the table
   * in the background, and frees the runs when the `requests` have ended too.
   */
  changed(area: Area, runs: readonly Run[] = [], requests: Iterable<Promise<unknown>> = []): void {
    const hold = { area, runs };
    area.sequence++;
    area.pinCount++;
    this.#holds.add(hold);
    this.#releasingBlocks += blocksIn(runs);
    const release: Promise<void> = this.#release(hold, Promise.allSettled(requests))
      // The medium keeps the failure, and tells each later caller. The blocks stay held.
      .catch((reason: unknown) => void CfsError.from(reason))
      .finally(() => this.#releases.delete(release));
    this.#releases.add(release);
  }

  async #release(hold: Hold, requests: Promise<unknown>): Promise<void> {
    this.#gathered ??= Promise.withResolvers();
    this.#cancelGathering ??= this.#clock.after(gatherMs, () => this.#endGathering());
    await this.#gathered.promise;
    await requests;
    await this.tables.stored(hold.area, "both");
    if (hold.runs.length > 0) await this.#discard(hold.runs);
    this.#releasingBlocks -= blocksIn(hold.runs);
    this.giveBack(hold);
  }

  #endGathering(): void {
    this.#cancelGathering?.();
    this.#gathered?.resolve();
    this.#gathered = this.#cancelGathering = null;
  }

  /** A batch grows until the one before it has ended. */
  #discard(runs: readonly Run[]): Promise<void> {
    if (this.#batch === null) {
      const batch: Run[] = [];
      const discarded = this.#discards.run(() => {
        this.#batch = null;
        return this.#medium.discard(batch);
      });
      this.#batch = { runs: batch, discarded };
    }
    for (const run of runs) this.#batch.runs.push(run);
    return this.#batch.discarded;
  }

  /** Resolves when all changes so far are stored, and their blocks free. It never rejects. */
  async released(): Promise<void> {
    this.#endGathering();
    await Promise.all(this.#releases);
  }
}
