/**
 * New inode numbers from the ranges that the server grants, so that creating needs no round trip.
 *
 * Each shard grants ranges of its own. Invariant: a number is given out at most once: `peek` shows
 * the next one, `take` uses it up after the command was applied. Slots (core/brand.ts): a file gets
 * the slot of its parent; a directory gets one of those that nobody but this mount uses, so that
 * other mounts can take directories over one by one. A new range is asked for when less than half
 * of the last one is left.
 *
 * The first range of a shard costs a commit, which mkdir would wait for. So only the first
 * directory that is spread goes to the shard of its name. The others follow in a round over all
 * shards, whose ranges are asked for ahead. A program that is faster than these answers uses the
 * earlier shards of the round again, once they are many enough to share its load.
 *
 * A grant waits behind the backlog of the servers, and a first range lasts only a moment. So a
 * mount that fills one shard after the other asks ahead for a whole share.
 */
import { inodeNumber, shardKeyOf } from "@cfs/core";
import type { GrantedLease, InodeNumber, Logger, Name } from "@cfs/core";
import { isSpread, shardAfter, shardOf, shardOfNewDirectory, staysWithParent } from "@cfs/namespace";
import type { FileKind } from "@cfs/namespace";
import type { Leases } from "../leases/leases.ts";
import { mustWait } from "../ports/miss.ts";
import type { Remote } from "../ports/remote.ts";
import { ShardFills, shareRecords } from "./shard-fills.ts";

interface Range {
  next: number;
  readonly end: number;
}

/** What one shard has granted. */
interface ShardNumbers {
  readonly ranges: Range[];
  left: number;
  lastRangeCount: number;
  refill: Promise<void> | null;
  /** For new directories: nobody else uses them. */
  readonly slots: number[];
  slotAt: number;
}

/** Of what the new node is made. */
export interface NewPlace {
  readonly kind: FileKind;
  readonly parent: InodeNumber;
  readonly name: Name | null;
  /** See `NewNode.beside`. */
  readonly beside?: InodeNumber | undefined;
  /** Exactly this slot, which other mounts may use too. */
  readonly slot?: number | undefined;
  /** The directory that holds `parent`. Asked only where it matters. */
  readonly above: () => InodeNumber | 0;
}

/** Ranges are asked ahead for half as many shards as directories were spread, up to so many. */
const shardsAheadMax = 16;
/** So many directories wait for a shard of their own: each may be the top of a large tree. */
const ownShardsMin = 16;
/** With so many shards the round leaves out the first one, whose changes go to every node. */
const manyShardsMin = 128;

export class InodeNumbers {
  readonly #remote: Remote;
  readonly #logger: Logger;
  readonly #leases: Pick<Leases, "allows">;
  #shards: Map<number, ShardNumbers> = new Map();
  /** Where the last directory that was spread has gone, and how many there were. */
  #round: { readonly shard: number; readonly count: number } | null = null;
  /** The shards that the round has passed. The one that was used longest ago comes first. */
  readonly #passed: Set<number> = new Set();
  /** The shard of the round that the last `peek` has tried; null if it has tried none. */
  #peekedShard: number | null = null;
  /** The shard that has had its share, if the last `peek` has sent a directory away from one. */
  #peekedFull: number | null = null;
  /** Where a full shard begins the round. It is chosen early, so that its numbers are here then. */
  #firstAway: number | null = null;
  readonly fills: ShardFills = new ShardFills();

  constructor(parts: { readonly remote: Remote; readonly logger: Logger; readonly leases: Pick<Leases, "allows"> }) {
    this.#leases = parts.leases;
    this.#remote = parts.remote;
    this.#logger = parts.logger;
  }

  /**
   * The number for a new node; not used up yet. It ends the step until its shard has granted some
   */
  peek(place: NewPlace): InodeNumber {
    const { kind, parent, beside } = place;
    const { shardCount } = this.#remote.placement;
    const home = shardOf(parent, shardCount);
    const wanted = beside === undefined ? null : shardOf(beside, shardCount);
    const isAway = beside !== undefined && wanted !== home;
    this.#peekedShard = this.#peekedFull = null;
    if (place.slot !== undefined) return nextOf(this.#ready(place.slot % shardCount), place.slot);
    if (kind === "directory" || isAway) {
      const shard = wanted ?? this.#shardFor(place, home);
      const numbers = this.#ready(wanted === null && this.#isDark(shard) ? home : shard);
      const slot = this.#freshSlot(numbers) ?? (isAway ? shardKeyOf(beside) : null);
      if (slot !== null) return nextOf(numbers, slot);
    }
    return nextOf(this.#ready(home), shardKeyOf(parent));
  }

  /** Whether a new inode of this number needs no lease of its own. */
  isInOwnSlot(ino: InodeNumber, parent: InodeNumber): boolean {
    return shardKeyOf(ino) === shardKeyOf(parent) || this.#leases.allows(shardKeyOf(ino), true);
  }

  /** Of a directory. */
  #shardFor({ parent, name, above }: NewPlace, home: number): number {
    const { placement } = this.#remote;
    const { shardCount, isScattered } = placement;
    if (shardCount === 1 || name === null) return home;
    const directory = { ino: parent, parent: above() };
    if (isScattered || staysWithParent(name)) return shardOfNewDirectory(directory, name, placement);
    if (isSpread(directory, name)) return this.#nextOfRound(() => shardOfNewDirectory(directory, name, placement));
    if (!this.fills.isHalfFull(home)) return home;
    // The name tells the mounts of a job apart.
    const first = (this.#firstAway ??= shardOfNewDirectory(directory, name, { shardCount, isScattered: true }));
    if (!this.fills.isFull(home)) return home;
    this.#peekedFull = home;
    return this.#nextOfRound(() => first);
  }

  #nextOfRound(first: () => number): number {
    const next = this.#dueShard(first);
    const standIn = this.#standInFor(next);
    if (standIn === null) this.#peekedShard = next;
    return standIn ?? next;
  }

  #dueShard(first: () => number): number {
    const { shardCount } = this.#remote.placement;
    const due = this.#round === null ? first() : shardAfter(this.#round.shard, shardCount);
    return due === 0 && shardCount >= manyShardsMin ? shardAfter(due, shardCount) : due;
  }

  /** An earlier shard of the round, while the numbers of the next one are on their way. */
  #standInFor(next: number): number | null {
    if (this.#of(next).left > 0 || this.#isDark(next) || this.#passed.size < ownShardsMin) return null;
    for (const shard of this.#passed) {
      if (this.#of(shard).left === 0 || this.#isDark(shard)) continue;
      // The first request may have failed.
      this.#askAhead(next);
      this.#pass(shard);
      return shard;
    }
    return null;
  }

  #pass(shard: number): void {
    this.#passed.delete(shard);
    this.#passed.add(shard);
  }

  #isDark(shard: number): boolean {
    return this.#remote.dark?.has(shard) === true;
  }

  #ready(shard: number): ShardNumbers {
    const numbers = this.#of(shard);
    if (numbers.left > 0) return numbers;
    // A program that has caught up with the round makes many directories, and should wait once.
    const aheadCount = shard !== this.#peekedShard ? 0 : this.#round === null ? 1 : shardsAheadMax;
    mustWait(() => {
      const refill = this.refill(shard);
      this.#askBehind(shard, aheadCount);
      return refill;
    });
  }

  /** Null when this mount has none in the shard: then the directory goes where its parent is. */
  #freshSlot(numbers: ShardNumbers): number | null {
    const { slots } = numbers;
    while (slots.length > 0) {
      numbers.slotAt = (numbers.slotAt + 1) % slots.length;
      const slot = slots[numbers.slotAt] as number;
      if (this.#leases.allows(slot, true)) return slot;
      slots.splice(numbers.slotAt, 1);
    }
    return null;
  }

  /** Slots that this mount may use and nobody else has used before. */
  addSlots(leases: readonly GrantedLease[]): void {
    for (const { key: slot } of leases) this.#of(slot % this.#remote.placement.shardCount).slots.push(slot);
  }

  /** The node with the number of the last `peek` exists now. */
  take(ino: InodeNumber): void {
    const shard = shardOf(ino, this.#remote.placement.shardCount);
    const numbers = this.#of(shard);
    const range = numbers.ranges[0] as Range;
    range.next++;
    numbers.left--;
    if (range.next === range.end) numbers.ranges.shift();
    if (numbers.left * 2 < numbers.lastRangeCount) this.#askAhead(shard);
    if (this.#peekedFull !== null && shard !== this.#peekedFull) {
      this.fills.noteLeft(this.#peekedFull, shard);
      this.#askForShare(shard);
    } else if (this.fills.isHalfFull(shard)) this.#askForShare(this.#dueShard(() => this.#firstAway ?? shard));
    this.fills.noteInode(shard);
    if (this.#peekedShard !== null) this.#advanceRound(this.#peekedShard);
  }

  #advanceRound(shard: number): void {
    const count = (this.#round?.count ?? 0) + 1;
    this.#round = { shard, count };
    this.#pass(shard);
    this.#askBehind(shard, Math.min(count / 2, shardsAheadMax));
  }

  #askBehind(shard: number, shardCount: number): void {
    for (let next = shard, ahead = 0; ahead < shardCount; ahead++) {
      next = shardAfter(next, this.#remote.placement.shardCount);
      if (this.#of(next).left === 0) this.#askAhead(next);
    }
  }

  #askForShare(shard: number): void {
    if (this.#of(shard).left < shareRecords / 2 && !this.#isDark(shard)) this.#askAhead(shard);
  }

  #askAhead(shard: number): void {
    if (this.#of(shard).refill !== null) return;
    // Whoever needs the numbers asks again, and gets the error.
    this.refill(shard).catch((reason: unknown) => this.#logger.debug("no new inode numbers yet", { reason: String(reason) }));
  }

  /** Resolves when another range is here. */
  refill(shard: number): Promise<void> {
    const numbers = this.#of(shard);
    numbers.refill ??= this.#fetch(shard, numbers);
    return numbers.refill;
  }

  /** The ranges of a lost session are void. */
  reset(): void {
    this.#shards = new Map();
    this.#passed.clear();
  }

  #of(shard: number): ShardNumbers {
    let numbers = this.#shards.get(shard);
    if (numbers === undefined) {
      numbers = { ranges: [], left: 0, lastRangeCount: 0, refill: null, slots: [], slotAt: 0 };
      this.#shards.set(shard, numbers);
    }
    return numbers;
  }

  /** After a reset nobody looks at `numbers` any more. */
  async #fetch(shard: number, numbers: ShardNumbers): Promise<void> {
    try {
      const { begin, end } = await this.#remote.takeGrant(shard);
      if (end <= begin) return;
      numbers.ranges.push({ next: begin, end });
      numbers.left += end - begin;
      numbers.lastRangeCount = end - begin;
    } finally {
      numbers.refill = null;
    }
  }
}

function nextOf({ ranges }: ShardNumbers, slot: number): InodeNumber {
  return inodeNumber((ranges[0] as Range).next, slot);
}
