/** Finds the files of a loaded set and of its snapshots whose data the bucket does not have. */
import { CfsError, inParallel } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { findPaths, shownName } from "@cfs/engine";
import { decodeSegment, isCacheOnly, KvState, listRegions, live, shardOf, shardOfSegment } from "@cfs/namespace";
import type { KeySpace, ListedRegion, Segment } from "@cfs/namespace";
import { blobKey } from "../bucket/blob.ts";
import type { Bucket } from "../bucket/bucket.ts";
import { beginPhase } from "../job.ts";
import type { Job } from "../job.ts";
import { LoadedSnapshots } from "../recovery/loaded-snapshots.ts";
import { recordPages } from "../recovery/record-pages.ts";
import { smallCaches } from "../recovery/set-loader.ts";
import { endOfCopy } from "./evictor.ts";
import { cutsShowing } from "./snapshot-data.ts";

export interface MissingFile {
  /** From the root of the file system. */
  readonly path: string;
  readonly missingBytes: number;
  readonly reason: string;
  /** Only for a file in a snapshot: the newest one in which it lacks data. */
  readonly snapshot?: string;
}

export const notUploaded = "it had not been uploaded";

const regionsPerPage = 500;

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
    if (isCacheOnly(segment)) return;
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

/** What a file lacks in the live tree, or in the views of the cuts from `first` to `last`. */
interface Loss {
  readonly first: number;
  readonly last: number;
  missingBytes: number;
  readonly reason: string;
}

async function findLosses(state: KvState, gaps: ReadonlyMap<SegmentId, Gap>, losses: Map<InodeNumber, Loss[]>): Promise<void> {
  const add = (ino: InodeNumber, loss: Loss): void => {
    const own = losses.get(ino) ?? [];
    const same = own.find(({ first, last }) => first === loss.first && last === loss.last);
    if (same === undefined) losses.set(ino, [...own, loss]);
    else same.missingBytes += loss.missingBytes;
  };
  let page: readonly ListedRegion[] = [];
  do {
    page = await listRegions(state, page.at(-1) ?? null, regionsPerPage);
    for (const listed of page) {
      const lost = listed.region.extents.flatMap(({ source, lengthBytes }) => {
        const gap = source.kind === "chunk" ? gaps.get(source.segment) : undefined;
        return gap === undefined ? [] : { lengthBytes, reason: gap.reason };
      });
      if (lost[0] === undefined) continue;
      const loss = { missingBytes: lost.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0), reason: lost[0].reason };
      const cuts = cutsShowing(state, listed);
      if (listed.cut === live) add(listed.ino, { first: live, last: live, ...loss });
      if (cuts.length > 0) add(listed.ino, { first: Math.min(...cuts), last: Math.max(...cuts), ...loss });
    }
  } while (page.length === regionsPerPage);
}

function lossAt(losses: readonly Loss[] | undefined, cut: number): Pick<MissingFile, "missingBytes" | "reason"> | null {
  const own = losses?.filter(({ first, last }) => first <= cut && cut <= last) ?? [];
  return own[0] === undefined
    ? null
    : { missingBytes: own.reduce((sum, { missingBytes }) => sum + missingBytes, 0), reason: own[0].reason };
}

/** A file is named once for the live tree, and once for all snapshots. */
export async function filesWithGaps(
  shards: readonly KeySpace[],
  gaps: ReadonlyMap<SegmentId, Gap>,
  signal: AbortSignal,
): Promise<MissingFile[]> {
  if (gaps.size === 0) return [];
  const states = shards.map((kv) => new KvState(kv, smallCaches));
  const losses = new Map<InodeNumber, Loss[]>();
  for (const shard of new Set([...gaps.keys()].map(shardOfSegment))) await findLosses(states[shard] as KvState, gaps, losses);
  // A file without a name was deleted before the set.
  const paths = await findPaths(shards, new Set([...losses].flatMap(([ino, own]) => (lossAt(own, live) === null ? [] : ino))), signal);
  const files: MissingFile[] = [...paths].map(([ino, path]) => ({ path, missingBytes: 0, reason: "", ...lossAt(losses.get(ino), live) }));
  const snapshots = new LoadedSnapshots(async (ino) => states[shardOf(ino, states.length)] as KvState);
  const newestFirst = (await snapshots.list()).toReversed();
  for (const [ino, own] of losses) {
    signal.throwIfAborted();
    for (const snapshot of newestFirst) {
      const loss = lossAt(own, snapshot.cut);
      const path = loss && (await snapshots.pathOf(snapshot, ino));
      if (loss === null || path === null) continue;
      files.push({ path, ...loss, snapshot: shownName(snapshot.name) });
      break;
    }
  }
  return files.sort((one, other) => (one.path < other.path ? -1 : 1));
}
