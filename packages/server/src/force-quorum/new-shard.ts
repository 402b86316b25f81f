/** One shard of the repaired cluster, in a scratch store. It needs nothing from any old log. */
import { assert, ByteWriter, silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import {
  appliedKey,
  drawStamp,
  entriesPerRun,
  comparisonKey,
  keyAfter,
  KvState,
  listRegions,
  payloadKey,
  regionBytes,
  pastLostCounts,
  runOf,
} from "@cfs/namespace";
import type { KeySpace, ListedRegion, Segment, SnapshotKv, Superblock, Swap } from "@cfs/namespace";
import { NamespaceMachine, stateSpace } from "@cfs/replication";
import { recordPages, smallCaches } from "@cfs/tier/recovery";
import type { Job } from "@cfs/tier/recovery";
import { applyOffline } from "../remains/open-transactions.ts";
import { writesOf } from "./survivor-calls.ts";
import type { ShardSource } from "./survivor-calls.ts";

const pageSize = 256;
/** Numbers that lost servers may have given out. Fragments can still have them. */
const skippedSegments = 2 ** 30;

export class NewShard {
  readonly number: number;
  readonly space: KeySpace;
  state: KvState;
  readonly #store: SnapshotKv;

  constructor(store: SnapshotKv, number: number) {
    this.#store = store;
    this.number = number;
    this.space = stateSpace(store, number + 1, 0);
    this.state = new KvState(this.space, smallCaches);
  }

  get superblock(): Superblock {
    const superblock = this.state.superblock();
    assert(superblock !== null, "the shard was filled or created");
    return superblock;
  }

  /** Hands the changes of the state to the store. */
  async save(): Promise<void> {
    if (this.state.dirtyCount > 0) this.space.write(this.state.encodeDirty());
    await this.#store.whenRoom?.();
  }

  /** Replaces all records. Sessions stay out: mounts may remember what the state has lost. */
  async fill(source: ShardSource, { signal, progress }: Job): Promise<void> {
    for await (const page of recordPages(this.space, null)) {
      this.space.write(page.map(({ key }) => ({ key, value: null })));
      await this.#store.whenRoom?.();
    }
    for (let begin = ""; ;) {
      signal.throwIfAborted();
      const writes = writesOf(await source.records({ shard: this.number, begin }));
      const last = writes.at(-1);
      if (last === undefined) break;
      // All replicas begin anew, so no difference between them is left.
      this.space.write(writes.filter(({ key }) => !key.startsWith("C") && key !== comparisonKey));
      progress.doneBytes += writes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
      begin = keyAfter(last.key);
      await this.#store.whenRoom?.();
    }
    this.state = new KvState(this.space, smallCaches);
  }

  /** For a shard of which nothing is left. */
  create({ clusterId, shardCount, rulesVersion, isAuto }: Superblock): void {
    applyOffline(this.state, {
      type: "format",
      clusterId,
      shard: this.number,
      shardCount,
      drives: [],
      ...(isAuto && { isAuto }),
      uid: 0,
      gid: 0,
      time: { sec: 0, nsec: 0 },
    });
    applyOffline(this.state, { type: "raiseRules", version: rulesVersion });
  }

  /** Makes records of the payloads that files use, as a restore does. */
  async gatherPayloads(sources: readonly ShardSource[]): Promise<void> {
    this.state.setSuperblock({ ...this.superblock, nextSegment: this.superblock.nextSegment + skippedSegments });
    if (this.state.usage().journalLiveBytes === 0) return;
    const machine = await NamespaceMachine.open(
      { kv: this.#store, clock: systemClock(), logger: silentLogger, caches: smallCaches },
      this.number + 1,
      0,
    );
    const fetch = async (index: number): Promise<boolean> => {
      for (const source of sources) {
        if (this.space.get(payloadKey(index)) !== null) break;
        const bytes = await source.payload({ shard: this.number, index, term: machine.payloadTerm(index) });
        if (bytes !== null) this.space.write(writesOf([[payloadKey(index), bytes]]));
      }
      return this.space.get(payloadKey(index)) !== null;
    };
    let page: readonly ListedRegion[] = [];
    do {
      page = await listRegions(this.state, page.at(-1) ?? null, pageSize);
      for (const { ino, index, region } of page) {
        const lost: Omit<Swap, "to">[] = [];
        for (const { offsetBytes, lengthBytes, source } of region.extents)
          if (source.kind === "log" && !(await fetch(source.entryIndex)))
            lost.push({ ino, offsetBytes: index * regionBytes + offsetBytes, lengthBytes, from: source });
        if (lost.length > 0) this.#giveUp(lost);
        await this.save();
      }
    } while (page.length === pageSize);
  }

  /**
   * The packer and the tier would wait for a lost payload forever. So these ranges of one region
   * move to a segment without fragments. Reads fail there, and never return zeros.
   */
  #giveUp(lost: readonly Omit<Swap, "to">[]): void {
    const id = this.superblock.nextSegment as SegmentId;
    let sizeBytes = 0;
    const swaps = lost.map((swap): Swap => {
      const rawOffsetBytes = sizeBytes;
      sizeBytes += swap.lengthBytes;
      return { ...swap, to: { kind: "chunk", segment: id, chunkIndex: 0, rawOffsetBytes } };
    });
    const chunks = [{ storedOffsetBytes: 0, storedBytes: sizeBytes, rawBytes: sizeBytes, codec: 0 }];
    const segment = {
      id,
      stamp: drawStamp(systemRandom(), this.superblock.rulesVersion),
      k: 1,
      m: 0,
      fragmentBytes: regionBytes,
      segmentBytes: sizeBytes,
      chunks,
      places: [{ drive: 0, container: 0, offsetBytes: 0 }],
    };
    const errno = applyOffline(this.state, { type: "publish", segment, swaps });
    assert(errno === 0, "the ranges of one region fit one segment");
    this.state.setSegment(id, { ...(this.state.segment(id) as Segment), places: [] });
  }

  /** Returns the index behind which its log begins. New inodes get counts above `countMin`. */
  async seal(lastIndex: number, countMin: number): Promise<number> {
    this.state.setSuperblock(pastLostCounts(this.superblock, countMin));
    await this.save();
    // Extents name payloads by their index, and count them by runs.
    const index = (runOf(lastIndex + 1) + 1) * entriesPerRun - 1;
    this.space.write([{ key: appliedKey, value: new ByteWriter().varint(index).take() }]);
    return index;
  }
}
