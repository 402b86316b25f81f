/**
 * A drill: restores the newest set into a scratch directory, checks it as `cfs fsck` does, and
 * compares a sample of its files with the running cluster.
 */
import { createHash } from "node:crypto";
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { CfsError, formatBytes } from "@cfs/core";
import type { InodeNumber, Random, SegmentId } from "@cfs/core";
import { checkState, decodeInode, KvState, payloadKey, shardOf } from "@cfs/namespace";
import type { Inode, KeySpace, Segment } from "@cfs/namespace";
import { MirroredKv, NativePacker } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";
import { ReadPath } from "../engine/read-path.ts";
import { findPaths } from "../maintenance/paths.ts";
import { beginPhase, eachAtOnce } from "./job.ts";
import type { Job } from "./job.ts";
import { loadSet, shardSpaces } from "./load-set.ts";
import { filesWithGaps, findGaps, notUploaded } from "./missing-files.ts";
import type { Gap } from "./missing-files.ts";
import { mustOwn } from "./open-bucket.ts";
import { recordPages } from "./record-pages.ts";
import type { TierNode } from "./tier-node.ts";

/** A window of a file in one of its versions. */
export interface Sample {
  readonly ino: InodeNumber;
  readonly version: string;
  readonly offsetBytes: number;
}

const windowBytes = 2 << 20;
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
  await mustOwn(bucket, host.clusterId);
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
    { storeId: host.clusterId },
  );
  stack.defer(() => kv.close());
  await loadSet(bucket, kv, { set, shardCount: head.shardCount, loadedCount: 0 }, job);
  const shards = shardSpaces(kv, head.shardCount);
  const problems = (await checkState(shards)).map(({ what, id, message }) => `${what} ${id}: ${message}`);
  const gaps = await findGaps(bucket, shards, false, job);
  const different = await compare(
    node,
    { shards, gaps, samples: await drawSamples(shards, Math.min(sampleCount, sampleCountMax), bucket.random) },
    job,
  );
  if (settings.options.mode === "tiered") for (const [id, { blob }] of gaps) if (blob === null) gaps.delete(id);
  const damaged = [...gaps.values()].flatMap(({ blob }) => blob ?? []);
  if (damaged.length > 0) await node.everywhere((calls) => calls.tierForget(damaged));
  const missing = await filesWithGaps(shards, gaps, job.signal);
  const paths = await findPaths(shards, different, job.signal);
  return [
    ...problems,
    ...missing.map(({ path, missingBytes, reason }) => `${path} lacks ${formatBytes(missingBytes)}: ${reason}`),
    ...[...paths.values()].map((path) => `${path} has other bytes in the bucket than in the cluster`),
  ];
}

/** Each file with content has the same chance. */
async function drawSamples(shards: readonly KeySpace[], count: number, random: Random): Promise<Sample[]> {
  const samples: Sample[] = [];
  let seenCount = 0;
  const offer = (inode: Inode): void => {
    if (inode.kind !== "file" || inode.sizeBytes === 0) return;
    const at = seenCount++ < count ? samples.length : Math.floor(random.next() * seenCount);
    if (at < count)
      samples[at] = {
        ino: inode.ino,
        version: versionOf(inode),
        offsetBytes: Math.floor((random.next() * inode.sizeBytes) / windowBytes) * windowBytes,
      };
  };
  for (const kv of shards) for await (const page of recordPages(kv, "I")) for (const { value } of page) offer(decodeInode(value));
  return samples;
}

interface Restored {
  readonly shards: readonly KeySpace[];
  /** Gets the damage that the reads find. */
  readonly gaps: Map<SegmentId, Gap>;
  readonly samples: readonly Sample[];
}

/** Returns the files that differ. */
async function compare(node: TierNode, { shards, gaps, samples }: Restored, job: Job): Promise<Set<InodeNumber>> {
  const { bucket, host } = node.tier;
  const different = new Set<InodeNumber>();
  beginPhase(job, "compare", samples.length * windowBytes);
  await eachAtOnce(samples, 4, async (sample) => {
    job.signal.throwIfAborted();
    const kv = shards[shardOf(sample.ino, shards.length)] as KeySpace;
    const state = new KvState(kv);
    const fetched = new Map<SegmentId, Promise<Uint8Array>>();
    const fetch = async (segment: Segment): Promise<Uint8Array> => {
      const { id, copy } = segment;
      if (copy === undefined) throw new CfsError("CORRUPT", notUploaded);
      return bucket.readSegment(segment, copy).catch((reason: unknown) => {
        if (CfsError.from(reason).code === "CORRUPT") gaps.set(id, { reason: CfsError.from(reason).text, blob: copy.blob });
        throw reason;
      });
    };
    const read: SegmentStore["read"] = async (segment, offsetBytes, lengthBytes) => {
      const bytes = fetched.get(segment.id) ?? fetch(segment);
      fetched.set(segment.id, bytes);
      return { parts: [(await bytes).subarray(offsetBytes, offsetBytes + lengthBytes)], release: () => undefined };
    };
    const readPayload = async (index: number): Promise<Uint8Array> =>
      kv.get(payloadKey(index)) ?? Promise.reject(new CfsError("CORRUPT", `the set lacks payload ${index}`));
    const own = { ofInode: () => ({ state, readPayload }), segment: (id: SegmentId) => state.segment(id) };
    const reads = new ReadPath({ shards: own, store: { read }, packer: new NativePacker(host.pool, host.clusterId), pool: host.pool });
    const restored = await digestOf(state, reads, sample).catch((reason: unknown) =>
      [...fetched.keys()].some((id) => gaps.has(id)) ? null : Promise.reject(reason),
    );
    const live = restored === null ? null : await node.ofInode(sample.ino).tierDigest(sample);
    job.progress.doneBytes += windowBytes;
    if (live !== null) job.progress.fileCount++;
    if (live !== null && live !== restored) different.add(sample.ino);
  });
  return different;
}
