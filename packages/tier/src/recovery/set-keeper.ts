/**
 * Makes consistent sets, on the coordinator: cuts all shards, has each node upload its part, and
 * then names the set in the head.
 *
 * At a cut no transaction is open, and all nodes hold their proposals back. So a set has a change
 * only together with all changes that any mount could have seen before it was sent.
 */
import { isDeepStrictEqual } from "node:util";
import { assert, CfsError, earliestMs, latestMs } from "@cfs/core";
import { RosterTurns, sumOf } from "@cfs/engine";
import { isSnapshotDue, retained } from "../bucket/catalog.ts";
import type { ConsistentSet, DrillResult, Head } from "../bucket/catalog.ts";
import { readChains, StreamWriter } from "../bucket/stream.ts";
import { nullIfDamaged } from "../ownership.ts";
import type { CutMark, TierNode } from "../tier-node.ts";
import { fold, foldedChain, streamsToFold, withFold } from "./fold.ts";
import type { Fold } from "./fold.ts";
import type { Basis, Shipped } from "./shipper.ts";

/** A late request of an earlier coordinator can replace the head, so it is read back this often. */
const headCheckMs = 60_000;

export class SetKeeper {
  readonly #node: TierNode;
  readonly #turns: RosterTurns;
  #next: Promise<void> | null = null;
  #checkedMs = 0;
  #revision = 0;
  /** How the next set begins: in the streams of the nodes, behind the last set, or with nothing. */
  #base: "streams" | "set" | "none" = "set";
  /** The next set uses it. */
  #fold: Fold | null = null;
  /** Somebody has knocked. If that is a clone, a new stamp leaves it behind for good. */
  isStampDue = false;
  /** As the store has confirmed it; null before it was read. */
  head: Head | null = null;
  /** Of the newest set of this roster. */
  mark: CutMark | null = null;
  /** Since 1970: the bucket has everything that was acknowledged before. 0 when nobody knows. */
  safeMs = 0;
  /** Why the last round failed. */
  problem: CfsError | null = null;
  /** The next round puts it into the head. */
  drill: DrillResult | null = null;

  constructor(node: TierNode) {
    this.#node = node;
    this.#turns = new RosterTurns(node.tier.engine.shards, () => this.#beginRoster());
  }

  /** All nodes have given up their streams. */
  #beginRoster(): void {
    this.mark = null;
    if (this.#base === "streams") this.#base = "set";
    this.doubt();
  }

  /** Resolves when the bucket has everything that was acknowledged before the call. */
  sync(): Promise<void> {
    return (this.#next ??= this.#turns.run(async () => {
      const { tier } = this.#node;
      this.#next = null;
      tier.mustBeActive();
      const before = this.problem;
      try {
        await this.#round();
        if (before !== null) tier.logger.info("uploads to the S3 tier work again");
        this.problem = null;
      } catch (reason) {
        tier.mustBeActive();
        this.#turns.mustLast();
        const error = CfsError.from(reason);
        if (before?.code !== error.code)
          tier.logger.warn("an upload to the S3 tier failed; the server tries again", { reason: error.message });
        if (error.code !== "INTERRUPTED") this.problem = error;
        throw error;
      }
    }));
  }

  /** The next round reads owner and head, also if nothing has changed. */
  doubt(): void {
    this.#checkedMs = Number.NEGATIVE_INFINITY;
  }

  /** The next set does not depend on earlier ones. */
  startAnew(): Promise<void> {
    return this.#turns.run(() => {
      [this.mark, this.#base] = [null, "none"];
    });
  }

  /** The next round also takes the head from the bucket. */
  forget(): Promise<void> {
    return this.#turns.run(() => {
      [this.head, this.mark, this.#base] = [null, null, "none"];
    });
  }

  /** Whether the newest set has all changes. */
  async isCurrent(): Promise<boolean> {
    const { nowMs } = this.#node.tier;
    const { changeCount } = sumOf(await this.#node.callsOf.everywhere((calls) => calls.tierMark()));
    if (changeCount === this.mark?.changeCount) this.safeMs = nowMs;
    return changeCount === this.mark?.changeCount;
  }

  async #round(): Promise<void> {
    const { tier } = this.#node;
    const { clock } = tier;
    const isCurrent = await this.isCurrent();
    const isCheckDue = this.head === null || this.problem !== null || clock.monotonicMs() - this.#checkedMs > headCheckMs;
    const isHeadStale =
      this.head !== null &&
      (this.isStampDue ||
        this.head.drill !== this.drill ||
        !isDeepStrictEqual(this.head.noticeTargets ?? [], this.#noticeTargets) ||
        this.#retained(this.head.sets).length < this.head.sets.length);
    if (isCurrent && !isCheckDue && !isHeadStale) return;
    await tier.mustOwn();
    if (isCheckDue) await this.#checkHead();
    if (!isCurrent) await this.#addSet();
    else if (isHeadStale) await this.#writeHead([]);
  }

  async #checkHead(): Promise<void> {
    const { bucket, host, clock, logger } = this.#node.tier;
    const found = await bucket.readHead(host.clusterId).catch((reason: unknown) => {
      if (CfsError.from(reason).code !== "CORRUPT" || (this.head === null && this.problem?.code !== "CORRUPT")) throw reason;
      logger.error("both copies of the head in the bucket are damaged; the server writes new ones");
      return null;
    });
    if (this.head === null && found !== null) {
      [this.head, this.drill, this.#revision] = [found, found.drill, found.revision];
      this.safeMs = this.#lastSet?.timeMs ?? 0;
    }
    // After a failure this small write finds out whether a cut is worth its cost.
    if (found === null || this.problem !== null || found.epoch !== this.head?.epoch || found.revision !== this.head.revision)
      await this.#writeHead([]);
    if (this.problem?.code === "UNREACHABLE" || this.problem?.code === "ACCESS_DENIED") this.problem = null;
    this.#checkedMs = clock.monotonicMs();
  }

  /** The newest set, if it is an earlier state of this cluster. */
  get #lastSet(): ConsistentSet | undefined {
    const set = this.head?.sets.at(-1);
    return set?.number === this.head?.foreignSet ? undefined : set;
  }

  /** Sets go on meanwhile. The collector must not, because no set names the new stream yet. */
  async foldIfDue(): Promise<void> {
    const { tier } = this.#node;
    const last = this.#lastSet;
    const sources = last === undefined || this.#fold !== null || this.#base === "none" ? [] : streamsToFold(last);
    if (last === undefined || sources.length === 0) return;
    const target = new StreamWriter(tier.bucket, [], (put) => tier.acrossRosters(() => (tier.mustBeActive(), put())));
    const folded = await readChains(tier.bucket, last)
      .then((chains) => fold(tier.bucket, sources, chains, target))
      .catch(nullIfDamaged);
    if (folded === null) return this.startAnew();
    await this.#turns.run(() => {
      [this.#fold, this.mark] = [folded, null];
    });
  }

  /** Returns the set that the streams continue. */
  async #beginStreams(): Promise<{ readonly last: ConsistentSet | undefined; readonly basis: Basis }> {
    const { bucket, engine, hasQueues } = this.#node.tier;
    let last = this.head?.sets.at(-1);
    const isDue = last !== undefined && last.staleCount === undefined && isSnapshotDue(last);
    // Nodes of earlier releases renew only all snapshots at once.
    if (this.#lastSet === undefined || (isDue && !hasQueues)) this.#base = "none";
    last = last && isDue ? { ...last, staleCount: last.streams.length } : last;
    const folded = last?.staleCount === undefined ? this.#fold : null;
    last = last && folded ? withFold(last, folded) : last;
    const isGoingOn = this.#base === "streams" && !isDue && folded === null;
    // Only a set that succeeds leaves streams that can go on.
    if (this.#base === "streams") this.#base = "set";
    const chains = last === undefined || isGoingOn || this.#base === "none" ? [] : await readChains(bucket, last).catch(nullIfDamaged);
    if (chains === null) this.#base = "none";
    const name = [this.#base, last?.number, last?.timeMs, last?.streams.at(-1)?.id, folded?.end.id].join();
    const basis = { name, staleStreams: last?.streams.slice(0, last.staleCount ?? 0).map(({ id }) => id) ?? [] };
    if (isGoingOn) return { last, basis };
    this.#turns.mustLast();
    const given = (chains ?? []).map((chain) => (folded === null ? chain : foldedChain(chain, folded)));
    const byNode = Map.groupBy(given, ({ shard }) => engine.shards.team.ownerOf(shard));
    await this.#node.callsOf.everywhere((calls, node) => calls.tierBegin(byNode.get(node) ?? [], basis));
    return { last, basis };
  }

  async #addSet(): Promise<void> {
    const node = this.#node;
    let [marks, shipped, timeMs]: [CutMark[], Shipped[], number] = [[], [], 0];
    const { last, basis } = await this.#beginStreams();
    this.#turns.mustLast();
    const callsOf = node.callsOf.pinned();
    try {
      await node.tier.engine.inspection.whileQuiet(async () => {
        try {
          await callsOf.everywhere((calls) => calls.tierHold(true));
          timeMs = latestMs(node.tier.clock);
          marks = await callsOf.everywhere((calls) => calls.tierCut(basis));
        } finally {
          await callsOf.everywhere((calls) => calls.tierHold(false));
        }
      });
      shipped = await callsOf.everywhere((calls) => calls.tierShip());
    } catch (reason) {
      await callsOf.everywhere((calls) => calls.tierDrop());
      throw reason;
    }
    const set = nextSet(last, shipped, timeMs);
    const named = new Set(set.streams.map(({ id }) => id));
    assert(
      shipped.every(({ usedStreams }) => usedStreams.every((id) => named.has(id))),
      "a set names all streams of its chains",
    );
    await this.#writeHead([set]);
    this.#fold = null;
    [this.mark, this.safeMs, this.#base] = [withStamp(sumOf(marks)), timeMs, "streams"];
  }

  get #noticeTargets(): NonNullable<Head["noticeTargets"]> {
    return this.#node.tier.host.noticeTargets?.() ?? [];
  }

  #retained(sets: readonly ConsistentSet[]): ConsistentSet[] {
    const { clock, settings } = this.#node.tier;
    return retained(sets, earliestMs(clock), settings.options.retentionMs, latestMs(clock));
  }

  async #writeHead(added: readonly ConsistentSet[]): Promise<void> {
    const { tier } = this.#node;
    const { shards } = this.#turns;
    const sets = this.#retained([...(this.head?.sets ?? []), ...added]);
    assert(sets.at(-1) === (added.at(-1) ?? this.head?.sets.at(-1)), "the newest set never expires");
    this.isStampDue = false;
    const stamp = await tier.ownership.stamp(++this.#revision);
    this.mark &&= withStamp(this.mark);
    const head = {
      epoch: shards.team.epoch,
      ...stamp,
      foreignSet: this.head?.foreignSet ?? 0,
      shardCount: shards.count,
      options: tier.settings.options,
      sets,
      drill: this.drill,
      noticeTargets: this.#noticeTargets,
    };
    // The upload may have taken hours.
    await tier.mustOwn();
    await shards.first.confirm();
    shards.team.mustLast();
    tier.mustBeActive();
    await tier.bucket.writeHead(tier.host.clusterId, head);
    this.head = head;
  }
}

/** The entry of a stamp is no change that the bucket needs. */
function withStamp(mark: CutMark): CutMark {
  return { ...mark, changeCount: mark.changeCount + 1 };
}

export function nextSet(last: ConsistentSet | undefined, shipped: readonly Shipped[], timeMs: number): ConsistentSet {
  const used = new Set(shipped.flatMap(({ usedStreams }) => usedStreams));
  const ends = shipped.map(({ end }) => end);
  const grown = shipped.flatMap(({ earlier = [] }) => earlier);
  // A stream that has grown keeps its place.
  const before = new Map([...(last?.streams ?? []), ...grown].map((stream) => [stream.id, stream]));
  for (const { id } of ends) before.delete(id);
  const streams = [...[...before.values()].filter(({ id }) => used.has(id)), ...ends];
  const oldCount = last?.streams.slice(0, last.staleCount).filter(({ id }) => used.has(id)).length ?? 0;
  return {
    number: (last?.number ?? 0) + 1,
    timeMs,
    streams,
    nodeCount: ends.length,
    snapshot: last !== undefined && oldCount > 0 ? last.snapshot : sumOf(streams.map(({ id: _, ...size }) => size)),
    ...(last?.staleCount !== undefined && oldCount > 0 && { staleCount: oldCount }),
  };
}
