/** What the shards of this node tell the collector about blobs, and their part in a compaction. */
import { CfsError, inParallel, slicesOf } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import {
  blobEntryKey,
  blobEntryRange,
  decodeSegment,
  decodeUsage,
  listSegments,
  parseBlobEntryKey,
  skipDamaged,
  tierListRange,
  usageKey,
} from "@cfs/namespace";
import type { BlobEntry, Segment, TierTask } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { sealedBytesOf } from "../bucket/blob.ts";
import type { ColdReader } from "../data/cold-reader.ts";
import { segmentsIn, segmentsOfBlobs } from "../data/inventory.ts";
import type { Uploader } from "../data/uploader.ts";
import { ended } from "../policies/policy-queues.ts";
import { recordPages } from "../recovery/record-pages.ts";
import { fullness } from "../tier-context.ts";
import type { TierContext } from "../tier-context.ts";

export interface BlobUse {
  readonly blob: string;
  liveBytes: number;
  /** Where its last segment ends. */
  endBytes: number;
}

/** A node of an earlier release ignores it, and reports all blobs by their records. */
export interface UseQuestion {
  /** Of the names of blobs. None is the start of another one. */
  readonly prefixes: readonly string[];
  /** Reads all records of segments, and no list. */
  readonly isThorough: boolean;
  /** For each prefix. The answer then has more than so many, and lacks the others. */
  readonly blobsMax: number;
}

/** "queued": it is unused, and the collector has not heard since when. */
export type EntryUse = "used" | "queued" | "unused";

export interface LeftBlob extends TierTask {
  readonly shard: number;
}

const entriesPerPage = 512;
const thinSegmentsMax = 1_024;

/** Returns the prefix that a name begins with. */
export function prefixFinder(prefixes: readonly string[]): (name: string) => string | undefined {
  const [known, lengths] = [new Set(prefixes), [...new Set(prefixes.map(({ length }) => length))]];
  return (name) => lengths.map((length) => name.slice(0, length)).find((prefix) => known.has(prefix));
}

export async function blobUses(tier: TierContext, { prefixes, isThorough, blobsMax }: UseQuestion): Promise<BlobUse[]> {
  const uses = new Map(prefixes.map((prefix) => [prefix as string | undefined, new Map<string, BlobUse>()]));
  const prefixOf = prefixFinder(prefixes);
  const isFull = (prefix: string | undefined): boolean => (uses.get(prefix)?.size ?? Infinity) > blobsMax;
  const add = (entry: BlobEntry): void => {
    const prefix = prefixOf(entry.blob);
    if (isFull(prefix)) return;
    const use = uses.get(prefix)?.get(entry.blob) ?? { blob: entry.blob, liveBytes: 0, endBytes: 0 };
    use.liveBytes += sealedBytesOf(entry);
    use.endBytes = Math.max(use.endBytes, entry.offsetBytes + sealedBytesOf(entry));
    uses.get(prefix)?.set(entry.blob, use);
  };
  for (const shard of prefixes.length === 0 ? [] : tier.engine.shards.list) {
    const { state } = shard;
    if (isThorough || !state.derived.isComplete) await eachCopy(tier, shard, add);
    else {
      for (const prefix of state.usage().segments === 0 ? [] : prefixes.filter((one) => !isFull(one))) {
        for await (const page of recordPages(state.derived, blobEntryRange(prefix), entriesPerPage)) {
          tier.mustBeOpen();
          for (const { key } of page) add(parseBlobEntryKey(key));
          if (isFull(prefix)) break;
        }
      }
    }
  }
  return [...uses.values()].flatMap((own) => [...own.values()]);
}

/** Complete or nothing: the shard must show exactly as many segments as its sums say. */
async function eachCopy(tier: TierContext, shard: Shard, add: (entry: BlobEntry) => void): Promise<void> {
  if (shard.state.usage().segments === 0 && (await listSegments(shard.state, 0, 1)).length === 0) return;
  await using snapshot = await shard.snapshot();
  let count = 0;
  for await (const page of recordPages(snapshot, "S", entriesPerPage)) {
    tier.mustBeOpen();
    count += page.length;
    for (const { id, copy, segmentBytes } of page.map(({ value }) => decodeSegment(value)))
      if (copy !== undefined) add({ ...copy, id, segmentBytes });
  }
  const expected = decodeUsage(snapshot.get(usageKey) ?? new Uint8Array(0)).segments;
  if (count !== expected) throw new CfsError("CORRUPT", `shard ${shard.id - 1} shows ${count} of its ${expected} segments; run cfs fsck`);
}

/** The record of the segment and its key are two witnesses. Each of them alone keeps the blob. */
export async function entryUses(tier: TierContext, entries: readonly BlobEntry[]): Promise<EntryUse[]> {
  const uses: EntryUse[] = [];
  for (const [{ state }, own] of Map.groupBy(entries, ({ id }) => tier.engine.shards.ofSegment(id)))
    await state.prefetch(own, ({ id }) => state.segment(id));
  for (const entry of entries) {
    const { state } = tier.engine.shards.ofSegment(entry.id);
    const isUsed =
      state.segment(entry.id)?.copy?.blob === entry.blob || !state.derived.isComplete || state.derived.has(blobEntryKey(entry));
    uses.push(isUsed ? "used" : state.tierTasks.numbersOf("blobs", entry.blob) === null ? "unused" : "queued");
    await tier.breathe();
  }
  return uses;
}

/**
 * Ends the tasks that are `done`, and returns the first by name: those of one blob come together.
 */
export async function leftBlobs(tier: TierContext, done: readonly LeftBlob[], countMax: number): Promise<LeftBlob[]> {
  const found: LeftBlob[] = [];
  for (const shard of tier.engine.shards.list) {
    await tier.commitIn(
      shard,
      done.flatMap((task) => (task.shard === shard.id - 1 ? ended(task) : [])),
    );
    if (countMax === 0) continue;
    for (const task of await shard.state.tierTasks.list("blobs", countMax, found[countMax - 1]?.name))
      found.push({ ...task, shard: shard.id - 1 });
    found.sort((one, other) => (one.name < other.name ? -1 : 1)).splice(countMax);
  }
  return found;
}

interface CompactionParts {
  readonly tier: TierContext;
  readonly uploader: Uploader;
  readonly cold: Pick<ColdReader, "recallUnlessLost">;
}

/** Uploads the live segments of thin blobs again. `known` has them, if the collector does. */
export async function compact(
  { tier, uploader, cold }: CompactionParts,
  blobs: readonly string[],
  known: readonly SegmentId[] | null,
): Promise<void> {
  const thin = new Set(blobs);
  const isDue = ({ copy, liveBytes }: Segment): boolean => liveBytes > 0 && copy !== undefined && thin.has(copy.blob);
  const ids = [...(known ?? [])];
  if (known === null) for await (const page of segmentsOfBlobs(tier, blobs)) ids.push(...page.map(({ id }) => id));
  // In slices, so that sets get their turn.
  for (const slice of slicesOf(ids, 64)) await uploader.upload(slice, { isDue, check: () => tier.mustBeActive() });
  // A segment that is thin itself comes back to the drives, where the compactor finds it.
  let count = 0;
  for await (const page of segmentsIn(tier, () => [tierListRange("thinInBucket")], skipDamaged)) {
    await inParallel(page, 4, ({ id }) => cold.recallUnlessLost(id, fullness.evictionBegins));
    if ((count += page.length) >= thinSegmentsMax || tier.fullness >= fullness.evictionBegins) return;
  }
}
