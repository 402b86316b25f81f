/**
 * Gives back what a crash left behind: fragments that were written but never logged, and the unused
 * tails of containers.
 *
 * All shards share the containers, so the coordinator sweeps, once in each roster:
 *
 *   seal     each drive names containers in which nothing is stored any more
 *   settle   each leader sees to it that what it has stored so far has its record, or never gets one
 *   confirm  it still leads, so a later leader stores only behind the seal
 *   walk     it reports what its records use
 *
 * Invariant: from the confirmation on, what records use in sealed containers only gets less. So the
 * result stays true, however late it is used. A drive that was away is looked at when it is back.
 * Complete or nothing: each walk must find as many segments as its shard counts.
 */
import { assert, CfsError, errnoByCode, inParallel } from "@cfs/core";
import type { Logger, SegmentId } from "@cfs/core";
import { shardOfSegment } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { FragmentDrive, SegmentStore, ShardTerm } from "@cfs/storage";
import { fragmentBlockBytes } from "@cfs/storage";
import { smallClusterNodesMax } from "../../io/placement/drive-table.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf, Team } from "../../shards/team.ts";
import { segmentPages } from "../../shards/walk/pages.ts";
import type { UnnamedSegments } from "../../io/write/unnamed-segments.ts";

export interface SweeperParts {
  readonly shards: Pick<Shards, "list" | "map" | "team" | "offer">;
  readonly store: SegmentStore;
  readonly unnamed: Pick<UnnamedSegments, "settle" | "watch">;
  /** A node does not answer, and its grace time is not over. */
  readonly isNodeAway?: () => boolean;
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

const drivesInParallel = 8;

export class Sweeper {
  readonly #callsOf: CallsOf<SweeperCalls>;
  readonly #parts: SweeperParts;
  /** One for each walk that is under way. */
  readonly #dropWatchers = new Set<(id: SegmentId) => void>();
  #isClosed = false;
  bytesGivenBack = 0;

  constructor(parts: SweeperParts) {
    this.#parts = parts;
    this.#callsOf = parts.shards.offer<SweeperCalls>({ usedRanges: () => this.#used() });
  }

  /** The record of a segment went. */
  dropped(id: SegmentId): void {
    for (const watcher of this.#dropWatchers) watcher(id);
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
    const { shards, isNodeAway, logger } = this.#parts;
    // A sweep wakes all shards, and the return of the node begins one anyway.
    if ((shards.map?.nodes.length ?? 0) > smallClusterNodesMax && isNodeAway?.() === true) return false;
    const { team } = shards;
    const callsOf = this.#callsOf.pinned();
    const before = new Map<FragmentDrive, readonly number[]>();
    await inParallel(this.#drives, drivesInParallel, async (drive) => void before.set(drive, await drive.oldContainers(termOf(team))));
    const used = await callsOf.everywhere((calls) => calls.usedRanges());
    if (!used.every((ranges) => ranges !== null)) {
      logger.info("segments changed while they were counted; the search for unused space starts again later");
      return false;
    }
    assert(used.length === team.nodes.length, "each shard has reported what it uses");
    const beforeBytes = this.bytesGivenBack;
    for (const [drive, numbers] of before) {
      for (const number of numbers)
        await this.#sweepContainer(team, drive, number, rangesOf(used.flatMap((ranges) => ranges[`${drive.index}/${number}`] ?? [])));
    }
    if (this.bytesGivenBack > beforeBytes) logger.info("freed space that no segment uses", { bytes: this.bytesGivenBack - beforeBytes });
    return this.#drives.every((drive) => before.has(drive));
  }

  /** Used ranges by drive and container; null when the walk cannot prove that it saw everything. */
  async #used(): Promise<Record<string, number[]> | null> {
    const used: Record<string, number[]> = {};
    const { unnamed } = this.#parts;
    const { team, list } = this.#parts.shards;
    await unnamed.settle(() => this.#mustLast(team));
    await Promise.race([team.over, Promise.all(list.map((shard) => this.confirm(shard)))]);
    this.#mustLast(team);
    for (const shard of list) if (!(await this.#walk(shard, used))) return null;
    return used;
  }

  #mustLast(team: Team): void {
    team.mustLast();
    if (this.#isClosed) throw new CfsError("AGAIN", "the engine closes");
  }

  /**
   * This node still leads, and its earlier proposals are applied. That takes an entry, because a
   * read may trust a lease. The simulator plants a bug here.
   */
  async confirm(shard: Shard): Promise<void> {
    const isAlone = (this.#parts.shards.map?.nodes.length ?? 0) < 2;
    // This command changes nothing.
    if (!isAlone || shard.isProposing) await shard.run({ type: "refuse", errno: errnoByCode.IO });
  }

  /** True if each segment that the shard counts at the start was found, or dropped before that. */
  async #walk(shard: Shard, used: Record<string, number[]>): Promise<boolean> {
    const { id: group, state } = shard;
    const [expected, newFrom] = [state.usage().segments, state.superblock()?.nextSegment ?? 1];
    const [late, droppedAhead] = [new Set<SegmentId>(), new Set<SegmentId>()];
    const isCounted = (id: SegmentId): boolean => id < newFrom && shardOfSegment(id) === group - 1 && !late.has(id);
    let [count, lastId] = [0, 0];
    const onDropped = (id: SegmentId): void => void (id > lastId && isCounted(id) && droppedAhead.add(id));
    using stack = new DisposableStack();
    // Segments get their records in another order than their numbers.
    stack.use(this.#parts.unnamed.watch((id) => void (isCounted(id) && late.add(id))));
    this.#dropWatchers.add(onDropped);
    stack.defer(() => this.#dropWatchers.delete(onDropped));
    for await (const { items } of segmentPages(state, 512)) {
      for (const segment of items) {
        lastId = segment.id;
        droppedAhead.delete(segment.id);
        if (isCounted(segment.id)) count++;
        addRanges(used, segment);
      }
      if (this.#isClosed || !shard.isLed) return false;
    }
    return count + droppedAhead.size === expected;
  }

  async #sweepContainer(team: Team, drive: FragmentDrive, number: number, ranges: Range[]): Promise<void> {
    // The next roster has a sweep of its own.
    this.#mustLast(team);
    ranges.sort((a, b) => a.begin - b.begin);
    let at = 0;
    for (const { begin, end } of ranges) {
      if (begin > at) await this.#free(team, drive, number, at, begin);
      at = Math.max(at, end);
    }
    await drive.trim(number, at, termOf(team));
  }

  async #free(team: Team, drive: FragmentDrive, container: number, begin: number, end: number): Promise<void> {
    await drive.free({ drive: drive.index, container, offsetBytes: begin }, end - begin, termOf(team));
    this.bytesGivenBack += end - begin;
  }
}

function termOf({ self, epoch, isCoordinator }: Team): ShardTerm {
  assert(isCoordinator, "only the coordinator seals and sweeps");
  return { shard: 0, node: self, term: epoch };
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
