/**
 * Gives back what a crash left behind: fragments that were written but never logged, and the unused
 * tails of containers.
 *
 * Only containers from before this epoch are looked at; what is used in them stands in the records
 * of segments from before that, and only gets less. All shards share the containers, so the
 * coordinator sweeps, and asks each node what its shards use. A drive that was away is looked at
 * when it is back.
 * Complete or nothing: the walk over the records of all shards must find exactly as many of these
 * segments as there are, with none dropped meanwhile, or nothing is given back and the walk is made
 * again later.
 */
import type { Logger, SegmentId } from "@cfs/core";
import type { KvState, Segment } from "@cfs/namespace";
import type { FragmentDrive, SegmentStore } from "@cfs/storage";
import { fragmentBlockBytes } from "@cfs/storage";
import type { Shards } from "../shards/shards.ts";
import type { CallsOf } from "../shards/team.ts";
import { segmentPages } from "../walk/pages.ts";

export interface SweeperParts {
  readonly shards: Pick<Shards, "list" | "ofSegment" | "team">;
  readonly store: SegmentStore;
  readonly logger: Logger;
}

interface Range {
  readonly begin: number;
  readonly end: number;
}

interface SweeperCalls {
  /** Begin and end of each range in turn, by drive and container; null when nothing is proven. */
  usedRanges(): Promise<Record<string, number[]> | null>;
}

export class Sweeper {
  readonly #callsOf: CallsOf<SweeperCalls>;
  readonly #parts: SweeperParts;
  /** Of each shard: segments below this number are from before the start. */
  readonly #newFrom: ReadonlyMap<KvState, number>;
  /** How many of them are there. */
  #oldCount: number;
  #isClosed = false;
  bytesGivenBack = 0;

  /** To be made before anything is written or dropped. */
  constructor(parts: SweeperParts) {
    this.#parts = parts;
    this.#callsOf = parts.shards.team.offer<SweeperCalls>({ usedRanges: () => this.#used() });
    const states = parts.shards.list.map(({ state }) => state);
    this.#newFrom = new Map(states.map((state) => [state, state.superblock()?.nextSegment ?? 1]));
    this.#oldCount = states.reduce((sum, state) => sum + state.usage().segments, 0);
  }

  /** The record of a segment went. */
  dropped(id: SegmentId): void {
    if (this.#isOld(this.#parts.shards.ofSegment(id).state, id)) this.#oldCount--;
  }

  #isOld(state: KvState, id: SegmentId): boolean {
    return id < (this.#newFrom.get(state) ?? 0);
  }

  close(): void {
    this.#isClosed = true;
  }

  get #drives(): FragmentDrive[] {
    const { store } = this.#parts;
    return store.driveIndexes.flatMap((index) => store.drive(index) ?? []);
  }

  /** One walk. False when it proves nothing, or has missed a drive that came back meanwhile. */
  async sweep(): Promise<boolean> {
    const { logger } = this.#parts;
    const before = new Map<FragmentDrive, readonly number[]>();
    for (const drive of this.#drives) before.set(drive, await drive.oldContainers());
    const used = await this.#callsOf.everywhere((calls) => calls.usedRanges());
    if (!used.every((ranges) => ranges !== null)) {
      logger.info("segments changed while they were counted; the search for unused space starts again later");
      return false;
    }
    for (const [drive, numbers] of before) {
      for (const number of numbers)
        await this.#sweepContainer(drive, number, rangesOf(used.flatMap((ranges) => ranges[`${drive.index}/${number}`] ?? [])));
    }
    if (this.bytesGivenBack > 0) logger.info("freed space that no segment uses", { bytes: this.bytesGivenBack });
    return this.#drives.every((drive) => before.has(drive));
  }

  /** Used ranges by drive and container; null when the walk cannot prove that it saw everything. */
  async #used(): Promise<Record<string, number[]> | null> {
    const used: Record<string, number[]> = {};
    const expected = this.#oldCount;
    let count = 0;
    for (const { state } of this.#parts.shards.list) {
      for await (const { items } of segmentPages(state, 512)) {
        for (const segment of items) {
          if (this.#isOld(state, segment.id)) count++;
          addRanges(used, segment);
        }
        if (this.#isClosed || this.#parts.shards.team.isOver) return null;
      }
    }
    return count === expected && this.#oldCount === expected ? used : null;
  }

  async #sweepContainer(drive: FragmentDrive, number: number, ranges: Range[]): Promise<void> {
    ranges.sort((a, b) => a.begin - b.begin);
    let at = 0;
    for (const { begin, end } of ranges) {
      if (begin > at) await this.#free(drive, number, at, begin);
      at = Math.max(at, end);
    }
    await drive.trim(number, at);
  }

  async #free(drive: FragmentDrive, container: number, begin: number, end: number): Promise<void> {
    await drive.free({ drive: drive.index, container, offsetBytes: begin }, end - begin);
    this.bytesGivenBack += end - begin;
  }
}

function rangesOf(bounds: readonly number[]): Range[] {
  return Array.from({ length: bounds.length / 2 }, (_, at) => ({ begin: bounds[2 * at] as number, end: bounds[2 * at + 1] as number }));
}

function addRanges(used: Record<string, number[]>, { places, fragmentBytes }: Segment): void {
  for (const { drive, container, offsetBytes } of places) {
    const bounds = (used[`${drive}/${container}`] ??= []);
    const end = offsetBytes + fragmentBytes + fragmentBlockBytes;
    if (bounds.at(-1) === offsetBytes) bounds[bounds.length - 1] = end;
    else bounds.push(offsetBytes, end);
  }
}
