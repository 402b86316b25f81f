/** Finds the segments of a loaded set that the bucket does not have, in bounded memory. */
import { ByteReader, ByteWriter, CfsError, inParallel } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { isCacheOnly, KeySpace, KvState, listSegments, shardOfSegment, skipDamaged } from "@cfs/namespace";
import type { KvWrite, Segment } from "@cfs/namespace";
import { blobKey } from "../bucket/blob.ts";
import type { Bucket } from "../bucket/bucket.ts";
import { unitOf } from "../bucket/garbage.ts";
import { endOfCopy } from "../data/copies.ts";
import { beginPhase } from "../job.ts";
import type { Job } from "../job.ts";
import { recordPages } from "./record-pages.ts";

export const notUploaded = "it had not been uploaded";

const segmentsPerPage = 1_000;
const idsPerBitmap = 4_096;
/** Further damage is reported without its cause. */
const reasonsMax = 16_384;
/** Beside the records of the tier, which no set has. */
const scratchPrefix = "Qx";
/** A failed listing is lost, so a larger bucket is listed in 256 parts. */
const listedAtOnceBytes = 2 ** 40;

/** A set of segments, in about one bit for each number that their shards have given out. */
export class Gaps {
  readonly #bitmaps = new Map<number, Uint8Array>();
  readonly #reasons = new Map<SegmentId, string>();
  readonly shards: Set<number> = new Set();
  /** The first ones that are missing or damaged. */
  readonly blobs: Set<string> = new Set();

  add({ id, copy }: Segment, reason: string): void {
    const bitmap = this.#bitmaps.get(Math.floor(id / idsPerBitmap)) ?? new Uint8Array(idsPerBitmap / 8);
    (bitmap[(id % idsPerBitmap) >> 3] as number) |= 1 << (id % 8);
    this.#bitmaps.set(Math.floor(id / idsPerBitmap), bitmap);
    this.shards.add(shardOfSegment(id));
    if (copy === undefined || this.#reasons.size >= reasonsMax) return;
    this.#reasons.set(id, reason);
    this.blobs.add(copy.blob);
  }

  has(id: SegmentId): boolean {
    return (((this.#bitmaps.get(Math.floor(id / idsPerBitmap))?.[(id % idsPerBitmap) >> 3] ?? 0) >> (id % 8)) & 1) === 1;
  }

  reasonOf({ id, copy }: Segment): string {
    return copy === undefined ? notUploaded : (this.#reasons.get(id) ?? `${blobKey(copy.blob)} is missing or damaged`);
  }
}

/**
 * `isThorough`: fetches and verifies all data, and not only looks for its blobs. Without
 * `needsAll`, data that was never uploaded is no gap. The first shard holds the listing meanwhile.
 */
export async function findGaps(bucket: Bucket, shards: readonly KeySpace[], isThorough: boolean, job: Job, needsAll = true): Promise<Gaps> {
  const gaps = new Gaps();
  const totalBytes = shards.reduce((sum, kv) => sum + new KvState(kv).usage().segmentLiveBytes, 0);
  const sizes = new KeySpace(shards[0] as KeySpace, scratchPrefix);
  await clear(sizes);
  if (!isThorough) await listBlobs(bucket, sizes, totalBytes, job);
  beginPhase(job, isThorough ? "verify" : "check", totalBytes);
  const check = async (segment: Segment): Promise<void> => {
    const { copy, liveBytes } = segment;
    job.signal.throwIfAborted();
    job.progress.doneBytes += liveBytes;
    if (liveBytes === 0 || isCacheOnly(segment)) return;
    if (copy === undefined) return needsAll ? gaps.add(segment, notUploaded) : undefined;
    const [key, endBytes] = [blobKey(copy.blob), endOfCopy(segment)];
    const listedBytes = new ByteReader(sizes.get(key) ?? Uint8Array.of(0), key).varint();
    if (!isThorough && (listedBytes >= endBytes || (await bucket.has(key, endBytes)))) return;
    await bucket.readSegment(segment, copy).catch((reason: unknown) => {
      const { code, text } = CfsError.from(reason);
      if (code !== "CORRUPT") throw reason;
      gaps.add(segment, text);
    });
  };
  // Only a forced repair meets damaged records, and it names their files by itself.
  for (const state of shards.map((kv) => new KvState(kv)))
    for (let page: Segment[] = []; (page = await listSegments(state, page.at(-1)?.id ?? 0, segmentsPerPage, skipDamaged)).length > 0;)
      await inParallel(page, 16, check);
  await clear(sizes);
  return gaps;
}

/** The listing only saves requests, so it may fail. */
async function listBlobs(bucket: Bucket, sizes: KeySpace, totalBytes: number, job: Job): Promise<void> {
  const prefixes = totalBytes < listedAtOnceBytes ? [""] : Array.from({ length: 256 }, (_, at) => at.toString(16).padStart(2, "0"));
  const batch: KvWrite[] = [];
  const write = async (): Promise<void> => {
    job.signal.throwIfAborted();
    if (batch.length > 0) sizes.write(batch.splice(0));
    await sizes.flush({ sync: false });
  };
  beginPhase(job, "list", totalBytes);
  await inParallel(prefixes, 8, async (prefix) => {
    const listing = bucket.list(blobKey(prefix), async (objects) => {
      for await (const { key, sizeBytes } of objects)
        if (unitOf(key) !== null && batch.push({ key, value: new ByteWriter(16).varint(sizeBytes).take() }) >= 4_096) await write();
    });
    await Promise.allSettled([listing]);
    await write();
    job.progress.doneBytes += Math.floor(totalBytes / prefixes.length);
  });
}

async function clear(space: KeySpace): Promise<void> {
  for await (const page of recordPages(space, null)) {
    if (page.length > 0) space.write(page.map(({ key }) => ({ key, value: null })));
    await space.flush({ sync: false });
  }
}
