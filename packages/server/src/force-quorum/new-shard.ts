/** One shard of the repaired cluster, in a scratch store. It needs nothing from any old log. */
import { assert, ByteWriter, silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import {
  appliedKey,
  comparisonKey,
  drawStamp,
  entriesPerRun,
  keyAfter,
  KvState,
  listRegions,
  pastLostCounts,
  payloadKey,
  regionBytes,
  relistVersions,
  runOf,
  skipDamaged,
  usageKey,
} from "@cfs/namespace";
import type { KeySpace, ListedRegion, Segment, SnapshotKv, Superblock, Swap } from "@cfs/namespace";
import { NamespaceMachine, stateSpace } from "@cfs/replication";
import { recordPages, smallCaches } from "@cfs/tier/recovery";
import type { Job } from "@cfs/tier/recovery";
import { applyOffline } from "../remains/open-transactions.ts";
import { unlessDamaged } from "../remains/past-damage.ts";
import type { KeyGap } from "../remains/past-damage.ts";
import { LostRecords } from "./lost-records.ts";
import { writesOf } from "./survivor-calls.ts";
import type { ShardSource } from "./survivor-calls.ts";

const pageSize = 256;
/** Numbers that lost servers may have given out. Fragments can still have them. */
const skippedSegments = 2 ** 30;

export class NewShard {
  readonly number: number;
  readonly space: KeySpace;
  state: KvState;
  lost: LostRecords = new LostRecords([]);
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

  /** Replaces all records. The sources are of one moment, so each can stand in for another. */
  async fill(sources: readonly ShardSource[], job: Job): Promise<void> {
    for await (const page of recordPages(this.space, null)) {
      this.space.write(page.map(({ key }) => ({ key, value: null })));
      await this.#store.whenRoom?.();
    }
    let missing: KeyGap[] = [{ begin: "", end: "\xff" }];
    for (const source of sources) for (const range of missing.splice(0)) missing = [...missing, ...(await this.#copy(source, range, job))];
    const lost = (this.lost = new LostRecords(missing));
    if (missing.length > 0) await relistVersions(this.space, (key) => lost.has(key));
    this.state = new KvState(this.space, smallCaches);
  }

  /** Returns what it could not read. Sessions stay out: mounts may remember what is lost. */
  async #copy(source: ShardSource, { begin: first, end }: KeyGap, { signal, progress }: Job): Promise<KeyGap[]> {
    // Several pages can meet the same gap.
    const begins = new Map<string, string>();
    for (let begin = first; begin < end;) {
      signal.throwIfAborted();
      const request = { shard: this.number, begin };
      const whole = await unlessDamaged(() => source.records(request));
      const { records, gaps } = whole === null ? await source.soundRecords(request) : { records: whole, gaps: [] };
      for (const gap of gaps) if (gap.begin < end && !begins.has(gap.end)) begins.set(gap.end, gap.begin);
      const writes = writesOf(records);
      // All replicas begin anew, so no difference between them is left.
      this.space.write(writes.filter(({ key }) => key < end && !key.startsWith("C") && key !== comparisonKey));
      progress.doneBytes += writes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
      const last = writes.at(-1);
      begin = last === undefined ? end : keyAfter(last.key);
      await this.#store.whenRoom?.();
    }
    return Array.from(begins, ([behind, begin]) => ({ begin, end: behind < end ? behind : end }));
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
    await this.#giveUpLostRegions();
    if (this.state.usage().journalLiveBytes === 0 && !this.lost.has(usageKey)) return;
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
      page = await listRegions(this.state, page.at(-1) ?? null, pageSize, skipDamaged);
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

  /** They would read as holes. */
  async #giveUpLostRegions(): Promise<void> {
    // This number was skipped, so no counter goes down when the extents leave it.
    const from = { kind: "chunk", segment: (this.superblock.nextSegment - 1) as SegmentId, chunkIndex: 0, rawOffsetBytes: 0 } as const;
    for await (const { inode, index } of this.lost.regionsIn(this.state)) {
      const [{ ino }, offsetBytes] = [inode, index * regionBytes];
      const lengthBytes = Math.min(regionBytes, inode.inlineBytes || inode.sizeBytes - offsetBytes);
      if (inode.inlineBytes > 0) this.state.changeHint({ ...inode, inlineBytes: 0, hasExtents: true });
      this.state.setRegion(ino, index, { extents: [{ offsetBytes: 0, lengthBytes, source: from }] });
      this.#giveUp([{ ino, offsetBytes, lengthBytes, from }]);
      await this.save();
    }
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
