/**
 * Decides what the compactor copies to free space: the emptiest segments as space gets short, and
 * small ones at any time (docs/adr/0096-garbage.md). It frees nothing itself.
 *
 * It works in rounds. On full drives a round borrows from the reserve. The next one then waits
 * until the reclaimer has freed the sources, and writers have had a chance to take the gain.
 */
import { Serial } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import type { Capacity } from "@cfs/drives";
import { deadRange, listZombies, rulesWithWasteLists, smallList, thinRange } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "../../shards/shards.ts";
import type { Compactor } from "./compactor.ts";
import type { JournalWaste } from "./journal-waste.ts";
import { segmentQueue } from "./queue-cursor.ts";
import type { ReferenceWalk } from "./reference-walk.ts";
import { ShardWaste } from "./shard-waste.ts";
import type { Offer, ShardWasteParts } from "./shard-waste.ts";
import { footprintOf, gradeMinOf, ownShareOf, sumOfLive, thinGrade, untouchedBytesOf } from "./waste-rules.ts";
import type { SpaceFigures } from "./waste-rules.ts";
import { WasteSearch } from "./waste-search.ts";

export interface GarbageCollectorParts extends ShardWasteParts {
  readonly shards: Pick<Shards, "list" | "count" | "map" | "team" | "usage" | "segment" | "hasSegment">;
  readonly compactor: Pick<Compactor, "isResting" | "compactForGain" | "hasSpace" | "segmentsPerTurn">;
  readonly journal: Pick<JournalWaste, "comingBytes" | "trim">;
  readonly walk: Pick<ReferenceWalk, "pageCount">;
  readonly capacity: Pick<Capacity, "availableBytes" | "report" | "refresh">;
  /** By all mounts of this node, since its start. */
  readonly writtenBytes: () => number;
  /** A tier makes space by eviction, and would have to upload each copy. */
  readonly canEvict: () => boolean;
  readonly isTroubled: () => boolean;
}

interface Round {
  readonly gradeMin: number;
  readonly untouchedBytes: number;
  readonly endMs: number;
  leftBytes: number;
  copiedBytes: number;
  readonly sources: SegmentId[];
}

/** A turn copies so much for each segment that the compactor takes at once. */
const segmentBytes = 2 << 20;
/** How long a round copies, when space is short and when not. The worker pauses for 500 ms. */
const [hurriedRoundMs, calmRoundMs] = [2_000, 150];
/** More than this between two steps makes a node busy. */
const quietBytes = 1 << 20;
const joinEveryMs = 15_000;
/** A writer does not wait for joins that free less. */
const joinGainBytesMin = 1 << 20;
/** A writer that waits asks again within this time. */
const wantedMs = 2_000;
/** All nodes measure the drives in this time. */
const showMs = 1_000;
/** Garbage that has not changed for so long is stuck, as behind a node that is away. */
const patienceMs = 15_000;
/** With less to spare, the copies of other nodes matter, so each turn measures the drives. */
const vagueBytes = 1 << 30;

export class GarbageCollector {
  readonly #parts: GarbageCollectorParts;
  readonly #wastes = new WeakMap<Shard, ShardWaste>();
  /** A shard has one cursor for each list. */
  readonly #looks: Serial = new Serial();
  readonly #search: WasteSearch = new WasteSearch();
  /** The last round, while it keeps much of the free space. */
  #loan: Round | null = null;
  #isCopying = false;
  #nextRoundMs = 0;
  #nextJoinMs: number;
  #wantedUntilMs = 0;
  #writtenBytes = 0;
  #lastChange = { figures: "", atMs: 0 };
  #isClosed = false;
  /** Space is short, and copies are making more. */
  isBehind = false;

  constructor(parts: GarbageCollectorParts) {
    this.#parts = parts;
    this.#nextJoinMs = this.#nowMs + joinEveryMs;
  }

  /** As `Capacity`, for decisions that a loan must not sway, such as to purge the trash early. */
  get availableBytes(): number {
    return this.#parts.capacity.availableBytes + this.#borrowedBytes;
  }

  get report(): Capacity["report"] {
    return this.#parts.capacity.report;
  }

  /** Free space that copies have taken for a few seconds. */
  get #borrowedBytes(): number {
    return this.#loan === null ? 0 : this.#loan.copiedBytes + (this.#isCopying ? this.#turnBytesMax : 0);
  }

  get #turnBytesMax(): number {
    return this.#parts.compactor.segmentsPerTurn * segmentBytes;
  }

  get #shards(): ShardWaste[] {
    return this.#parts.shards.list.map((shard) => {
      if (!this.#wastes.has(shard)) this.#wastes.set(shard, new ShardWaste(this.#parts, shard));
      return this.#wastes.get(shard) as ShardWaste;
    });
  }

  get #nowMs(): number {
    return this.#parts.clock.monotonicMs();
  }

  get #space(): SpaceFigures {
    const { shards, capacity, store } = this.#parts;
    const { k, m } = store.planner.fullLayout ?? { k: 1, m: 0 };
    const { freeBytes, drives } = capacity.report;
    const leastReserveBytes = drives.reduce((least, { reserveBytes }) => Math.min(least, reserveBytes), Number.MAX_SAFE_INTEGER);
    const ownBytes = shards.list.reduce((sum, { state }) => sum + state.usage().fragmentBytes, 0);
    const ownShare = ownShareOf(shards.list.length, shards.count, shards.team.present.length);
    return {
      usedBytes: ((ownBytes / ownShare) * k) / (k + m),
      availableBytes: capacity.availableBytes,
      freeBytes,
      reserveBytes: (leastReserveBytes * drives.length * k) / (k + m),
    };
  }

  /** Whether it takes the thin segments too, because on full drives all copies need one budget. */
  get takesThin(): boolean {
    const { shards, canEvict } = this.#parts;
    const space = this.#space;
    if (space.availableBytes > space.reserveBytes || gradeMinOf(space, true) >= thinGrade || canEvict()) return false;
    return (shards.map?.rulesVersion ?? 1) >= rulesWithWasteLists && !this.#shards.some(({ hasOld }) => hasOld);
  }

  async step(): Promise<void> {
    const { writtenBytes, canEvict, compactor, store, capacity } = this.#parts;
    // Until the drives of a node that has returned are measured, space looks shorter than it is.
    const lacksDrives = (): boolean => store.planner.isAnyAway || capacity.report.drives.length < store.planner.writable.length;
    // A copy gains nothing while a node that is away keeps a part of its source.
    // A re-encoding that lacks space waits for the collector, and so must not hold it back.
    const isTroubled = (): boolean => (this.#parts.isTroubled() && compactor.hasSpace) || lacksDrives();
    const isBusy = writtenBytes() - this.#writtenBytes > quietBytes;
    this.#writtenBytes = writtenBytes();
    if (!this.#isClosed) this.#parts.journal.trim();
    if (this.#loan !== null && !this.#isClosed) await this.#settle(this.#loan);
    if (this.#loan !== null || this.#nowMs < this.#nextRoundMs || this.#isClosed) return;

    const [space, isWanted] = [this.#space, this.isAwaited];
    const gradeMin = isWanted ? 1 : canEvict() ? thinGrade : gradeMinOf(space, isBusy || isTroubled());
    const isShort = isWanted || (!canEvict() && gradeMinOf(space, true) < thinGrade);
    const isJoinDue = isWanted || (this.#nowMs >= this.#nextJoinMs && !isTroubled());
    const graded = gradeMin < thinGrade ? await this.#emptiest(gradeMin, isShort) : [];
    const small = isJoinDue ? await this.#offers((shard) => shard.joinable()) : [];
    if (isJoinDue && small.length === 0) this.#nextJoinMs = this.#nowMs + joinEveryMs;
    this.isBehind = isShort && graded.some(({ segments }) => segments.length > 0);
    if (graded.length + small.length === 0) return;
    const untouchedBytes = untouchedBytesOf(space);
    const endMs = this.#nowMs + (isShort || space.availableBytes < space.reserveBytes ? hurriedRoundMs : calmRoundMs);
    const round: Round = { gradeMin, untouchedBytes, endMs, leftBytes: space.freeBytes - untouchedBytes, copiedBytes: 0, sources: [] };
    [this.#loan, this.#isCopying] = [round, true];
    await this.#copy(round, [...graded, ...small]).finally(() => {
      this.#isCopying = false;
      if (round.copiedBytes <= space.availableBytes / 4) this.#loan = null;
    });
  }

  async #settle({ sources, endMs }: Round): Promise<void> {
    const { shards, capacity } = this.#parts;
    const { freeBytes, reserveBytes } = this.#space;
    // Sources can stay for long. Loans on top of each other would then use the reserve up.
    const mayGoOn = this.#nowMs >= endMs + patienceMs / 2 && freeBytes > 0.75 * reserveBytes;
    if (!mayGoOn && sources.some((id) => shards.hasSegment(id) && shards.segment(id)?.liveBytes === 0)) return;
    await capacity.refresh();
    [this.#loan, this.#nextRoundMs] = [null, this.#nowMs + showMs];
  }

  #offers(ask: (shard: ShardWaste) => Promise<Offer | null>, shards: readonly ShardWaste[] = this.#shards): Promise<Offer[]> {
    return this.#looks.run(async () => {
      const offers: (Offer | null)[] = [];
      for (const shard of shards) if (!this.#isClosed) offers.push((await shard.turn(() => ask(shard))) ?? null);
      return offers.filter((offer) => offer !== null);
    });
  }

  #emptiest(gradeMin: number, isShort: boolean): Promise<Offer[]> {
    const ask = (shards: readonly ShardWaste[]): Promise<Offer[]> => this.#offers((shard) => shard.emptiest(gradeMin), shards);
    return this.isAwaited ? ask(this.#shards) : this.#search.next(this.#shards, ask, { nowMs: this.#nowMs, isShort });
  }

  /** Takes the best offer of all shards, again and again. */
  async #copy(round: Round, offers: Offer[]): Promise<void> {
    const { compactor, capacity, shards } = this.#parts;
    while (offers.length > 0 && !this.#isClosed && this.#nowMs < round.endMs) {
      const { shard, list, segments } = offers.sort((one, other) => one.gainShare - other.gainShare).pop() as Offer;
      const isJoin = list === smallList;
      const spareBytes = Math.min(round.leftBytes, capacity.report.freeBytes - round.untouchedBytes);
      const taken = firstOf(segments, Math.min(this.#turnBytesMax, spareBytes / shards.team.present.length), isJoin ? 2 : 1);
      if (taken.length === 0 || sumOfLive(taken) > spareBytes) continue;
      // Own codes avoid drives that have lost much of their reserve.
      if (round.copiedBytes > round.leftBytes && taken.some(({ hasOwnCode }) => hasOwnCode)) continue;
      const sizes = new Map(taken.map(({ id, liveBytes }) => [id, liveBytes]));
      const copied = (await shard.turn(() => compactor.compactForGain([...sizes.keys()], isJoin))) ?? [];
      if (copied.length === 0 || this.#isClosed) continue;
      const bytes = copied.reduce((sum, id) => sum + (sizes.get(id) ?? 0), 0);
      round.sources.push(...copied);
      round.copiedBytes += bytes;
      round.leftBytes -= bytes;
      if (spareBytes < vagueBytes) await capacity.refresh();
      offers.push(...(await this.#offers((one) => (isJoin ? one.joinable() : one.emptiest(round.gradeMin)), [shard])));
    }
  }

  /** A writer of any node waits for space. */
  get isAwaited(): boolean {
    return this.#nowMs < this.#wantedUntilMs;
  }

  /** A writer waits. From the next round on, each copy that frees something is made. */
  hurry(): void {
    this.#wantedUntilMs = this.#nowMs + wantedMs;
  }

  /** At most so much space will come back from this node's shards. 0: waiting is in vain. */
  async comingBytes(): Promise<number> {
    const { shards, walk } = this.#parts;
    const bytes = await this.#wasteBytes();
    const { segmentStoredBytes, segmentLiveBytes } = shards.usage();
    const figures = [
      bytes > 0,
      segmentStoredBytes,
      segmentLiveBytes,
      walk.pageCount,
      shards.list.map(({ state }) => state.derived.pass?.passed),
    ].join();
    if (figures !== this.#lastChange.figures) this.#lastChange = { figures, atMs: this.#nowMs };
    return this.#parts.journal.comingBytes() + (this.#nowMs < this.#lastChange.atMs + patienceMs ? bytes : 0);
  }

  async #wasteBytes(): Promise<number> {
    const { shards } = this.#parts;
    const { segmentStoredBytes, segmentLiveBytes, fragmentBytes } = shards.usage();
    const garbageBytes = segmentStoredBytes - segmentLiveBytes;
    const small = await this.#offers((shard) => shard.joinable());
    const paddingBytes = small.flatMap(({ segments }) => segments.slice(1)).reduce((sum, one) => sum + footprintOf(one) - one.liveBytes, 0);
    // Only one page of each list is known, and nothing counts what deleted inodes or snapshots
    // hold.
    if (paddingBytes >= joinGainBytesMin) return fragmentBytes;
    let isAny = this.#loan !== null || (await this.#offers((shard) => shard.emptiest(1))).length > 0;
    for (const shard of shards.list) {
      if (!shard.isLed) continue;
      const { state } = shard;
      const isUncounted = state.derived.isPassDue || state.versions.cuts.dropped.length > 0;
      if (isUncounted || (await listZombies(state, 0, 1)).length > 0) return fragmentBytes;
      for (const range of [deadRange, thinRange]) isAny ||= (await segmentQueue(shard, range).list(null, 1)).length > 0;
    }
    // Garbage goes with its headers, and may have a dearer code than new data.
    return isAny || this.#loan !== null ? 2 * garbageBytes + this.#borrowedBytes : 0;
  }

  close(): void {
    this.#isClosed = true;
  }
}

function firstOf(segments: readonly Segment[], bytesMax: number, countMin: number): Segment[] {
  let sumBytes = 0;
  return segments.filter(({ liveBytes }, at) => (sumBytes += liveBytes) <= bytesMax || at < countMin);
}
