/** The caches of a `KvState`: for each kind of record its key, its format and its capacity. */
import type { ClientId, InodeNumber, SegmentId } from "@cfs/core";
import { scrubCodec } from "../content/scrub-progress.ts";
import { topologyCodec } from "../spreads/spreads.ts";
import type { ShardScrub } from "../content/scrub-progress.ts";
import type { Topology } from "../spreads/spreads.ts";
import { saltCodec } from "../content/stamps.ts";
import * as content from "../format/content-format.ts";
import * as keys from "../format/keys.ts";
import { decodeInode, decodeOrphan, encodeInode, encodeOrphan } from "../format/record-format.ts";
import * as system from "../format/system-format.ts";
import type { KvKey, OrderedKv } from "../kv/ordered-kv.ts";
import { bookCodec } from "../transaction/transaction-format.ts";
import type { TransactionBook } from "../transaction/transactions.ts";
import { decodeTrustBook, encodeTrustBook } from "../trust/trust-format.ts";
import type { TrustBook } from "../trust/trust-records.ts";
import { comparisonCodec } from "./comparison.ts";
import type { Comparison } from "./comparison.ts";
import { DirentCache } from "./dirent-cache.ts";
import type { CacheCapacity } from "./generations.ts";
import { RecordCache } from "./record-cache.ts";
import type { Inode, LogRunUse, Region, RegionList, Segment, Session, Superblock, Usage } from "./records.ts";

/**
 * Clean records kept at most, by kind, or what several states share. An inode takes about 0.5 KiB.
 */
export interface KvStateOptions {
  readonly inodes: CacheCapacity;
  readonly dirents: CacheCapacity;
  readonly regions: CacheCapacity;
  readonly segments: CacheCapacity;
  /** Values of extended attributes, and inline data. */
  readonly xattrs: CacheCapacity;
  /** Each of: runs, bitmaps, orphans, zombies, candidates, runs of log entries, sessions. */
  readonly others: CacheCapacity;
  /** A file with more runs gets bitmaps. All replicas must agree, so only tests set it. */
  readonly runsMax: number;
}

export const kvStateDefaults: KvStateOptions = {
  inodes: 65_536,
  dirents: 262_144,
  regions: 8192,
  segments: 8192,
  xattrs: 1024,
  others: 16_384,
  runsMax: 256,
};

export type RecordCaches = {
  readonly inodes: RecordCache<InodeNumber, Inode>;
  readonly inlines: RecordCache<InodeNumber, Uint8Array>;
  readonly dirents: DirentCache;
  readonly xattrs: RecordCache<KvKey, Uint8Array>;
  readonly orphans: RecordCache<InodeNumber, ClientId>;
  readonly zombies: RecordCache<InodeNumber, true>;
  readonly truncations: RecordCache<InodeNumber, number>;
  readonly regions: RecordCache<KvKey, Region>;
  readonly segments: RecordCache<SegmentId, Segment>;
  readonly candidates: RecordCache<SegmentId, true>;
  readonly logRuns: RecordCache<number, LogRunUse>;
  readonly sessions: RecordCache<ClientId, Session>;
  readonly superblocks: RecordCache<KvKey, Superblock>;
  readonly usages: RecordCache<KvKey, Usage>;
  readonly salts: RecordCache<KvKey, string>;
  readonly scrubs: RecordCache<KvKey, ShardScrub>;
  readonly topologies: RecordCache<KvKey, Topology>;
  readonly comparisons: RecordCache<KvKey, Comparison>;
  readonly books: RecordCache<KvKey, TransactionBook>;
  readonly trust: RecordCache<KvKey, TrustBook>;
  readonly audit: RecordCache<KvKey, Uint8Array>;
  readonly tier: RecordCache<KvKey, Uint8Array>;
  readonly lists: RecordCache<InodeNumber, RegionList>;
  readonly bitmaps: RecordCache<KvKey, Uint8Array>;
};

/** What a listing uses of them. It changes no record. */
export interface ListedCaches {
  readonly inodes: Pick<RecordCaches["inodes"], "cached" | "beginFill">;
  readonly inlines: Pick<RecordCaches["inlines"], "beginFill">;
  readonly dirents: Pick<DirentCache, "changeCountOf">;
}

/** The capacity of a cache for one record: it never fills a generation, so the record stays. */
const loneCapacity = 4;

const noBytes: Uint8Array = new Uint8Array(0);
const markKind = { encode: (): Uint8Array => noBytes, decode: (): true => true };
/** A value from the store may share its memory with many others, so the cache keeps a copy. */
const bytesKind = { encode: (value: Uint8Array): Uint8Array => value, decode: (bytes: Uint8Array): Uint8Array => new Uint8Array(bytes) };
const sameKey = (key: KvKey): KvKey => key;

export function recordCaches(kv: OrderedKv, max: KvStateOptions): RecordCaches {
  return {
    inodes: new RecordCache(kv, { keyOf: keys.inodeKey, encode: encodeInode, decode: decodeInode }, max.inodes),
    dirents: new DirentCache(kv, max.dirents),
    xattrs: new RecordCache(kv, { keyOf: sameKey, ...bytesKind }, max.xattrs),
    inlines: new RecordCache(kv, { keyOf: keys.inlineKey, ...bytesKind }, max.xattrs),
    orphans: new RecordCache(kv, { keyOf: keys.orphanKey, encode: encodeOrphan, decode: decodeOrphan }, max.others),
    zombies: new RecordCache(kv, { keyOf: keys.zombieKey, ...markKind }, max.others),
    truncations: new RecordCache(kv, { keyOf: keys.truncationKey, ...content.truncationCodec }, max.others),
    regions: new RecordCache(kv, { keyOf: sameKey, encode: content.encodeRegion, decode: content.decodeRegion }, max.regions),
    lists: new RecordCache(kv, { keyOf: keys.runsKey, encode: content.encodeRuns, decode: content.decodeRuns }, max.others),
    bitmaps: new RecordCache(kv, { keyOf: sameKey, ...content.bitmapCodec }, max.others),
    segments: new RecordCache(kv, { keyOf: keys.segmentKey, encode: content.encodeSegment, decode: content.decodeSegment }, max.segments),
    candidates: new RecordCache(kv, { keyOf: keys.candidateKey, ...markKind }, max.others),
    logRuns: new RecordCache(kv, { keyOf: keys.logRunKey, ...content.logRunCodec }, max.others),
    sessions: new RecordCache(kv, { keyOf: keys.sessionKey, encode: system.encodeSession, decode: system.decodeSession }, max.others),
    superblocks: new RecordCache(kv, { keyOf: sameKey, encode: system.encodeSuperblock, decode: system.decodeSuperblock }, loneCapacity),
    usages: new RecordCache(kv, { keyOf: sameKey, encode: system.encodeUsage, decode: system.decodeUsage }, loneCapacity),
    salts: new RecordCache(kv, { keyOf: sameKey, ...saltCodec }, loneCapacity),
    scrubs: new RecordCache(kv, { keyOf: sameKey, ...scrubCodec }, loneCapacity),
    topologies: new RecordCache(kv, { keyOf: sameKey, ...topologyCodec }, loneCapacity),
    comparisons: new RecordCache(kv, { keyOf: sameKey, ...comparisonCodec }, loneCapacity),
    books: new RecordCache(kv, { keyOf: sameKey, ...bookCodec }, loneCapacity),
    trust: new RecordCache(kv, { keyOf: sameKey, encode: encodeTrustBook, decode: decodeTrustBook }, loneCapacity),
    audit: new RecordCache(kv, { keyOf: sameKey, ...bytesKind }, max.xattrs),
    tier: new RecordCache(kv, { keyOf: sameKey, ...bytesKind }, 2 * loneCapacity),
  };
}
