/**
 * What has changed between two cuts, by inode and by range, for programs that copy only that.
 * All arguments and results are plain JSON.
 */
import type { InodeNumber } from "@cfs/core";
import { extentEnd } from "../content/extents.ts";
import * as keys from "../format/keys.ts";
import type { KvState } from "../state/kv-state.ts";
import { regionBytes } from "../state/records.ts";
import type { Extent, Inode, Region } from "../state/records.ts";
import { firstChange } from "./changed-records.ts";
import type { ChangedPage, ChangedRecord, CutPair } from "./changed-records.ts";
import { extentsNotIn, extentsWithin } from "./region-versions.ts";
import type { VersionId } from "./snapshot-records.ts";
import { listVersionedKeys } from "./snapshot-scans.ts";

export interface FileSpan {
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  readonly isHole: boolean;
}

export interface SpanPage {
  /** In the order of the file. Holes may lie behind its end. */
  readonly spans: readonly FileSpan[];
  readonly next: number | null;
}

export interface HistoryPosition {
  readonly shard: number;
  readonly after: VersionId | null;
}

export interface HistoryPage {
  readonly records: readonly ChangedRecord[];
  readonly readCount: number;
  readonly next: HistoryPosition | null;
}

export type Home = NonNullable<Inode["home"]>;

export interface History {
  /** Of the whole file system. A directory with another mtime counts as modified. */
  changes(cuts: CutPair, from: HistoryPosition | null): Promise<HistoryPage>;
  /** Of a file that has extents at both cuts. `from` is 0 or the `next` of a page. */
  spans(ino: InodeNumber, cuts: CutPair, from: number): Promise<SpanPage>;
  /** Hints, as names/homes.ts says. */
  homes(cut: number, inos: readonly InodeNumber[]): Promise<(Home | null)[]>;
}

const regionsPerPage = 64;
const versionsPerPage = 256;

/** Most shards have no change, so one page covers several. */
export async function historyPage(
  shardCount: number,
  from: HistoryPosition | null,
  read: (position: HistoryPosition) => Promise<ChangedPage>,
): Promise<HistoryPage> {
  const records: ChangedRecord[] = [];
  let readCount = 0;
  let next = from ?? { shard: 0, after: null };
  while (next.shard < shardCount && readCount < versionsPerPage) {
    const page = await read(next);
    records.push(...page.records);
    readCount += page.readCount;
    next = { shard: next.shard + (page.last === null ? 1 : 0), after: page.last };
  }
  return { records, readCount, next: next.shard < shardCount ? next : null };
}

function storedPart(region: Region | null): Region {
  return { extents: region?.extents.filter(({ source }) => source.kind !== "reserved") ?? [] };
}

function holesWithin(region: Region, range: Extent): FileSpan[] {
  const holes: FileSpan[] = [];
  let at = range.offsetBytes;
  for (const next of [...extentsWithin(region, at, extentEnd(range)), { offsetBytes: extentEnd(range), lengthBytes: 0 }]) {
    if (next.offsetBytes > at) holes.push({ offsetBytes: at, lengthBytes: next.offsetBytes - at, isHole: true });
    at = next.offsetBytes + next.lengthBytes;
  }
  return holes;
}

/** Equal extents prove equal bytes, and only a region with a version can differ. */
export async function listChangedSpans(state: KvState, ino: InodeNumber, cuts: CutPair, from: number): Promise<SpanPage> {
  const page = await listVersionedKeys(state, keys.regionKey(ino, from), keys.fileRange("E", ino).end, regionsPerPage);
  const [before, after] = [state.at(cuts.older), state.at(cuts.newer)];
  const spans: FileSpan[] = [];
  let index = from;
  for (const key of page) {
    index = keys.parseRegionKey(key).index;
    if (firstChange(state, key, cuts) === undefined) continue;
    const [older, newer] = [storedPart(before.region(ino, index)), storedPart(after.region(ino, index))];
    const written = extentsNotIn(newer.extents, older).map(({ offsetBytes, lengthBytes }) => ({ offsetBytes, lengthBytes, isHole: false }));
    const found = [...written, ...older.extents.flatMap((extent) => holesWithin(newer, extent))];
    for (const span of found.sort((one, other) => one.offsetBytes - other.offsetBytes))
      spans.push({ ...span, offsetBytes: index * regionBytes + span.offsetBytes });
  }
  return { spans, next: page.length < regionsPerPage ? null : index + 1 };
}
