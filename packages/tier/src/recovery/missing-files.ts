/** Finds the files of a loaded set and of its snapshots whose data the bucket does not have. */
import type { InodeNumber } from "@cfs/core";
import { findPaths, shownName } from "@cfs/engine";
import { isBacked, KvState, listRegions, live, shardOf } from "@cfs/namespace";
import type { KeySpace, ListedRegion } from "@cfs/namespace";
import { cutsShowing } from "../data/segment-ages.ts";
import { beginPhase } from "../job.ts";
import type { Job } from "../job.ts";
import type { Gaps } from "./gaps.ts";
import { LoadedSnapshots } from "./loaded-snapshots.ts";
import { smallCaches } from "./set-loader.ts";

export interface MissingFile {
  /** From the root of the file system. A last entry "(more files)" sums up those without room. */
  readonly path: string;
  readonly missingBytes: number;
  readonly reason: string;
  /** Only for a file in a snapshot: the newest one in which it lacks data. */
  readonly snapshot?: string;
}

const regionsPerPage = 500;

/** What a file lacks in the live tree, or in the views of the cuts from `first` to `last`. */
interface Loss {
  readonly first: number;
  readonly last: number;
  missingBytes: number;
  readonly reason: string;
}

interface Search {
  readonly gaps: Gaps;
  readonly job: Job;
  readonly filesMax: number;
  readonly losses: Map<InodeNumber, Loss[]>;
  /** Of the regions and versions of further files. */
  unnamedBytes: number;
}

async function findLosses(state: KvState, search: Search): Promise<void> {
  const { gaps, job, filesMax, losses } = search;
  const add = (ino: InodeNumber, loss: Loss): void => {
    const own = losses.get(ino) ?? [];
    const same = own.find(({ first, last }) => first === loss.first && last === loss.last);
    if (same === undefined) losses.set(ino, [...own, loss]);
    else same.missingBytes += loss.missingBytes;
  };
  let page: readonly ListedRegion[] = [];
  do {
    job.signal.throwIfAborted();
    page = await listRegions(state, page.at(-1) ?? null, regionsPerPage);
    for (const listed of page) {
      const lost = listed.region.extents.flatMap(({ source, lengthBytes }) => {
        job.progress.doneBytes = Math.min(job.progress.totalBytes, job.progress.doneBytes + lengthBytes);
        const segment = source.kind === "chunk" && gaps.has(source.segment) ? state.segment(source.segment) : null;
        return segment === null ? [] : { lengthBytes, reason: gaps.reasonOf(segment) };
      });
      // Reads go to the origin then. Its bucket may lack a version that only a snapshot has.
      if (lost[0] === undefined || isBacked(state.inode(listed.ino) ?? { xattrNames: [] })) continue;
      const loss = { missingBytes: lost.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0), reason: lost[0].reason };
      if (losses.size >= filesMax && !losses.has(listed.ino)) {
        search.unnamedBytes += loss.missingBytes;
        continue;
      }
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
export async function filesWithGaps(shards: readonly KeySpace[], gaps: Gaps, job: Job, filesMax = 100_000): Promise<MissingFile[]> {
  if (gaps.shards.size === 0) return [];
  const states = shards.map((kv) => new KvState(kv, smallCaches));
  const search: Search = { gaps, job, filesMax, losses: new Map(), unnamedBytes: 0 };
  const [{ losses }, { signal }] = [search, job];
  const damaged = states.filter((_, shard) => gaps.shards.has(shard));
  beginPhase(
    job,
    "names",
    damaged.reduce((sum, state) => sum + state.usage().allocatedBytes, 0),
  );
  for (const state of damaged) await findLosses(state, search);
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
  files.sort((one, other) => (one.path < other.path ? -1 : 1));
  const more = { path: "(more files)", missingBytes: search.unnamedBytes, reason: `only the first ${filesMax} files are named` };
  return more.missingBytes === 0 ? files : [...files, more];
}
