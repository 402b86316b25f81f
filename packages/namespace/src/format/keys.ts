/**
 * Keys of the namespace in the ordered key-value store: binary strings, numbers big-endian, so that
 * they sort by number.
 *
 *     I|ino8               inode                          S|segment8     segment
 *     D|dir8|hash8|name    directory entry                J|run8         live counters of a run of log entries
 *     X|ino8|name          value of an extended attribute G|segment8     dead or thin segment (until e is complete)
 *     E|ino8|region4       extents of one region          C|clientId     session
 *     M|ino8               which regions exist            U              usage sums
 *     O|ino8               orphan: unlinked but open      B              superblock
 *     Z|ino8               content without inode          A              applied log index (written by the driver)
 *     T|ino8               a truncate that goes in steps   P              transactions over several shards
 *     F|ino8               inline data of a small file    K              who belongs to the cluster
 *                                                          V|node|seq8    a line of a node's audit log
 *     L|index8             payload that a restore brought  Q, Qs          S3 tier: settings, stamps
 *     l|…, m|…             S3 tier: tier/tier-lists.ts     Q|queue1|name  its tasks; Qc their checksum
 *     N|ino8|level1|n4     bitmap of regions, if M says so
 *     H|cut4|key           old value of I, F, D, X or E   k              the cuts that are kept
 *     Y|key                the cuts of its old values     s|name         snapshot
 *                                                         r|ino8         schedule of snapshots
 *     t|ino8               the trash holds the inode      w|0, w|1       its settings, its sums
 *     u|dir8|-time8|-ino8|name  entry of the trash        w|2|end8|time8|key  when it expires
 *     w|4|kind1|id8        the trash of an account        w|5|kind1|id8|key of w|2  its entries
 *     W|0, W|1|page8       feed: its head, its items      W|3|id8, W|4   a batch, the newest one
 *     W|2|ino8|number8     a directory before that item   f|0, f|1       its settings, the webhooks
 *     x|0, x|1|ino8        table of trees: head, a tree   x|2|ino8       the walk of a directory
 *     x|3                  the search for names
 *     h|0, h|1|ino8        dedupe: head, a waiting file   h|2|tenant8|hash8  index of chunks
 *     h|3|segment8|ino8|region4  back reference           h|4            progress of recompression
 *     q|0|kind1|id8        usage of an account            q|1|kind1|id8  its quota
 *     q|2                  the number of quotas           q|3            the count for owners
 *     i|0, i|1             screening: head, size of j     j|id8|key      a value at its beginning
 *     y|0, y|1             retention: settings, sums      y|2, y|3 + due8|ino8  locked, waiting files
 *     c|0, c|1 to c|3      topology, queue of the mover   n|name|segment8  member of a cohort
 *     c                    progress of the scrub          d              comparison of the replicas
 *     g|255-list1|segment8 a segment on a list of waste   a|0, a|1|…     derived keys: first pass, sums
 *     p|drive4|container4|block4|segment8                 a fragment lies there
 *     e|0|segment8         dead segment                   e|1|eighths1|segment8  thin segment
 *     e|2|255-mib1|segment8                               segment that may be holed
 *     R|0|segment8         homes of a segment             R|1|drive4|container4|block4  left place
 *     R|2                  first pass for references      R|3            bytes of zombies
 *     R|4|run8             parcels with data of a run     v|1|kind1      result of a count
 *     v|2 to v|5           snapshots/ledger-format.ts     v|6, v|7       figures/move-log.ts
 *     v|8                  keep/cache-changes.ts          v|9, v|10      damage/damage-state.ts
 *     o|0, o|1|id8         origins: settings, sums        o|2, o|3 + id8|n8  fills, skipped keys
 *     b                    salt for segments without a stamp
 *
 * Invariant: one letter per kind of record, never used for another; every char code is 0 to 255.
 */
import { assert } from "@cfs/core";
import type { ClientId, InodeNumber, Name, SegmentId } from "@cfs/core";
import type { WasteEntry } from "../content/waste-lists.ts";
import type { BackReference, Fingerprint } from "../dedupe/dedupe-records.ts";
import type { Due } from "../keep/keep-records.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { accountKinds } from "../quotas/quota-records.ts";
import type { Account } from "../quotas/quota-records.ts";
import type { FragmentPlace } from "../state/records.ts";
import type { TrashId } from "../trash/trash-records.ts";

const twoTo32 = 0x1_0000_0000;

/** A safe non-negative integer as 8 bytes, big-endian. */
export function big8(value: number): string {
  const high = Math.floor(value / twoTo32);
  const low = value >>> 0;
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
  );
}

export function big4(value: number): string {
  return String.fromCharCode(value >>> 24, (value >>> 16) & 0xff, (value >>> 8) & 0xff, value & 0xff);
}

export function number4(key: KvKey, at: number): number {
  return key.charCodeAt(at) * 0x100_0000 + ((key.charCodeAt(at + 1) << 16) | (key.charCodeAt(at + 2) << 8) | key.charCodeAt(at + 3));
}

export function number8(key: KvKey, at: number): number {
  return number4(key, at) * twoTo32 + number4(key, at + 4);
}

/** Names of extended attributes may hold any text; the key holds its UTF-8 bytes, one per char. */
export function xattrNameBytes(name: string): string {
  // oxlint-disable-next-line no-control-regex
  return /^[\0-\x7f]*$/.test(name) ? name : Buffer.from(name, "utf8").toString("latin1");
}

export const usageKey: KvKey = "U";
export const superblockKey: KvKey = "B";
export const transactionsKey: KvKey = "P";
export const tierKey: KvKey = "Q";
export const tierStampsKey: KvKey = "Qs";
export const trustKey: KvKey = "K";
export const saltKey: KvKey = "b";
export const derivedPassKey: KvKey = "a\x00";
export const sumRange: { begin: KvKey; end: KvKey } = { begin: "a\x01", end: "a\x02" };
export const scrubKey: KvKey = "c";
export const topologyKey: KvKey = "c\x00";
export const screeningKey: KvKey = "i\x00";
export const oldBytesKey: KvKey = "i\x01";
export const comparisonKey: KvKey = "d";
/**
 * Reserved for the driver: how far the log is applied, written in the same batch as the records.
 */
export const appliedKey: KvKey = "A";

export function inodeKey(ino: InodeNumber): KvKey {
  return `I${big8(ino)}`;
}

export function inlineKey(ino: InodeNumber): KvKey {
  return `F${big8(ino)}`;
}

export function direntKey(parent: InodeNumber, hash: number, name: Name): KvKey {
  return `D${big8(parent)}${big8(hash)}${name}`;
}

/** The first key of entries of `parent` whose hash is at least `hash`. */
export function direntKeyFrom(parent: InodeNumber, hash: number): KvKey {
  return `D${big8(parent)}${big8(hash)}`;
}

/** The first key after all entries of `parent`. */
export function direntKeyEnd(parent: InodeNumber): KvKey {
  return `D${big8(parent + 1)}`;
}

export function parseDirentKey(key: KvKey): { parent: InodeNumber; hash: number; name: Name } {
  assert(key.length > 17 && key.startsWith("D"), "a dirent key holds directory, hash and name");
  return { parent: number8(key, 1) as InodeNumber, hash: number8(key, 9), name: key.slice(17) as Name };
}

export function xattrKey(ino: InodeNumber, name: string): KvKey {
  return `X${big8(ino)}${xattrNameBytes(name)}`;
}

export function parseXattrKey(key: KvKey): { ino: InodeNumber; nameBytes: string } {
  return { ino: number8(key, 1) as InodeNumber, nameBytes: key.slice(9) };
}

let lastRegion = { ino: -1, index: 0, key: "" };

export function regionKey(ino: InodeNumber, index: number): KvKey {
  // One access asks for the same key several times, and V8 hashes each new string again.
  if (ino !== lastRegion.ino || index !== lastRegion.index) lastRegion = { ino, index, key: ["E", big8(ino), big4(index)].join("") };
  return lastRegion.key;
}

export function parseRegionKey(key: KvKey): { ino: InodeNumber; index: number } {
  return { ino: number8(key, 1) as InodeNumber, index: number4(key, 9) };
}

export function runsKey(ino: InodeNumber): KvKey {
  return `M${big8(ino)}`;
}

export function bitmapKey(ino: InodeNumber, level: number, number: number): KvKey {
  return `N${big8(ino)}${String.fromCharCode(level)}${big4(number)}`;
}

export function parseBitmapKey(key: KvKey): { ino: InodeNumber; level: number; number: number } {
  return { ino: number8(key, 1) as InodeNumber, level: key.charCodeAt(9), number: number4(key, 10) };
}

export function orphanKey(ino: InodeNumber): KvKey {
  return `O${big8(ino)}`;
}

export function zombieKey(ino: InodeNumber): KvKey {
  return `Z${big8(ino)}`;
}

export function truncationKey(ino: InodeNumber): KvKey {
  return `T${big8(ino)}`;
}

export function segmentKey(id: SegmentId): KvKey {
  return `S${big8(id)}`;
}

/** The segment of a derived key. A damaged key gives a number that no segment has. */
export function segmentOfKey(key: KvKey): SegmentId {
  return (key.length > 8 ? number8(key, key.length - 8) : 0) as SegmentId;
}

/** The fragments of a drive sort as they lie on it. */
export function placeKey({ drive, container, offsetBytes }: FragmentPlace, id: SegmentId): KvKey {
  return ["p", big4(drive), big4(container), big4(offsetBytes / 4096), big8(id)].join("");
}

export function containerOfPlaceKey(key: KvKey): number {
  return number4(key, 5);
}

/** The fragments in the containers [begin, end) of a drive. */
export function placeRange(drive: number, begin = 0, end: number = twoTo32): { begin: KvKey; end: KvKey } {
  return { begin: `p${big4(drive)}${big4(begin)}`, end: end >= twoTo32 ? `p${big4(drive + 1)}` : `p${big4(drive)}${big4(end)}` };
}

/** The highest grade comes first. */
export function wasteKey({ list, id }: WasteEntry): KvKey {
  return `g${String.fromCharCode(255 - list)}${big8(id)}`;
}

export function parseWasteKey(key: KvKey): WasteEntry {
  return { list: 255 - key.charCodeAt(1), id: number8(key, 2) as SegmentId };
}

export function candidateKey(id: SegmentId): KvKey {
  return `G${big8(id)}`;
}

export const deadRange: { begin: KvKey; end: KvKey } = { begin: "e\x00", end: "e\x01" };
export const thinRange: { begin: KvKey; end: KvKey } = { begin: "e\x01", end: "e\x02" };
export const holedRange: { begin: KvKey; end: KvKey } = { begin: "e\x02", end: "e\x03" };
export const homesRange: { begin: KvKey; end: KvKey } = { begin: "R\x00", end: "R\x01" };
export const leftPlaceRange: { begin: KvKey; end: KvKey } = { begin: "R\x01", end: "R\x02" };
export const referencePassKey: KvKey = "R\x02";
export const zombieBytesKey: KvKey = "R\x03";

export function homesKey(id: SegmentId): KvKey {
  return `${homesRange.begin}${big8(id)}`;
}

export function loggedParcelsKey(run: number): KvKey {
  return `R\x04${big8(run)}`;
}

export function leftPlaceKey({ drive, container, offsetBytes }: FragmentPlace): KvKey {
  return `${leftPlaceRange.begin}${big4(drive)}${big4(container)}${big4(offsetBytes / 4096)}`;
}

export function parseLeftPlaceKey(key: KvKey): FragmentPlace {
  return { drive: number4(key, 2), container: number4(key, 6), offsetBytes: number4(key, 10) * 4096 };
}

export function logRunKey(run: number): KvKey {
  return `J${big8(run)}`;
}

export function auditKey(node: string, seq: number): KvKey {
  return `V${node}${big8(seq)}`;
}

export function payloadKey(entryIndex: number): KvKey {
  return `L${big8(entryIndex)}`;
}

export const cutsKey: KvKey = "k";
export const cutMax = 0xffff_ffff;

/** Whether snapshots save old values of this record. */
export function isVersioned(key: KvKey): boolean {
  return key.length >= 9 && "IFDXE".includes(key.charAt(0));
}

/** The inode that a record with versions belongs to; for an entry, its directory. */
export function ownerOfKey(key: KvKey): InodeNumber {
  return number8(key, 1) as InodeNumber;
}

export function versionKey(cut: number, key: KvKey): KvKey {
  return `H${big4(cut)}${key}`;
}

export function parseVersionKey(key: KvKey): { cut: number; key: KvKey } {
  return { cut: number4(key, 1), key: key.slice(5) };
}

export function marksKey(key: KvKey): KvKey {
  return `Y${key}`;
}

export function oldValueKey(screening: number, key: KvKey): KvKey {
  return `j${big8(screening)}${key}`;
}

export function snapshotKey(name: Name): KvKey {
  return `s${name}`;
}

export function scheduleKey(root: InodeNumber): KvKey {
  return `r${big8(root)}`;
}

export const trashSettingsKey: KvKey = "w\x00";
export const trashSumsKey: KvKey = "w\x01";
export const restoreJobsKey: KvKey = "w\x03";
export const expiryRange: { begin: KvKey; end: KvKey } = { begin: "w\x02", end: "w\x03" };

export function trashHoldKey(ino: InodeNumber): KvKey {
  return `t${big8(ino)}`;
}

/** The entries of a directory sort from the newest to the oldest, by time and then by inode. */
export function trashEntryKey({ parent, timeUs, ino, name }: TrashId): KvKey {
  return `u${big8(parent)}${big8(Number.MAX_SAFE_INTEGER - timeUs)}${big8(Number.MAX_SAFE_INTEGER - ino)}${name}`;
}

export function parseTrashEntryKey(key: KvKey): TrashId {
  const timeUs = Number.MAX_SAFE_INTEGER - number8(key, 9);
  const ino = (Number.MAX_SAFE_INTEGER - number8(key, 17)) as InodeNumber;
  return { parent: number8(key, 1) as InodeNumber, timeUs, ino, name: key.slice(25) as Name };
}

/** Entries that expire together sort from the oldest, because a lack of space takes the first. */
export function expiryKey(expiresMs: number, id: TrashId): KvKey {
  return `${expiryRange.begin}${big8(expiresMs)}${big8(id.timeUs)}${trashEntryKey(id)}`;
}

export const trashShareRange: { begin: KvKey; end: KvKey } = { begin: "w\x04", end: "w\x05" };

/** `parseQuotaUsageKey` reads it too. */
export function trashShareKey(account: Account): KvKey {
  return `${trashShareRange.begin}${accountPart(account)}`;
}

/** Each key is `begin` and an `expiryKey`. */
export function accountExpiryRange(account: Account): { begin: KvKey; end: KvKey } {
  const begin = `w\x05${accountPart(account)}`;
  return { begin, end: `${begin}\xff` };
}

export function parseExpiryKey(key: KvKey): { expiresMs: number; id: TrashId } {
  return { expiresMs: number8(key, 2), id: parseTrashEntryKey(key.slice(18)) };
}

export const keepSettingsKey: KvKey = "y\x00";
export const keepSumsKey: KvKey = "y\x01";
export type DueList = "locked" | "waiting";
export const dueRanges: Readonly<Record<DueList, { begin: KvKey; end: KvKey }>> = {
  locked: { begin: "y\x02", end: "y\x03" },
  waiting: { begin: "y\x03", end: "y\x04" },
};

export function dueKey(list: DueList, { dueSec, ino }: Due): KvKey {
  return `${dueRanges[list].begin}${big8(dueSec)}${big8(ino)}`;
}

export function parseDueKey(key: KvKey): Due {
  return { dueSec: number8(key, 2), ino: number8(key, 10) as InodeNumber };
}

export const feedHeadKey: KvKey = "W\x00";
export const feedNewestKey: KvKey = "W\x04";
export const feedSettingsKey: KvKey = "f\x00";
export const webhooksKey: KvKey = "f\x01";

export function feedPageKey(page: number): KvKey {
  return `W\x01${big8(page)}`;
}

export function pastDirectoryKey(ino: InodeNumber, number: number): KvKey {
  return `W\x02${big8(ino)}${big8(number)}`;
}

export function feedBatchKey(id: number): KvKey {
  return `W\x03${big8(id)}`;
}

export const treesHeadKey: KvKey = "x\x00";
export const nameSearchKey: KvKey = "x\x03";
export const treeRange: { begin: KvKey; end: KvKey } = { begin: "x\x01", end: "x\x02" };
export const treeWalkRange: { begin: KvKey; end: KvKey } = { begin: "x\x02", end: "x\x03" };

export function treeKey(root: InodeNumber): KvKey {
  return `x\x01${big8(root)}`;
}

export function treeWalkKey(directory: InodeNumber): KvKey {
  return `x\x02${big8(directory)}`;
}

export const dedupeHeadKey: KvKey = "h\x00";
export const waitingFileRange: { begin: KvKey; end: KvKey } = { begin: "h\x01", end: "h\x02" };
export const fingerprintRange: { begin: KvKey; end: KvKey } = { begin: "h\x02", end: "h\x03" };
export const backReferenceRange: { begin: KvKey; end: KvKey } = { begin: "h\x03", end: "h\x04" };
export const coldProgressKey: KvKey = "h\x04";

export function waitingFileKey(ino: InodeNumber): KvKey {
  return `h\x01${big8(ino)}`;
}

export function fingerprintKey({ tenant, hash }: Fingerprint): KvKey {
  return `h\x02${big8(tenant)}${big8(hash)}`;
}

export function parseFingerprintKey(key: KvKey): Fingerprint {
  return { tenant: number8(key, 2) as InodeNumber, hash: number8(key, 10) };
}

export function backReferenceKey({ segment, ino, index }: BackReference): KvKey {
  return `h\x03${big8(segment)}${big8(ino)}${big4(index)}`;
}

export function parseBackReferenceKey(key: KvKey): BackReference {
  return { segment: number8(key, 2) as SegmentId, ino: number8(key, 10) as InodeNumber, index: number4(key, 18) };
}

export function backReferenceRangeOf(segment: SegmentId): { begin: KvKey; end: KvKey } {
  return { begin: `h\x03${big8(segment)}`, end: `h\x03${big8(segment + 1)}` };
}

export const quotaUsageRange: { begin: KvKey; end: KvKey } = { begin: "q\x00", end: "q\x01" };
export const quotaRange: { begin: KvKey; end: KvKey } = { begin: "q\x01", end: "q\x02" };
export const quotasHeadKey: KvKey = "q\x02";
export const ownerCountKey: KvKey = "q\x03";

function accountPart({ kind, id }: Account): string {
  return `${String.fromCharCode(accountKinds.indexOf(kind))}${big8(id)}`;
}

export function quotaUsageKey(account: Account): KvKey {
  return `q\x00${accountPart(account)}`;
}

/** Null for a damaged key. */
export function parseQuotaUsageKey(key: KvKey): Account | null {
  const kind = accountKinds[key.charCodeAt(2)];
  return kind === undefined || key.length !== 11 ? null : { kind, id: number8(key, 3) };
}

export function quotaKey(account: Account): KvKey {
  return `q\x01${accountPart(account)}`;
}

export function sessionKey(clientId: ClientId): KvKey {
  return `C${clientId}`;
}

/** The number in a key of a letter and one 8-byte number: F, I, J, M, O, Z, T, S, G. */
export function parseNumberKey(key: KvKey): number {
  assert(key.length === 9, "the key is a letter and 8 bytes");
  return number8(key, 1);
}

/** All keys of one kind: [letter, next letter). */
export function kindRange(letter: string): { begin: KvKey; end: KvKey } {
  return { begin: letter, end: String.fromCharCode(letter.charCodeAt(0) + 1) };
}

/** All regions or all bitmaps of one file, or what the trash has of one directory. */
export function fileRange(letter: "E" | "M" | "N" | "u", ino: InodeNumber): { begin: KvKey; end: KvKey } {
  return { begin: `${letter}${big8(ino)}`, end: `${letter}${big8(ino + 1)}` };
}

/** The smallest key after `key`. */
export function keyAfter(key: KvKey): KvKey {
  return `${key}\0`;
}
