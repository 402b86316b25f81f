/**
 * Makes consistent sets, on the coordinator: cuts all shards, has each node upload its part, and
 * then names the set in the head.
 *
 * At a cut no transaction is open, and all nodes hold their proposals back. So a set has a change
 * only together with all changes that any mount could have seen before it was sent.
 */
import { assert, CfsError, earliestMs, latestMs } from "@cfs/core";
import { RosterTurns, sumOf } from "@cfs/engine";
import { isSnapshotDue, retained } from "../bucket/catalog.ts";
import type { ConsistentSet, DrillResult, Head } from "../bucket/catalog.ts";
import { readChains } from "../bucket/stream.ts";
import { nullIfDamaged } from "../ownership.ts";
import type { CutMark, TierNode } from "../tier-node.ts";
import type { Shipped } from "./shipper.ts";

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
      (this.isStampDue || this.head.drill !== this.drill || this.#retained(this.head.sets).length < this.head.sets.length);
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

  async #beginStreams(): Promise<void> {
    const { bucket, engine } = this.#node.tier;
    const last = this.#lastSet;
    if (last === undefined || isSnapshotDue(last)) this.#base = "none";
    if (this.#base !== "streams") {
      const chains = last === undefined || this.#base === "none" ? [] : await readChains(bucket, last).catch(nullIfDamaged);
      this.#turns.mustLast();
      const byNode = Map.groupBy(chains ?? [], ({ shard }) => engine.shards.team.ownerOf(shard));
      await this.#node.callsOf.everywhere((calls, node) => calls.tierBegin(byNode.get(node) ?? []));
    }
    // Only a set that succeeds leaves streams that can go on.
    else this.#base = "set";
  }

  async #addSet(): Promise<void> {
    const node = this.#node;
    let [marks, shipped, timeMs]: [CutMark[], Shipped[], number] = [[], [], 0];
    await this.#beginStreams();
    this.#turns.mustLast();
    const callsOf = node.callsOf.pinned();
    try {
      await node.tier.engine.inspection.whileQuiet(async () => {
        try {
          await callsOf.everywhere((calls) => calls.tierHold(true));
          timeMs = latestMs(node.tier.clock);
          marks = await callsOf.everywhere((calls) => calls.tierCut());
        } finally {
          await callsOf.everywhere((calls) => calls.tierHold(false));
        }
      });
      shipped = await callsOf.everywhere((calls) => calls.tierShip());
    } catch (reason) {
      await callsOf.everywhere((calls) => calls.tierDrop());
      throw reason;
    }
    await this.#writeHead([nextSet(this.head?.sets.at(-1), shipped, timeMs)]);
    [this.mark, this.safeMs, this.#base] = [withStamp(sumOf(marks)), timeMs, "streams"];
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
  const continued = last?.streams.filter(({ id }) => used.has(id)) ?? [];
  return {
    number: (last?.number ?? 0) + 1,
    timeMs,
    streams: [...continued.filter(({ id }) => !ends.some((end) => end.id === id)), ...ends],
    nodeCount: ends.length,
    snapshot: last !== undefined && continued.length > 0 ? last.snapshot : sumOf(ends.map(({ id: _, ...size }) => size)),
  };
}
