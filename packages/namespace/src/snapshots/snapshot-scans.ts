/**
 * What needs a scan of the store: listings and searches in a view, and the lists of versions,
 * snapshots and schedules. Dirty records are seen.
 */
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import type { KvEntry, KvKey } from "../kv/ordered-kv.ts";
import { firstNameCookie, hashAfterCookie, nameHashMax } from "../names/cookie.ts";
import { isBacked } from "../origins/origin-marks.ts";
import { scanMerged } from "../state/kv-scan.ts";
import type { KvState } from "../state/kv-state.ts";
import { locate, seekData } from "../state/queries.ts";
import type { Sought } from "../state/queries.ts";
import { regionBytes } from "../state/records.ts";
import type { NamedDirent } from "../state/records.ts";
import { listDirectory } from "../state/state-scans.ts";
import { scheduleCodec, snapshotCodec } from "./snapshot-format.ts";
import { live } from "./snapshot-records.ts";
import type { Schedule, Snapshot, VersionId } from "./snapshot-records.ts";
import { isCacheTop } from "./view.ts";

export interface DirectoryPage {
  readonly entries: readonly NamedDirent[];
  readonly isEnd: boolean;
}

/** Names that the live directory has gained since the cut are read in vain, so pages are long. */
const namesPerScanMin = 256;
/** One step of a search for data or holes looks at so much of a file. */
const seekStepBytes: number = 16 * regionBytes;

function scan(state: KvState, begin: KvKey, end: KvKey, limit: number): Promise<KvEntry[]> {
  return scanMerged(state.versionScanParts(), begin, end, limit);
}

/** The keys in [begin, end) that have versions, fewer than `limit` only at the end. */
export async function listVersionedKeys(state: KvState, begin: KvKey, end: KvKey, limit: number, isOnce = false): Promise<KvKey[]> {
  if (state.versions.isEmpty) return [];
  return (await scanMerged({ ...state.versionScanParts(), isOnce }, keys.marksKey(begin), keys.marksKey(end), limit)).map(({ key }) =>
    key.slice(1),
  );
}

/**
 * The versions of the cuts in [begin, end), by cut and key: what has changed from cut `begin` to
 * cut `end`. Inodes that were made in between have none.
 */
export async function listVersions(
  state: KvState,
  { begin, end }: { readonly begin: number; readonly end: number },
  after: VersionId | null,
  limit: number,
): Promise<VersionId[]> {
  const from = after === null ? keys.versionKey(begin, "") : keys.keyAfter(keys.versionKey(after.cut, after.key));
  const to = end > keys.cutMax ? keys.kindRange("H").end : keys.versionKey(end, "");
  return (await scan(state, from, to, limit)).map(({ key }) => keys.parseVersionKey(key));
}

async function listAll<Value>(state: KvState, letter: string, decode: (bytes: Uint8Array) => Value): Promise<Value[]> {
  const { begin, end } = keys.kindRange(letter);
  return (await scan(state, begin, end, 10_000)).map(({ value }) => decode(value));
}

/** Of the first shard, the oldest first. */
export async function listSnapshots(state: KvState): Promise<Snapshot[]> {
  return (await listAll(state, "s", snapshotCodec.decode)).sort((one, other) => one.cut - other.cut);
}

export function listSchedules(state: KvState): Promise<Schedule[]> {
  return listAll(state, "r", scheduleCodec.decode);
}

/**
 * The names of the view behind `cookie`, and the cookie up to which they are complete. The live
 * names are read first: one that goes meanwhile has its version when the versions are read.
 */
async function namesAfter(
  state: KvState,
  cut: number,
  parent: InodeNumber,
  cookie: number,
  limit: number,
): Promise<[NamedDirent[], number]> {
  const now = isCacheTop(state, parent) ? [] : await listDirectory(state, parent, cookie, limit);
  let upTo = now.length < limit ? Infinity : (now.at(-1) as NamedDirent).cookie;
  const endAt = (last: number): KvKey =>
    last === Infinity ? keys.direntKeyEnd(parent) : keys.direntKeyFrom(parent, hashAfterCookie(last));
  const cookies = new Map(now.map((entry) => [entry.name, entry.cookie]));
  for (let begin = keys.direntKeyFrom(parent, hashAfterCookie(cookie)); ;) {
    const changed = await listVersionedKeys(state, begin, endAt(upTo), limit);
    for (const { name, hash } of changed.map(keys.parseDirentKey)) cookies.set(name, hash + firstNameCookie);
    if (changed.length < limit) break;
    // Only names with the hash of the last one are still needed.
    const last = changed.at(-1) as KvKey;
    [begin, upTo] = [keys.keyAfter(last), keys.parseDirentKey(last).hash + firstNameCookie];
  }
  const view = state.at(cut);
  const entries = [...cookies].flatMap(([name, own]) => {
    const dirent = own <= upTo ? view.dirent(parent, name) : null;
    return dirent === null ? [] : [{ ...dirent, name, cookie: own }];
  });
  return [entries.sort((one, other) => one.cookie - other.cookie || (one.name < other.name ? -1 : 1)), upTo];
}

/** About `limit` entries in cookie order, and at least one unless the directory ends. */
export async function listDirectoryAt(
  state: KvState,
  cut: number,
  parent: InodeNumber,
  cookie: number,
  limit: number,
): Promise<DirectoryPage> {
  if (cut === live) {
    const entries = await listDirectory(state, parent, cookie, limit);
    return { entries, isEnd: entries.length < limit };
  }
  for (let from = cookie; hashAfterCookie(from) <= nameHashMax;) {
    const [found, upTo] = await namesAfter(state, cut, parent, from, from === cookie ? limit : Math.max(limit, namesPerScanMin));
    // Entries of one cookie stay together.
    const last = found[limit - 1]?.cookie ?? upTo;
    const entries = found.filter((entry) => entry.cookie <= last);
    if (entries.length > 0 || upTo === Infinity) return { entries, isEnd: upTo === Infinity && entries.length === found.length };
    from = upTo;
  }
  return { entries: [], isEnd: true };
}

/** As `seek`, in a view. */
export async function seekAt(state: KvState, cut: number, ino: InodeNumber, offsetBytes: number, whence: number): Promise<Sought> {
  const view = state.at(cut);
  const inode = view.inode(ino);
  if (inode === null || offsetBytes >= inode.sizeBytes) return null;
  const wantsData = whence === seekData;
  if (isBacked(inode)) return wantsData ? offsetBytes : inode.sizeBytes;
  if (!inode.hasExtents)
    return wantsData ? (offsetBytes < inode.inlineBytes ? offsetBytes : null) : Math.max(offsetBytes, inode.inlineBytes);
  const end = (Math.floor(offsetBytes / seekStepBytes) + 1) * seekStepBytes;
  const pieces = locate(view, inode, offsetBytes, end - offsetBytes);
  const found = pieces.find(({ source }) => wantsData === (source.kind === "log" || source.kind === "chunk"));
  if (found !== undefined) return found.offsetBytes;
  if (end >= inode.sizeBytes) return wantsData ? null : inode.sizeBytes;
  if (!wantsData) return { goesOnAt: end };
  const begin = end / regionBytes;
  const [now = Infinity] = state.findRegions(ino, { begin, end: Infinity, countMax: 1, isBackward: false });
  const [changed] = await listVersionedKeys(state, keys.regionKey(ino, begin), keys.fileRange("E", ino).end, 1);
  const goesOnAt = Math.min(now, changed === undefined ? Infinity : keys.parseRegionKey(changed).index) * regionBytes;
  return goesOnAt >= inode.sizeBytes ? null : { goesOnAt };
}
