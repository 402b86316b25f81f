/**
 * What can be wrong with homes and back references, found by a few lookups for each record. The
 * mend `backReference` cures each fault. A home that no longer uses its segment is none.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { backReferenceCodec } from "../dedupe/dedupe-format.ts";
import type { BackReference } from "../dedupe/dedupe-records.ts";
import { decodeRegion } from "../format/content-format.ts";
import * as keys from "../format/keys.ts";
import type { KvEntry, KvRange, KvReader } from "../kv/ordered-kv.ts";
import { regionOf } from "../snapshots/region-versions.ts";
import { decodeVersion, marksCodec } from "../snapshots/snapshot-format.ts";
import type { Region } from "../state/records.ts";
import { hasHome } from "./homes.ts";
import { decodeOrNull, homesCodec, referencePassCodec } from "./reference-format.ts";

type Lookup = Pick<KvReader, "get">;

export interface ReferenceFault {
  /** About the segment. */
  readonly message: string;
  readonly reference: BackReference;
}

export const referenceRanges: readonly Omit<KvRange, "limit">[] = [keys.homesRange, keys.backReferenceRange];

function segmentsOf(region: Region | null): SegmentId[] {
  return region?.extents.flatMap(({ source }) => (source.kind === "chunk" ? [source.segment] : [])) ?? [];
}

/** What a region or a version lacks. Nothing before the end of the first pass. */
export function unnotedUsers(kv: Lookup, ino: InodeNumber, index: number, region: Region): BackReference[] {
  return Array.from(new Set(segmentsOf(region)), (segment) => ({ segment, ino, index })).filter((reference) => {
    const homes = decodeOrNull(homesCodec, kv.get(keys.homesKey(reference.segment)));
    if (homes !== null && (hasHome(homes, reference) || kv.get(keys.backReferenceKey(reference)) !== null)) return false;
    return (
      decodeOrNull(referencePassCodec, kv.get(keys.referencePassKey)) === "ended" && kv.get(keys.segmentKey(reference.segment)) !== null
    );
  });
}

function faultOfHomes(kv: Lookup, { key, value }: KvEntry): ReferenceFault | null {
  const reference = { segment: keys.segmentOfKey(key), ino: rootInode, index: 0 };
  if (kv.get(keys.segmentKey(reference.segment)) === null) return { message: "has homes, but does not exist", reference };
  return decodeOrNull(homesCodec, value) === null ? { message: "its homes cannot be read", reference } : null;
}

/** For an entry of `referenceRanges`. */
export function faultOfEntry(kv: Lookup, entry: KvEntry): ReferenceFault | null {
  if (entry.key.startsWith(keys.homesRange.begin)) return faultOfHomes(kv, entry);
  const reference = keys.parseBackReferenceKey(entry.key);
  const { segment, ino, index } = reference;
  const key = keys.regionKey(ino, index);
  const versions = (decodeOrNull(marksCodec, kv.get(keys.marksKey(key))) ?? []).map(({ cut }) =>
    decodeOrNull({ decode: (bytes) => regionOf(decodeVersion(bytes)) }, kv.get(keys.versionKey(cut, key))),
  );
  const count = [decodeOrNull({ decode: decodeRegion }, kv.get(key)), ...versions]
    .flatMap(segmentsOf)
    .filter((id) => id === segment).length;
  const noted = decodeOrNull(backReferenceCodec, entry.value);
  if (noted === count) return null;
  const what = noted === null ? "cannot be read" : `counts ${noted} extents, but there are ${count}`;
  return { message: `its back reference to region ${ino}/${index} ${what}`, reference };
}
