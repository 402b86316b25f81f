/**
 * The real reclaimer on a real state, with drives that only note what they free, and a clock that
 * stands still while there is work. So tests can count records for gigabytes of deletes.
 */
import { assert, CfsError, inodeNumber, rootInode, silentLogger, smallBudget, systemClock } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Name, SegmentId } from "@cfs/core";
import { applyCommand, checkState, KeySpace, KvState, MemoryKv, regionBytes, rulesVersionMax } from "@cfs/namespace";
import type { Command, Outcome, Problem, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { SegmentStore } from "@cfs/storage";
import { Reclaimer } from "../upkeep/reclaim/reclaimer.ts";
import { ReferenceWalk } from "../upkeep/reclaim/reference-walk.ts";
import { SegmentProof } from "../upkeep/reclaim/segment-proof.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const clientId = "000102030405060708090a0b0c0d0e0f" as ClientId;
const segmentBytes = 2 * regionBytes;

export class FreeingBed {
  /** These three count from the last restart. */
  readCount = 0;
  commandCount = 0;
  firstFreeReadCount: number | null = null;
  nowMs = 0;
  readonly kv: KeySpace = new KeySpace(Object.assign(new MemoryKv(), { onRead: (count: number) => void (this.readCount += count) }), "");
  readonly freed: Set<SegmentId> = new Set();
  /** The drive of each left place that was freed. */
  readonly freedPlaces: number[] = [];
  /** Their frees fail. */
  readonly failing: Set<SegmentId> = new Set();
  readonly failures: CfsError[] = [];
  readonly away: Set<number> = new Set();
  readonly removed: Set<number> = new Set();
  isHeld: (segment: Segment) => boolean = () => false;
  state: KvState = new KvState(this.kv);
  shard!: Shard;
  walk!: ReferenceWalk;
  reclaimer!: Reclaimer;
  #inodeCount = 1;

  constructor(version: number = rulesVersionMax) {
    const drives = [0, 1, 2].map((index) => ({ index, id: `drive${index}`, node: 1, state: "ok" as const }));
    this.must({ type: "format", clusterId: "test", shard: 0, shardCount: 1, drives, uid: 0, gid: 0, time: change.time });
    this.must({ type: "raiseRules", version });
    this.must({ type: "openSession", clientId });
    this.must({ type: "grantInodes", clientId, count: 100_000 });
    this.restart();
  }

  must(command: Command): Outcome {
    const outcome = applyCommand(this.state, command, { clientId: null, payloadIndex: null });
    assert(outcome.errno === 0, `${command.type} succeeds`);
    this.commandCount++;
    return outcome;
  }

  /** Only the store is left. */
  restart(): void {
    this.kv.write(this.state.encodeDirty());
    // In a large delete, a record leaves its cache between two uses.
    const state = (this.state = new KvState(this.kv, { regions: 64, segments: 64, others: 64 }));
    [this.readCount, this.commandCount, this.firstFreeReadCount] = [0, 0, null];
    const run = async (command: Command): Promise<Outcome> => this.must(command);
    const led = { id: 1, state, isLed: true, run, commit: run, mustLead: () => undefined, turn: (work: () => unknown) => work() };
    const shard = (this.shard = Object.defineProperty(led, "appliedIndex", { get: () => this.commandCount }) as unknown as Shard);
    const clock: Clock = { ...systemClock(), monotonicMs: () => this.nowMs };
    const parts = { shards: { list: [shard], ofSegment: () => shard }, store: this.#newStore(), clock, logger: silentLogger };
    this.walk = new ReferenceWalk({ ...parts, availableBytes: () => 0 });
    this.reclaimer = new Reclaimer({
      ...parts,
      proof: new SegmentProof({ ...parts, walk: this.walk }),
      budget: smallBudget,
      heirOf: () => null,
      onDropped: () => undefined,
      onFailure: (error) => void this.failures.push(error),
      isHeld: (segment) => this.isHeld(segment),
      isRemoved: (drive) => this.removed.has(drive),
    });
  }

  #newStore(): SegmentStore {
    const store: Partial<SegmentStore> = {
      isAway: (drive) => this.away.has(drive),
      isHere: (drive) => !this.away.has(drive),
      isStored: async () => true,
      tableBytes: () => Promise.reject(new CfsError("IO", "these drives have no tables")),
      freeJoined: async (fragments) => void this.freedPlaces.push(...fragments.map(({ place }) => place.drive)),
      freeAll: async (...segments) => {
        if (segments.some(({ id }) => this.failing.has(id))) throw new CfsError("IO", "a container is damaged");
        this.firstFreeReadCount ??= this.readCount;
        for (const { id } of segments) this.freed.add(id);
      },
    };
    return store as SegmentStore;
  }

  /** Each segment fills two regions. */
  file(segmentCount: number): InodeNumber {
    const ino = inodeNumber(++this.#inodeCount, 0);
    const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
    this.must({ type: "makeNode", parent: rootInode, name: `${ino}` as Name, ino, ...node, ...change });
    const write = { type: "write", ino, lengthBytes: segmentBytes, setTimes: true, killSetId: false, spill: false, ...change } as const;
    const chunks = [{ storedOffsetBytes: 0, storedBytes: segmentBytes, rawBytes: segmentBytes, codec: 0 }];
    for (let at = 0; at < segmentCount; at++) {
      const id = this.state.superblock()?.nextSegment as SegmentId;
      const places = [0, 1].map((drive) => ({ drive, container: id, offsetBytes: 0 }));
      const extents = [{ lengthBytes: segmentBytes, source: { kind: "chunk", segment: id, chunkIndex: 0, rawOffsetBytes: 0 } as const }];
      const segment = { id, k: 1, m: 1, fragmentBytes: segmentBytes, segmentBytes, places, chunks };
      this.must({
        type: "writeSegment",
        segment,
        writes: [{ ...write, offsetBytes: at * segmentBytes, source: { kind: "extents", extents } }],
      });
    }
    return ino;
  }

  clone(source: InodeNumber, target: InodeNumber = this.file(0)): InodeNumber {
    const lengthBytes = this.state.inode(source)?.sizeBytes ?? 0;
    this.must({ type: "copyRange", source, sourceOffsetBytes: 0, target, targetOffsetBytes: 0, lengthBytes, ...change });
    return target;
  }

  remove(ino: InodeNumber): void {
    this.must({ type: "unlink", parent: rootInode, name: `${ino}` as Name, directory: false, ...change });
  }

  /** As the workers would run. */
  async pass(seconds: number): Promise<void> {
    for (const endMs = this.nowMs + 1000 * seconds; this.nowMs < endMs;) {
      this.kv.write(this.state.encodeDirty());
      if (!(await this.reclaimer.round())) this.nowMs += 500;
      await this.walk.walkIfDue();
    }
  }

  problems(): Promise<Problem[]> {
    this.kv.write(this.state.encodeDirty());
    return checkState([this.kv]);
  }
}
