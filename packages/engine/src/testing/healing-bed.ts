/**
 * The real healer and repairer on real states, without a log and without file data. So a test can
 * have many segments, and count the records that they cost.
 */
import { assert, silentLogger, smallBudget } from "@cfs/core";
import type { Budget, SegmentId } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { applyCommand, decodeCommand, encodeCommand, KvState, MemoryKv, rulesVersionMax, segmentKey, shardOfSegment } from "@cfs/namespace";
import type { Command, FragmentPlace, Outcome, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { SegmentStore } from "@cfs/storage";
import type { FragmentDrive, TableDrive } from "@cfs/storage";
import { Census } from "../upkeep/repair/census.ts";
import { Finder } from "../upkeep/repair/finder.ts";
import { Healer } from "../upkeep/repair/healer.ts";
import type { HealerParts } from "../upkeep/repair/healer.ts";
import { NarrowSegments } from "../upkeep/repair/narrow-segments.ts";
import { RateLimit } from "../upkeep/repair/rate-limit.ts";
import { Repairer } from "../upkeep/repair/repairer.ts";
import type { RepairerParts } from "../upkeep/repair/repairer.ts";
import { readRecords } from "../upkeep/repair/segment-lists.ts";

export interface HealingBedOptions {
  readonly drives: readonly Partial<TableDrive>[];
  readonly shardCount?: number;
  readonly rulesVersion?: number;
  readonly budget?: Budget;
}

export interface HealingWork {
  readonly finder: Finder;
  readonly repairer: Repairer;
  readonly healer: Healer;
  readonly narrow: NarrowSegments;
}

const fragmentsPerContainer = 120;
const call = (work: () => unknown): unknown => work();

function apply(state: KvState, command: Command): Outcome {
  return applyCommand(state, decodeCommand(encodeCommand(command)), { clientId: null, payloadIndex: 1, payloadOffsetBytes: 0, term: 1 });
}

export class HealingBed {
  readonly clock: ManualClock = new ManualClock({ startMs: 1_000 });
  readonly store: SegmentStore = new SegmentStore({ logger: silentLogger } as ConstructorParameters<typeof SegmentStore>[0]);
  readonly #budget: Budget;
  readonly #kvs: MemoryKv[];
  readonly #storedCounts: number[] = [];
  #segmentCount = 0;
  #searching: Promise<void> = Promise.resolve();
  list: Shard[] = [];
  work!: HealingWork;
  /** Since the last `start`. */
  readCount = 0;
  rebuild: RepairerParts["rebuild"] = async (_segment, _fragment, to) => this.placeOn(to);

  constructor({ drives, shardCount = 2, rulesVersion = rulesVersionMax, budget = smallBudget }: HealingBedOptions) {
    this.#budget = budget;
    this.#kvs = Array.from({ length: shardCount }, () => new MemoryKv());
    for (const [index, drive] of drives.entries()) this.setDrive(index, drive);
    this.start();
    const records = Array.from({ length: 64 }, (_, index) => ({ index, id: `${index}`, node: 1, state: "ok" as const }));
    for (const { id: shard, state } of this.list) {
      apply(state, { type: "format", clusterId: "test", shard, shardCount, drives: records, uid: 0, gid: 0, time: { sec: 1, nsec: 0 } });
      apply(state, { type: "raiseRules", version: rulesVersion });
    }
  }

  setDrive(index: number, change: Partial<TableDrive>, presence: FragmentDrive["presence"] = "here"): void {
    const table = [...this.store.table];
    const { node } = (table[index] = { index, node: 1, isLeaving: false, isExpected: true, ...table[index], ...change });
    this.store.setTable(table);
    this.store.addDrive({ index, node, presence, free: async () => undefined } as unknown as FragmentDrive);
  }

  /** As a new leader does: with cold caches, and workers that know nothing. */
  start(exactCountMax = 16): void {
    const { store, clock } = this;
    this.#flush();
    const list = (this.list = this.#kvs.map((kv, id) => this.#open(kv, id)));
    const ofSegment = (id: SegmentId): Shard => list[shardOfSegment(id)] as Shard;
    const segment = (id: SegmentId): Segment | null => ofSegment(id).state.segment(id);
    const shards = { list, ofSegment, segment, hasSegment: () => true, segments: readRecords.bind(null, list) };
    const common = { shards, store, clock, logger: silentLogger };
    const narrow = new NarrowSegments(common);
    const finder: Finder = new Finder({ ...common, doneCount: () => repairer.repaired + narrow.reencoded, isBusy: () => repairer.isBusy });
    const parts = {
      ...common,
      finder,
      budget: this.#budget,
      healerCount: () => 1,
      rate: new RateLimit(clock, () => Infinity),
      rates: { inBackground: (_: number, work: () => unknown) => work() },
      unnamed: { whilePlacing: call, prune: () => clock.monotonicMs() },
      worker: () => ({ run: call, noteFailure: () => undefined }),
      rebuild: (...what: Parameters<RepairerParts["rebuild"]>) => this.rebuild(...what),
      compactor: { narrow, bytesReencoded: 0, hasSpace: true },
      startRepairs: () => void (this.#searching = repairer.addDue()),
    };
    const repairer: Repairer = new Repairer(parts as unknown as RepairerParts);
    finder.exactCountMax = exactCountMax;
    this.work = { finder, repairer, narrow, healer: new Healer({ ...parts, repairer } as unknown as HealerParts) };
    this.readCount = 0;
  }

  #open(kv: MemoryKv, id: number): Shard {
    const counted: Pick<MemoryKv, "get" | "scan"> = {
      get: (key) => {
        this.readCount++;
        return kv.get(key);
      },
      scan: async (range) => {
        const page = await kv.scan(range);
        this.readCount += page.length;
        return page;
      },
    };
    const state = new KvState(counted as MemoryKv);
    return { id, state, isLed: true, turn: call, run: async (command: Command) => apply(state, command) } as unknown as Shard;
  }

  #flush(): void {
    for (const { id, state } of this.list) this.#kvs[id]?.write(state.encodeDirty());
  }

  /** It shows after the next `start`. */
  damageRecord(id: SegmentId): void {
    this.#flush();
    this.#kvs[shardOfSegment(id)]?.write([{ key: segmentKey(id), value: Uint8Array.of(0xff) }]);
  }

  placeOn(drive: number): FragmentPlace {
    const count = (this.#storedCounts[drive] = (this.#storedCounts[drive] ?? -1) + 1);
    return { drive, container: 1 + Math.floor(count / fragmentsPerContainer), offsetBytes: (count % fragmentsPerContainer) * 8192 };
  }

  /** The shards take turns. */
  get nextId(): SegmentId {
    return this.list[this.#segmentCount % this.list.length]?.state.superblock()?.nextSegment as SegmentId;
  }

  /** By default in the present layout, and on the drives that the planner chooses. */
  add(given: Partial<Pick<Segment, "k" | "m" | "places" | "fragmentBytes" | "hasOwnCode">> = {}): Segment {
    const [id, { planner }] = [this.nextId, this.store];
    const { k = 1, m = 0, fragmentBytes = 4096 } = { ...planner.layout, ...given };
    const places = given.places ?? planner.choose({ k, m }, id)?.map((drive) => this.placeOn(drive)) ?? [];
    const { state } = this.list[this.#segmentCount++ % this.list.length] as Shard;
    apply(state, {
      type: "publish",
      segment: { ...given, id, k, m, fragmentBytes, segmentBytes: k * fragmentBytes, places, chunks: [] },
      swaps: [],
    });
    const segment = state.segment(id);
    assert(segment !== null, "the segment was accepted");
    segment.liveBytes = segment.segmentBytes;
    return segment;
  }

  /** One step of the healer after so much time, and all repairs that it begins. */
  async tick(afterMs = 60_000): Promise<Census> {
    this.clock.advance(afterMs);
    await this.work.healer.tick();
    await this.#searching;
    await this.work.repairer.drain();
    this.#flush();
    return this.work.healer.census;
  }

  /** By all records. */
  async trueCensus(): Promise<Census> {
    const census = new Census(this.store.planner, false);
    for await (const segment of readRecords(this.list)) census.add(segment);
    return census;
  }
}
