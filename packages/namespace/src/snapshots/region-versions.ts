/**
 * Regions with their versions. The extents of versions count in segments and runs of the log like
 * live ones, and stay at their place in the file.
 *
 * Invariant: whoever asks what still needs stored bytes asks `allExtents` or `listRegions`. The
 * live regions alone would let it free the data of snapshots.
 */
import type { InodeNumber } from "@cfs/core";
import type { Accounts } from "../content/accounting.ts";
import { cutExtent, extentEnd, firstEndingAfter, isSourceAt } from "../content/extents.ts";
import { decodeRegion, encodeRegion } from "../format/content-format.ts";
import { regionKey } from "../format/keys.ts";
import { regionBytes } from "../state/records.ts";
import type { Extent, Region } from "../state/records.ts";
import type { ContentState } from "../state/state.ts";
import type { Version, VersionId } from "./snapshot-records.ts";
import type { Versions } from "./versions.ts";

export interface RegionVersion extends VersionId {
  /** Never changed in place. */
  readonly region: Region;
}

type Regions = Pick<ContentState, "region" | "versions">;

/** It lives as long as the cache of versions keeps the bytes. */
const decoded = new WeakMap<Uint8Array, Region>();
const noRegion: Region = Object.freeze({ extents: [] });

/** The result must not be changed. */
export function regionOf(version: Version): Region {
  if (typeof version === "string") return noRegion;
  let region = decoded.get(version);
  if (region === undefined) decoded.set(version, (region = decodeRegion(version)));
  return region;
}

export function hasLogExtents({ extents }: Region): boolean {
  return extents.some(({ source }) => source.kind === "log");
}

export function setRegionVersion(versions: Versions, id: VersionId, region: Region): void {
  versions.set(id, region.extents.length === 0 ? "absent" : encodeRegion(region), hasLogExtents(region));
}

/** To be called before the bytes of a region change. A snapshot holds no reserved space. */
export function saveRegion(content: ContentState, accounts: Accounts, ino: InodeNumber, index: number): void {
  const { versions } = content;
  if (!versions.mayShow(ino)) return;
  const key = regionKey(ino, index);
  // Its version may be alone with more bytes from now on.
  if (!versions.isUnsaved(key)) return content.ledger.noteRecord(key);
  const extents = (content.region(ino, index)?.extents ?? []).filter(({ source }) => source.kind !== "reserved");
  accounts.enter(ino, index);
  for (const { source, lengthBytes } of extents) accounts.keep(source, lengthBytes);
  setRegionVersion(versions, { cut: versions.newest, key }, { extents });
}

/** The versions of a region that may have extents of this kind. */
export function versionsOfRegion({ versions }: Regions, ino: InodeNumber, index: number, kind: "log" | "chunk"): RegionVersion[] {
  if (versions.isEmpty) return [];
  const key = regionKey(ino, index);
  const marks = versions.marksOf(key).filter(({ hasLog }) => hasLog || kind === "chunk");
  return marks.map(({ cut }) => ({ cut, key, region: regionOf(versions.get({ cut, key })) }));
}

/** The extents that overlap [begin, end) of a region, cut to it. */
export function extentsWithin({ extents }: Region, begin: number, end: number): Extent[] {
  const found: Extent[] = [];
  for (let next = firstEndingAfter(extents, begin); (extents[next]?.offsetBytes ?? end) < end; next++)
    found.push(cutExtent(extents[next] as Extent, begin, end));
  return found;
}

/**
 * The extents of one kind in a short range of a file, live or in a version, with offsets from the
 * start of the file. They overlap where versions share bytes. The inode need not exist.
 */
export function allExtents(content: Regions, ino: InodeNumber, offsetBytes: number, lengthBytes: number, kind: "log" | "chunk"): Extent[] {
  const found: Extent[] = [];
  const end = offsetBytes + lengthBytes;
  for (let index = Math.floor(offsetBytes / regionBytes); index * regionBytes < end; index++) {
    const base = index * regionBytes;
    const regions = [content.region(ino, index) ?? noRegion, ...versionsOfRegion(content, ino, index, kind).map(({ region }) => region)];
    for (const extent of regions.flatMap((region) => extentsWithin(region, offsetBytes - base, end - base)))
      if (extent.source.kind === kind) found.push({ ...extent, offsetBytes: base + extent.offsetBytes });
  }
  return found;
}

/** The parts of the extents that the other region does not have at the same place. */
export function extentsNotIn(extents: readonly Extent[], other: Region): Extent[] {
  return extents.flatMap((extent) => {
    const parts: Extent[] = [];
    let at = extent.offsetBytes;
    for (const same of extentsWithin(other, extent.offsetBytes, extentEnd(extent))) {
      if (!isSourceAt(extent.source, same.offsetBytes - extent.offsetBytes, same.source)) continue;
      if (same.offsetBytes > at) parts.push(cutExtent(extent, at, same.offsetBytes));
      at = extentEnd(same);
    }
    return at < extentEnd(extent) ? [...parts, cutExtent(extent, at, extentEnd(extent))] : parts;
  });
}
