/** Which bytes the repaired cluster cannot read, judged by the records and not by the fragments. */
import { decodeSegment, soundSegment } from "@cfs/namespace";
import type { Inode, Segment } from "@cfs/namespace";
import { storedSpanOf } from "@cfs/storage";
import { fragmentRanges } from "@cfs/storage/remains";
import { findGaps, recordPages } from "@cfs/tier/recovery";
import type { Job } from "@cfs/tier/recovery";
import { Gaps } from "../remains/finding.ts";
import { applyOffline } from "../remains/open-transactions.ts";
import { unlessDamaged } from "../remains/past-damage.ts";
import type { TreeRemains } from "../remains/tree-remains.ts";
import type { BucketShards } from "./bucket-shards.ts";
import type { NewShard } from "./new-shard.ts";

export class LostData {
  /** Of file data that now comes from the bucket. */
  bucketBytes = 0;
  readonly #drives: ReadonlySet<number>;
  #isInBucket: (segment: Segment) => boolean = () => false;

  /** Takes the indexes of the drives that are left. */
  constructor(drives: ReadonlySet<number>) {
    this.#drives = drives;
  }

  #isOnDrives({ places, k }: Segment): boolean {
    return places.filter(({ drive }) => this.#drives.has(drive)).length >= k;
  }

  /** Evicts what only the bucket has whole. The places in shards from there may be outdated. */
  async useBucket({ bucket, states }: BucketShards, shards: readonly NewShard[], fromBucket: readonly number[], job: Job): Promise<void> {
    const eachDue = async (change: (shard: NewShard, segment: Segment) => void): Promise<void> => {
      for (const shard of shards) {
        await shard.save();
        for await (const page of recordPages(shard.space, "S")) {
          for (const { value } of page) {
            const segment = await unlessDamaged(() => decodeSegment(value));
            if (segment !== null && (fromBucket.includes(shard.number) || !this.#isOnDrives(segment))) change(shard, segment);
          }
          await shard.save();
        }
      }
    };
    // A recovery point can name an upload that its own entry precedes.
    await eachDue(({ number, state }, { id, copy: known, segmentBytes }) => {
      const shipped = states[number]?.segment(id);
      if (known === undefined && shipped?.copy !== undefined && shipped.segmentBytes === segmentBytes)
        applyOffline(state, { type: "changeTier", changes: [{ kind: "copy", segment: id, copy: shipped.copy }] });
    });
    const gaps = await findGaps(
      bucket,
      shards.map(({ space }) => space),
      false,
      job,
    );
    this.#isInBucket = ({ id, copy }) => copy !== undefined && !gaps.has(id);
    await eachDue(({ state }, { id, copy, places, liveBytes }) => {
      if (copy === undefined || gaps.has(id) || places.length === 0) return;
      applyOffline(state, { type: "changeTier", changes: [{ kind: "evict", segment: id, blob: copy.blob }] });
      this.bucketBytes += liveBytes;
    });
  }

  async gapsOf(tree: TreeRemains, inode: Inode): Promise<Gaps> {
    const gaps = new Gaps();
    for await (const pieces of tree.regionsOf(inode, (beginBytes, endBytes) => gaps.add(beginBytes, endBytes))) {
      for (const { offsetBytes, lengthBytes, source } of pieces) {
        if (source.kind !== "chunk") continue;
        const segment = soundSegment(tree.stateOf(inode.ino), source.segment);
        const chunk = segment?.chunks[source.chunkIndex];
        if (segment === null || chunk === undefined) gaps.add(offsetBytes, offsetBytes + lengthBytes);
        if (segment === null || chunk === undefined || this.#isOnDrives(segment) || this.#isInBucket(segment)) continue;
        const isLost = ({ index }: { readonly index: number }): boolean => !this.#drives.has(segment.places[index]?.drive ?? -1);
        const isRaw = chunk.codec === 0;
        const span = isRaw ? { beginBytes: chunk.storedOffsetBytes + source.rawOffsetBytes, lengthBytes } : storedSpanOf(segment, chunk);
        const lost = fragmentRanges(segment.fragmentBytes, span.beginBytes, span.lengthBytes).filter(isLost);
        if (!isRaw && lost.length > 0) gaps.add(offsetBytes, offsetBytes + lengthBytes);
        for (const { index, offset, length } of isRaw ? lost : []) {
          const beginBytes = offsetBytes + index * segment.fragmentBytes + offset - span.beginBytes;
          gaps.add(beginBytes, beginBytes + length);
        }
      }
    }
    return gaps;
  }
}
