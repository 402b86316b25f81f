/** Finds the files of a loaded set whose data the bucket does not have. */
import { CfsError, inParallel } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { findPaths } from "@cfs/engine";
import { decodeRegion, decodeSegment, KvState, parseRegionKey, shardOfSegment } from "@cfs/namespace";
import type { KeySpace, KvEntry, Segment } from "@cfs/namespace";
import { blobKey } from "../bucket/blob.ts";
import type { Bucket } from "../bucket/bucket.ts";
import { beginPhase } from "../job.ts";
import type { Job } from "../job.ts";
import { recordPages } from "../recovery/record-pages.ts";
import { endOfCopy } from "./evictor.ts";

export interface MissingFile {
  /** From the root of the file system. */
  readonly path: string;
  readonly missingBytes: number;
  readonly reason: string;
}

export const notUploaded = "it had not been uploaded";

export interface Gap {
  readonly reason: string;
  /** Null if there never was a copy. */
  readonly blob: string | null;
}

/** `isThorough`: fetches and verifies all data, and not only looks for its blobs. */
export async function findGaps(bucket: Bucket, shards: readonly KeySpace[], isThorough: boolean, job: Job): Promise<Map<SegmentId, Gap>> {
  const gaps = new Map<SegmentId, Gap>();
  beginPhase(
    job,
    isThorough ? "verify" : "check",
    shards.reduce((sum, kv) => sum + new KvState(kv).usage().segmentLiveBytes, 0),
  );
  // The listing only saves requests.
  const sizes = await bucket.list("blobs/").catch(() => new Map<string, number>());
  const check = async (segment: Segment): Promise<void> => {
    const { id, copy } = segment;
    job.signal.throwIfAborted();
    job.progress.doneBytes += segment.liveBytes;
    if (copy === undefined) return void gaps.set(id, { reason: notUploaded, blob: null });
    const [key, endBytes] = [blobKey(copy.blob), endOfCopy(segment)];
    if (!isThorough && ((sizes.get(key) ?? 0) >= endBytes || (await bucket.has(key, endBytes)))) return;
    await bucket.readSegment(segment, copy).catch((reason: unknown) => {
      const { code, text } = CfsError.from(reason);
      if (code !== "CORRUPT") throw reason;
      gaps.set(id, { reason: text, blob: copy.blob });
    });
  };
  for (const kv of shards)
    for await (const page of recordPages(kv, "S"))
      await inParallel(
        page.map(({ value }) => decodeSegment(value)).filter(({ liveBytes }) => liveBytes > 0),
        16,
        check,
      );
  return gaps;
}

export async function filesWithGaps(
  shards: readonly KeySpace[],
  gaps: ReadonlyMap<SegmentId, Gap>,
  signal: AbortSignal,
): Promise<MissingFile[]> {
  const files = new Map<InodeNumber, Omit<MissingFile, "path">>();
  const add = ({ key, value }: KvEntry): void => {
    const { ino } = parseRegionKey(key);
    for (const { source, lengthBytes } of decodeRegion(value).extents) {
      const gap = source.kind === "chunk" ? gaps.get(source.segment) : undefined;
      if (gap !== undefined) files.set(ino, { missingBytes: (files.get(ino)?.missingBytes ?? 0) + lengthBytes, reason: gap.reason });
    }
  };
  for (const shard of new Set([...gaps.keys()].map(shardOfSegment)))
    for await (const page of recordPages(shards[shard] as KeySpace, "E")) page.forEach(add);
  // A file without a name was deleted before the set.
  const paths = await findPaths(shards, new Set(files.keys()), signal);
  return [...paths]
    .map(([ino, path]) => ({ path, missingBytes: 0, reason: "", ...files.get(ino) }))
    .sort((one, other) => (one.path < other.path ? -1 : 1));
}
