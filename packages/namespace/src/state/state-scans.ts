/**
 * What the server asks of the whole state, page by page: directory listings, and lists of orphans, zombies, segments and so on.
 *
 * Every function gives up to `limit` items after a given one, in order, and fewer only at the end. Dirty records are seen.
 * A listing never splits entries of one hash, because they share their cookie: it may give a few more than `limit`.
 */
import { assert } from "@cfs/core";
import type { ClientId, InodeNumber, SegmentId } from "@cfs/core";
import type { WasteEntry } from "../content/waste-lists.ts";
import { decodeRegion, decodeSegment, logRunCodec, truncationCodec } from "../format/content-format.ts";
import { decodeDirent, decodeOrphan } from "../format/record-format.ts";
import { decodeSession } from "../format/system-format.ts";
import type { KvEntry, KvKey } from "../kv/ordered-kv.ts";
import { firstNameCookie, hashAfterCookie, nameHashMax } from "../names/cookie.ts";
import * as keys from "../format/keys.ts";
import { regionOf } from "../snapshots/region-versions.ts";
import { live } from "../snapshots/snapshot-records.ts";
import { inodeDamage, readSound, segmentDamage, withNumber } from "./damaged-records.ts";
import type { OnDamaged } from "./damaged-records.ts";
import { scanMerged } from "./kv-scan.ts";
import type { KvState } from "./kv-state.ts";
import type { LogRunUse, NamedDirent, Region, Segment, Session } from "./records.ts";

export const listLimitMax = 10_000;

function namedDirent({ key, value }: KvEntry): NamedDirent {
  const { hash, name } = keys.parseDirentKey(key);
  return { ...decodeDirent(value), name, cookie: hash + firstNameCookie };
}

/** Entries after `cookie` (0: from the start) in cookie order; at least `limit` of them unless the directory ends. */
export async function listDirectory(state: KvState, parent: InodeNumber, cookie: number, limit: number): Promise<NamedDirent[]> {
  assert(limit >= 1 && limit <= listLimitMax, "a listing asks for 1 to 10,000 entries");
  const hash = hashAfterCookie(cookie);
  if (hash > nameHashMax) return [];
  const parts = state.direntScanParts(parent);
  // One more shows whether the last hash goes on. That is rare, so most pages take one scan.
  const askedCount = Math.min(limit + 1, listLimitMax);
  const entries = await scanMerged(parts, keys.direntKeyFrom(parent, hash), keys.direntKeyEnd(parent), askedCount);
  const [lastWanted, last] = [entries[limit - 1], entries[askedCount - 1]];
  if (lastWanted !== undefined && last !== undefined) {
    const end = keys.direntKeyFrom(parent, keys.parseDirentKey(lastWanted.key).hash + 1);
    if (last.key >= end) return entries.slice(0, limit).map(namedDirent);
    for (let at = keys.keyAfter(last.key); ;) {
      const more = await scanMerged(parts, at, end, limit);
      entries.push(...more);
      if (more.length < limit) break;
      at = keys.keyAfter((more.at(-1) as KvEntry).key);
    }
  }
  return entries.map(namedDirent);
}

type ScannedKind = Parameters<KvState["scanParts"]>[0];

/** `after` null: from the first record of the kind. */
async function scanKind(state: KvState, kind: ScannedKind, letter: string, after: KvKey | null, limit: number): Promise<KvEntry[]> {
  assert(limit >= 1 && limit <= listLimitMax, "a scan asks for 1 to 10,000 records");
  const { begin, end } = keys.kindRange(letter);
  const parts = state.scanParts(kind);
  if (after !== null) return scanMerged(parts, keys.keyAfter(after), end, limit);
  // Most lists of most shards are empty, and a scan of the store is expensive.
  const { setCount, emptyAt } = parts.emptiness;
  if (emptyAt === setCount) return [];
  const found = await scanMerged(parts, begin, end, limit);
  if (found.length === 0) parts.emptiness.emptyAt = setCount;
  return found;
}

/** As `scanKind`. `decode` gives undefined for a record to leave out, and the page is filled up. */
async function scanSound<Item>(
  state: KvState,
  {
    kind,
    letter,
    after,
    limit,
  }: { readonly kind: ScannedKind; readonly letter: string; readonly after: KvKey | null; readonly limit: number },
  decode: (entry: KvEntry) => Item | undefined,
): Promise<Item[]> {
  const items: Item[] = [];
  for (let from = after; ;) {
    const count = limit - items.length;
    const entries = await scanKind(state, kind, letter, from, count);
    items.push(...entries.map(decode).filter((item) => item !== undefined));
    if (items.length === limit || entries.length < count) return items;
    from = (entries.at(-1) as KvEntry).key;
  }
}

export function listOrphans(
  state: KvState,
  after: InodeNumber | 0,
  limit: number,
  onDamaged?: OnDamaged,
): Promise<{ readonly ino: InodeNumber; readonly owner: ClientId }[]> {
  const page = { kind: "orphans", letter: "O", after: after === 0 ? null : keys.orphanKey(after), limit } as const;
  return scanSound(state, page, ({ key, value }) => {
    const ino = keys.parseNumberKey(key) as InodeNumber;
    return readSound(state, inodeDamage(ino), () => ({ ino, owner: decodeOrphan(value) }), onDamaged);
  });
}

export async function listInodeNumbers(state: KvState, after: InodeNumber | 0, limit: number): Promise<InodeNumber[]> {
  const entries = await scanKind(state, "inodes", "I", after === 0 ? null : keys.inodeKey(after), limit);
  return entries.map(({ key }) => keys.parseNumberKey(key) as InodeNumber);
}

export async function listZombies(state: KvState, after: InodeNumber | 0, limit: number): Promise<InodeNumber[]> {
  const entries = await scanKind(state, "zombies", "Z", after === 0 ? null : keys.zombieKey(after), limit);
  return entries.map(({ key }) => keys.parseNumberKey(key) as InodeNumber);
}

export async function listTruncations(
  state: KvState,
  after: InodeNumber | 0,
  limit: number,
): Promise<{ readonly ino: InodeNumber; readonly sizeBytes: number }[]> {
  const entries = await scanKind(state, "truncations", "T", after === 0 ? null : keys.truncationKey(after), limit);
  return entries.map(({ key, value }) => ({ ino: keys.parseNumberKey(key) as InodeNumber, sizeBytes: truncationCodec.decode(value) }));
}

export async function listCandidates(state: KvState, after: SegmentId | 0, limit: number): Promise<SegmentId[]> {
  const entries = await scanKind(state, "candidates", "G", after === 0 ? null : keys.candidateKey(after), limit);
  return entries.map(({ key }) => keys.parseNumberKey(key) as SegmentId);
}

/** From the list of `after` down to `listMin`. */
export async function listWaste(state: KvState, after: WasteEntry, listMin: number, limit: number): Promise<WasteEntry[]> {
  const end = keys.keyAfter(keys.wasteKey({ list: listMin, id: Number.MAX_SAFE_INTEGER as SegmentId }));
  const entries = await state.derived.scan({ begin: keys.keyAfter(keys.wasteKey(after)), end, limit });
  return entries.map(({ key }) => keys.parseWasteKey(key));
}

function segmentIn(state: KvState, { key, value }: KvEntry, onDamaged: OnDamaged | undefined): Segment | undefined {
  const id = keys.segmentOfKey(key);
  return readSound(state, segmentDamage(id), () => withNumber(id, decodeSegment(value)), onDamaged);
}

export function listSegments(state: KvState, after: SegmentId | 0, limit: number, onDamaged?: OnDamaged): Promise<Segment[]> {
  const page = { kind: "segments", letter: "S", after: after === 0 ? null : keys.segmentKey(after), limit } as const;
  return scanSound(state, page, (entry) => segmentIn(state, entry, onDamaged));
}

/** Stands for a record that cannot be decoded. Nobody knows where its fragments are. */
export interface DamagedSegment {
  readonly id: SegmentId;
  readonly damage: string;
}

/** For passes that free nothing. It notes each damaged record, and reads past the cache. */
export async function listSegmentsToCheck(state: KvState, after: SegmentId | 0, limit: number): Promise<(Segment | DamagedSegment)[]> {
  const { begin, end } = keys.kindRange("S");
  const from = after === 0 ? begin : keys.keyAfter(keys.segmentKey(after));
  const entries = await scanMerged({ ...state.scanParts("segments"), isOnce: true }, from, end, limit);
  return entries.map((entry) => {
    const damaged = { id: keys.segmentOfKey(entry.key), damage: "" };
    return segmentIn(state, entry, (damage) => void (damaged.damage = damage)) ?? damaged;
  });
}

/** `after`: a file number, -1 from the start. */
export async function listLogRuns(state: KvState, after: number, limit: number): Promise<LogRunUse[]> {
  const entries = await scanKind(state, "logRuns", "J", after < 0 ? null : keys.logRunKey(after), limit);
  return entries.map(({ value }) => logRunCodec.decode(value));
}

export async function listSessions(state: KvState, after: ClientId | null, limit: number): Promise<Session[]> {
  const entries = await scanKind(state, "sessions", "C", after === null ? null : keys.sessionKey(after), limit);
  return entries.map(({ value }) => decodeSession(value));
}

export interface ListedRegion {
  readonly ino: InodeNumber;
  readonly index: number;
  /** Of its version; `live` for the region itself. */
  readonly cut: number;
  readonly region: Region;
}

type RegionPlace = Omit<ListedRegion, "region">;

/**
 * All regions of all files, and then all their versions. Extents pass from regions to versions, so
 * in this order a walk misses none that exists all the time.
 */
export async function listRegions(
  state: KvState,
  after: RegionPlace | null,
  limit: number,
  onDamaged?: OnDamaged,
): Promise<ListedRegion[]> {
  if (after !== null && after.cut !== live) return listRegionVersions(state, after, limit, onDamaged);
  const page = { kind: "regions", letter: "E", after: after === null ? null : keys.regionKey(after.ino, after.index), limit } as const;
  const regions = await scanSound(state, page, ({ key, value }) => {
    const place = keys.parseRegionKey(key);
    return readSound(state, inodeDamage(place.ino), () => ({ ...place, cut: live, region: decodeRegion(value) }), onDamaged);
  });
  return regions.length === limit ? regions : [...regions, ...(await listRegionVersions(state, null, limit - regions.length, onDamaged))];
}

/** Only the versions. */
export async function listRegionVersions(
  state: KvState,
  after: RegionPlace | null,
  limit: number,
  onDamaged?: OnDamaged,
): Promise<ListedRegion[]> {
  const { versions } = state;
  const found: ListedRegion[] = [];
  const first = after === null ? "E" : keys.regionKey(after.ino, after.index);
  for (let begin = keys.marksKey(first); !versions.isEmpty;) {
    const page = await scanMerged(state.versionScanParts(), begin, keys.marksKey("F"), limit);
    for (const key of page.map((entry) => entry.key.slice(1))) {
      const place = keys.parseRegionKey(key);
      const describe = inodeDamage(place.ino);
      for (const { cut } of readSound(state, describe, () => versions.marksOf(key), onDamaged) ?? []) {
        if (key === first && cut <= (after?.cut ?? live)) continue;
        const region = readSound(state, describe, () => regionOf(versions.get({ cut, key })), onDamaged);
        if (region !== undefined && found.push({ ...place, cut, region }) === limit) return found;
      }
    }
    if (page.length < limit) break;
    begin = keys.keyAfter((page.at(-1) as KvEntry).key);
  }
  return found;
}
