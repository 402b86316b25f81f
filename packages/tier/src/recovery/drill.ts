/**
 * A drill: restores the newest set into a scratch directory, checks it as `cfs fsck` does, and
 * compares a sample of its files with the running cluster.
 */
import { createHash } from "node:crypto";
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { CfsError, formatBytes, inParallel } from "@cfs/core";
import type { InodeNumber, Random, SegmentId } from "@cfs/core";
import type { ReadPath } from "@cfs/engine";
import { findPaths } from "@cfs/engine";
import { checkState, decodeInode, expectedRecords, isBacked, KvState, shardOf } from "@cfs/namespace";
import type { BlobCopy, Inode, KeySpace, Segment } from "@cfs/namespace";
import { MirroredKv } from "@cfs/storage";
import { FetchCache } from "../data/fetch-cache.ts";
import { beginPhase } from "../job.ts";
import type { Job } from "../job.ts";
import type { TierNode } from "../tier-node.ts";
import { findGaps } from "./gaps.ts";
import type { Gaps } from "./gaps.ts";
import { filesWithGaps } from "./missing-files.ts";
import { recordPages } from "./record-pages.ts";
import { SetLoader } from "./set-loader.ts";
import { setReads } from "./set-reads.ts";

/** A window of a file in one of its versions. */
export interface Sample {
  readonly ino: InodeNumber;
  readonly version: string;
  readonly offsetBytes: number;
}

const windowBytes = 2 << 20;
const filesMax = 900;
const sampleCountMax = 100_000;

function versionOf(inode: Inode | null): string {
  return inode === null ? "" : `${inode.sizeBytes} ${inode.ctimeSec} ${inode.ctimeNsec}`;
}

/** Null when the file has changed. */
export async function digestOf(state: KvState, reads: ReadPath, { ino, version, offsetBytes }: Sample): Promise<string | null> {
  if (versionOf(state.inode(ino)) !== version) return null;
  const range = await reads.read(ino, offsetBytes, windowBytes);
  const digest = createHash("sha256");
  for (const part of range.parts) digest.update(part);
  range.release();
  return versionOf(state.inode(ino)) === version ? digest.digest("hex") : null;
}

/** Returns the problems. */
export async function runDrill(node: TierNode, job: Job, sampleCount: number): Promise<string[]> {
  const { bucket, host, clock, logger, settings } = node.tier;
  await node.tier.mustOwn();
  const head = await bucket.readHead(host.clusterId);
  const set = head?.sets.at(-1);
  if (head === null || set === undefined) throw new CfsError("CORRUPT", "the bucket has no set");
  const directory = join(host.drivePath(), "drill");
  await using stack = new AsyncDisposableStack();
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory, { mode: 0o700 });
  stack.defer(() => rm(directory, { recursive: true, force: true }));
  const kv = await MirroredKv.open(
    { clock, log: logger },
    [directory],
    { onMemberFailed: () => undefined, onResync: () => undefined },
    { storeId: host.clusterId, keyOf: (path) => host.stateKeyOf?.(path) },
  );
  stack.defer(() => kv.close());
  const loader = await SetLoader.open({ bucket, kv, job }, { set, shardCount: head.shardCount, loadedCount: 0 });
  await loader.loadAll();
  const shards = loader.spaces;
  const metadataBytes = set.streams.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const problems = await check(shards, job, metadataBytes);
  const gaps = await findGaps(bucket, shards, false, job, settings.options.mode === "cache");
  const different = await compare(
    node,
    { shards, gaps, samples: await drawSamples(shards, Math.min(sampleCount, sampleCountMax), bucket.random, job) },
    job,
  );
  const damaged = [...gaps.blobs];
  if (damaged.length > 0) await node.callsOf.everywhere((calls) => calls.tierForget(damaged));
  const missing = await filesWithGaps(shards, gaps, job, filesMax);
  const paths = await findPaths(shards, different, job.signal);
  return [
    ...problems,
    ...missing.map(({ path, missingBytes, reason }) => `${path} lacks ${formatBytes(missingBytes)}: ${reason}`),
    ...[...paths.values()].map((path) => `${path} has other bytes in the bucket than in the cluster`),
  ];
}

/** The progress is the share of the records, in bytes of the metadata. */
async function check(shards: readonly KeySpace[], job: Job, totalBytes: number): Promise<string[]> {
  const totalCount = shards.reduce((sum, kv) => sum + expectedRecords(new KvState(kv).usage()), 1);
  let readCount = 0;
  const onRead = (count: number): void => {
    readCount += count;
    job.progress.doneBytes = Math.round(totalBytes * Math.min(1, readCount / totalCount));
  };
  beginPhase(job, "fsck", totalBytes);
  return (await checkState(shards, { signal: job.signal, onRead })).map(({ what, id, message }) => `${what} ${id}: ${message}`);
}

/** Each file with content has the same chance. Those of an origin do not need the tier. */
async function drawSamples(shards: readonly KeySpace[], count: number, random: Random, job: Job): Promise<Sample[]> {
  const samples: Sample[] = [];
  let seenCount = 0;
  const offer = (inode: Inode): void => {
    job.progress.doneBytes += inode.allocatedBytes;
    if (inode.kind !== "file" || inode.sizeBytes === 0 || isBacked(inode)) return;
    const at = seenCount++ < count ? samples.length : Math.floor(random.next() * seenCount);
    if (at < count)
      samples[at] = {
        ino: inode.ino,
        version: versionOf(inode),
        offsetBytes: Math.floor((random.next() * inode.sizeBytes) / windowBytes) * windowBytes,
      };
  };
  beginPhase(
    job,
    "sample",
    shards.reduce((sum, kv) => sum + new KvState(kv).usage().allocatedBytes, 0),
  );
  for (const kv of shards) {
    for await (const page of recordPages(kv, "I")) {
      job.signal.throwIfAborted();
      for (const { value } of page) offer(decodeInode(value));
    }
  }
  return samples;
}

interface Restored {
  readonly shards: readonly KeySpace[];
  /** Gets the damage that the reads find. */
  readonly gaps: Gaps;
  readonly samples: readonly Sample[];
}

/** Returns the files that differ. */
async function compare(node: TierNode, { shards, gaps, samples }: Restored, job: Job): Promise<Set<InodeNumber>> {
  const { bucket, host } = node.tier;
  const different = new Set<InodeNumber>();
  const fetched = new FetchCache<SegmentId>(8 * windowBytes);
  const fetch = (segment: Segment, copy: BlobCopy): Promise<Uint8Array> =>
    fetched.get(segment.id, async () => {
      if (gaps.has(segment.id)) throw new CfsError("NO_DATA", "the bucket lacks this data");
      return bucket.readSegment(segment, copy).catch((cause: unknown) => {
        const { code, text } = CfsError.from(cause);
        if (code !== "CORRUPT") throw cause;
        gaps.add(segment, text);
        throw new CfsError("NO_DATA", text, { cause });
      });
    });
  beginPhase(job, "compare", samples.length * windowBytes);
  await inParallel(samples, 4, async (sample) => {
    job.signal.throwIfAborted();
    const kv = shards[shardOf(sample.ino, shards.length)] as KeySpace;
    const state = new KvState(kv);
    const restored = await digestOf(state, setReads({ ...host, kv, state, fetch }), sample).catch((reason: unknown) =>
      CfsError.from(reason).code === "NO_DATA" ? null : Promise.reject(reason),
    );
    const live = restored === null ? null : await node.callsOf.ofInode(sample.ino).tierDigest(sample);
    job.progress.doneBytes += windowBytes;
    if (live !== null) job.progress.fileCount++;
    if (live !== null && live !== restored) different.add(sample.ino);
  });
  return different;
}
