/**
 * Brings the shards of this node, as they were at a cut, into the bucket: first their segments,
 * then their records, with the payloads that are still in the log.
 *
 * Invariants: from a cut to the end of its upload, nothing that the cut uses is freed. A set that
 * fails keeps its progress: the next stream continues each shard that has reached the bucket. A
 * shard that is being written when the roster ends is finished, if this node still leads it.
 */
import { assert, CfsError, pause, Serial } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import type { Team } from "@cfs/engine";
import { decodeSegment, lacksCopy, logRunKey, runOf, segmentKey } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { StreamEnd } from "../bucket/catalog.ts";
import { StreamWriter } from "../bucket/stream.ts";
import type { Chain } from "../bucket/stream.ts";
import { segmentsPerUpload } from "../data/uploader.ts";
import type { Uploader, UploadOrder } from "../data/uploader.ts";
import { fullness } from "../tier-context.ts";
import type { TierContext } from "../tier-context.ts";
import { hasApplied, ShardChanges } from "./shard-changes.ts";
import { ShardCut } from "./shard-cut.ts";

/** What a set builds on. A coordinator of an earlier release sends none. */
export interface Basis {
  /** The same in all attempts that continue the same chains. */
  readonly name: string;
  /** Shards whose chains begin in these streams get a snapshot, some in each set. */
  readonly staleStreams: readonly string[];
}

interface Cut {
  /** By the number of the Raft group. */
  readonly shards: ReadonlyMap<number, ShardCut>;
  readonly stream: StreamWriter;
  readonly team: Team;
  readonly atMs: number;
  readonly isSearch: boolean;
  /** The tenure of the shard whose records are being written. */
  writing: Shard | undefined;
}

export interface Shipped {
  readonly end: StreamEnd;
  /** Of the attempts that have failed, the oldest first. */
  readonly earlier?: readonly StreamEnd[];
  /** The streams that the shards of this node need. */
  readonly usedStreams: readonly string[];
}

/** So long may fast writers delay an upload. */
const politeMs = 30_000;
/** So long may a cut keep deleted data on full drives. */
const holdMs = 60_000;

function givenUp(): CfsError {
  return new CfsError("INTERRUPTED", "the upload of a set was given up");
}

export class Shipper {
  readonly #tier: TierContext;
  readonly #uploader: Uploader;
  readonly #changes: ShardChanges;
  readonly #renewedBytesMax: number;
  readonly #turns = new Serial();
  #closing = Promise.resolve();
  /** It stays after a failure, for what it has stored. */
  #stream: StreamWriter | null = null;
  #isStreamOpen = false;
  #earlier: StreamEnd[] = [];
  #basis: Basis | undefined;
  #cut: Cut | null = null;
  /** The next cut looks for all segments without a copy: earlier sets may have left some out. */
  isSearchDue = true;

  /** A set renews no further snapshot after `renewedBytesMax`. */
  constructor(tier: TierContext, uploader: Uploader, renewedBytesMax: number = 32 << 20) {
    this.#tier = tier;
    this.#uploader = uploader;
    this.#changes = new ShardChanges(tier);
    this.#renewedBytesMax = renewedBytesMax;
  }

  /** A later set may name them. */
  get streamIds(): string[] {
    return this.#stream === null ? [] : [...this.#earlier, this.#stream.end].map(({ id }) => id);
  }

  async begin(chains: readonly Chain[], basis?: Basis): Promise<void> {
    const tier = this.#tier;
    const { team, list } = tier.engine.shards;
    const isRepeated = basis !== undefined && basis.name === this.#basis?.name;
    if (!isRepeated || this.#cut?.team === team) this.drop();
    await this.#turns.ended();
    team.mustLast();
    this.drop();
    const last = isRepeated ? this.#stream : null;
    const known = new Map([...chains, ...(last?.storedChains ?? [])].map((chain) => [chain.shard, chain]));
    const own = list.flatMap(({ id, appliedIndex }) => {
      const chain = known.get(id - 1);
      return chain !== undefined && chain.index <= appliedIndex ? chain : [];
    });
    this.#stream = new StreamWriter(tier.bucket, own, (put) => tier.acrossRosters(put));
    const { usedStreams } = this.#stream;
    this.#earlier = last === null ? [] : [...this.#earlier, last.end].filter(({ id }) => usedStreams.includes(id));
    this.#basis = basis;
    this.#isStreamOpen = true;
    this.isSearchDue = true;
  }

  needsPayload(shard: Shard, index: number): boolean {
    const cut = this.#cut?.shards.get(shard.id);
    return cut !== undefined && index <= cut.index && cut.snapshot?.get(logRunKey(runOf(index))) !== null;
  }

  needs({ id }: Segment): boolean {
    // No set will name the cut of an earlier roster.
    if (this.#cut === null || this.#cut.team.isOver) return false;
    const snapshot = this.#cut.shards.get(this.#tier.engine.shards.ofSegment(id).id)?.snapshot;
    if (snapshot === undefined || snapshot === null) return snapshot === null;
    const bytes = snapshot.get(segmentKey(id));
    if (bytes === null || !lacksCopy(decodeSegment(bytes))) return false;
    if (this.#tier.clock.monotonicMs() - this.#cut.atMs > holdMs && this.#tier.fullness >= fullness.writeThrough) this.drop();
    return true;
  }

  /** Takes all shards of this node in one turn. Returns their `changeCount`. */
  async cut(basis?: Basis): Promise<number> {
    const { engine, clock } = this.#tier;
    const { team } = engine.shards;
    while (engine.shards.list.some(({ machine }) => machine.isCutting)) await pause(clock, 2);
    team.mustLast();
    this.#tier.mustBeActive();
    const stream = this.#stream;
    if (stream === null || !this.#isStreamOpen || this.#cut !== null) throw givenUp();
    if (basis?.name !== this.#basis?.name) this.#earlier = [];
    this.#basis = basis;
    const isSearch = (this.isSearchDue || this.#uploader.hasLeftOutMore) && this.#tier.settings.options.mode === "cache";
    const shards = new Map<number, ShardCut>();
    for (const shard of engine.shards.list) {
      const chain = stream.chainOf(shard.id - 1);
      const isCurrent = chain?.index === shard.appliedIndex && hasApplied(shard.machine, chain);
      if (isSearch || !isCurrent || this.#isStale(chain))
        shards.set(shard.id, new ShardCut({ changes: this.#changes, clock }, shard, chain));
    }
    this.isSearchDue = this.#uploader.hasLeftOutMore = false;
    this.#cut = { shards, stream, team, isSearch, atMs: clock.monotonicMs(), writing: undefined };
    return this.#tier.changeCount;
  }

  #isStale(chain: Chain | null): boolean {
    return this.#basis?.staleStreams.includes(chain?.ranges[0]?.stream ?? "") === true;
  }

  /** Resolves when the bucket has the cut. `isUrgent`: somebody waits for it. */
  ship(withSegments: boolean, isUrgent: () => boolean): Promise<Shipped> {
    const [cut, tier] = [this.#cut, this.#tier];
    const check = (): void => {
      const mayFinish = cut?.writing?.isLed === true && tier.settings.state === "active";
      if (!mayFinish) tier.mustBeActive();
      if (cut === null || this.#cut !== cut) throw givenUp();
      if (!mayFinish) cut.team.mustLast();
    };
    return this.#turns.run(async () => {
      try {
        check();
        assert(cut !== null, "a cut comes before its upload");
        const order = { check, isPolite: () => !isUrgent() && tier.clock.monotonicMs() - cut.atMs < politeMs };
        for (const one of cut.shards.values()) await one.open();
        if (withSegments) await this.#uploadSegments(cut, order);
        await this.#uploadRecords(cut, order);
        check();
        this.#cut = null;
        await closeSnapshots(cut);
        return { end: cut.stream.end, earlier: this.#earlier, usedStreams: cut.stream.usedStreams };
      } catch (reason) {
        if (cut !== null && this.#cut === cut) this.drop();
        throw reason;
      }
    });
  }

  async #uploadSegments({ shards, isSearch }: Cut, order: UploadOrder): Promise<void> {
    const ids = new Set<SegmentId>(this.#uploader.unreadable);
    for (const cut of shards.values()) {
      for await (const page of cut.lacking(isSearch)) {
        order.check();
        for (const id of page) ids.add(id);
        if (ids.size < segmentsPerUpload) continue;
        await this.#uploader.upload([...ids], order);
        ids.clear();
      }
    }
    await this.#uploader.upload([...ids], order);
  }

  async #uploadRecords(cut: Cut, order: UploadOrder): Promise<void> {
    const { shards, stream, team } = cut;
    const afterPage = async (): Promise<void> => (stream.isFull ? this.#uploader.pace(await stream.flush(), order) : order.check());
    let renewedBytes = 0;
    for (const [id, one] of shards) {
      order.check();
      const { addedBytes } = stream;
      if (renewedBytes < this.#renewedBytesMax && this.#isStale(stream.chainOf(id - 1))) one.chain = null;
      cut.writing = this.#basis && this.#tier.engine.shards.tenures.at(id - 1)?.shard;
      await one.write(stream, afterPage);
      if (one.chain === null) renewedBytes += stream.addedBytes - addedBytes;
      if (team.isOver) await stream.flush();
      cut.writing = undefined;
    }
    order.check();
    if (shards.size > 0 || stream.end.partCount === 0) await stream.endCut();
  }

  endRoster(): void {
    if (this.#cut?.writing === undefined) this.drop();
  }

  /** Ends the stream, and gives up the cut that is not in the bucket yet. */
  drop(): void {
    const cut = this.#cut;
    [this.#cut, this.#isStreamOpen] = [null, false];
    if (cut !== null) this.#closing = this.#turns.run(() => closeSnapshots(cut));
  }

  async close(): Promise<void> {
    this.drop();
    await Promise.all([this.#closing, this.#turns.ended()]);
  }
}

async function closeSnapshots({ shards }: Cut): Promise<void> {
  await Promise.allSettled([...shards.values()].map((cut) => cut.close()));
}
