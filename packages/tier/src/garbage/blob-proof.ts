/**
 * Decides whether a blob is in use, on the coordinator. The sealed index of the blob names all
 * segments that were ever in it, and their shards look each one up. So no list or queue can hide a
 * user. Without an index, or while a shard lacks its lists, all records of segments are read.
 *
 * Invariant: the caller has seen the blob, in the bucket or in a record, before `open` asks which
 * ones are being uploaded. Any other blob never gets a new user.
 */
import { slicesOf } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import type { BlobEntry } from "@cfs/namespace";
import { blobKey, sealedBytesOf } from "../bucket/blob.ts";
import type { TierNode } from "../tier-node.ts";
import type { BlobUse, EntryUse, UseQuestion } from "./blob-uses.ts";

export interface Verdict {
  readonly use: EntryUse | "absent";
  /** 0 where the index was not read. */
  readonly sizeBytes: number;
  readonly liveBytes: number;
  readonly liveIds: readonly SegmentId[];
}

export interface Uses {
  readonly blobs: ReadonlyMap<string, BlobUse>;
  /** Keys of the blobs and streams that are being written. */
  readonly open: ReadonlySet<string>;
  /** All shards have their lists. */
  readonly isListed: boolean;
}

const blobsAtOnce = 16;
const unread = { sizeBytes: 0, liveBytes: 0, liveIds: [] };

export async function askUses(node: TierNode, question: UseQuestion): Promise<Uses> {
  const reports = await node.callsOf.everywhere((calls) => calls.tierUses(question));
  const blobs = new Map<string, BlobUse>();
  for (const { blob, liveBytes, endBytes } of reports.flatMap((report) => report.blobs)) {
    const known = blobs.get(blob) ?? { liveBytes: 0, endBytes: 0 };
    blobs.set(blob, { blob, liveBytes: known.liveBytes + liveBytes, endBytes: Math.max(known.endBytes, endBytes) });
  }
  return { blobs, open: new Set(reports.flatMap(({ open }) => open)), isListed: reports.every(({ isListed }) => isListed === true) };
}

/** A blob that is being uploaded gets no verdict. */
export async function judge(node: TierNode, all: Iterable<string>, { open, isListed }: Uses): Promise<Map<string, Verdict>> {
  const blobs = [...all].filter((blob) => !open.has(blobKey(blob)));
  const verdicts = new Map<string, Verdict>();
  for (const slice of slicesOf(isListed ? blobs : [], blobsAtOnce)) {
    node.tier.mustBeActive();
    const indexes = await Promise.all(slice.map(async (blob) => ({ blob, index: await node.tier.bucket.readIndex(blob) })));
    const uses = await lookUp(
      node,
      indexes.flatMap(({ index }) => (typeof index === "string" ? [] : index.entries)),
    );
    for (const { blob, index } of indexes) {
      if (index === "absent") verdicts.set(blob, { use: "absent", ...unread });
      if (typeof index === "string") continue;
      const live = index.entries.filter((entry) => (uses.get(entry) ?? "used") === "used");
      const use = live.length > 0 ? "used" : index.entries.some((entry) => uses.get(entry) === "queued") ? "queued" : "unused";
      const liveBytes = live.reduce((sum, entry) => sum + sealedBytesOf(entry), 0);
      verdicts.set(blob, { use, sizeBytes: index.sizeBytes, liveBytes, liveIds: live.map(({ id }) => id) });
    }
  }
  const prefixes = blobs.filter((blob) => !verdicts.has(blob));
  if (prefixes.length === 0) return verdicts;
  const counted = await askUses(node, { prefixes, isThorough: true, blobsMax: 1 });
  for (const blob of prefixes) {
    const use = counted.blobs.get(blob);
    verdicts.set(blob, { ...unread, use: use === undefined ? "unused" : "used", liveBytes: use?.liveBytes ?? 0 });
  }
  return verdicts;
}

async function lookUp(node: TierNode, entries: readonly BlobEntry[]): Promise<Map<BlobEntry, EntryUse | undefined>> {
  const ask = async ([owner, own]: [number, BlobEntry[]]): Promise<[BlobEntry, EntryUse | undefined][]> => {
    const uses: EntryUse[] = [];
    for (const slice of slicesOf(own, 2_048)) uses.push(...(await node.callsOf(owner).tierEntryUses(slice)));
    return own.map((entry, at) => [entry, uses[at]]);
  };
  return new Map((await Promise.all([...Map.groupBy(entries, ({ id }) => node.ownerOf(id))].map(ask))).flat());
}
