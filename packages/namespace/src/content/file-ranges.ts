/**
 * Ranges of a file's content across regions: replace, drop, reserve, look.
 *
 * Invariant: only regions that exist are visited, through their list, except where bytes come in.
 * So a hole of any size costs nothing.
 */
import type { InodeNumber } from "@cfs/core";
import { saveRegion } from "../snapshots/region-versions.ts";
import { regionBytes } from "../state/records.ts";
import type { Extent, ExtentSource, Region } from "../state/records.ts";
import type { ContentState, RegionReader } from "../state/state.ts";
import type { Accounts } from "./accounting.ts";
import { cutExtent, extentEnd, firstEndingAfter, reservedSource, shiftSource, spliceExtents } from "./extents.ts";

/** A stretch of a file: where its bytes are, or that there are none. "origin": in its bucket. */
export interface Piece {
  /** From the start of the file. */
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  readonly source: ExtentSource | { readonly kind: "hole" } | { readonly kind: "origin" };
}

/** As the regions have it. Only `locate` knows what a hole means. */
type StoredPiece = Piece & { readonly source: ExtentSource | { readonly kind: "hole" } };

/** A visit often ends early, so it lists only so many regions at a time. */
const regionsPerList = 64;

/** The numbers of up to `countMax` regions at the end of a file, the highest first. */
export function lastRegions(content: ContentState, ino: InodeNumber, countMax: number): number[] {
  return content.findRegions(ino, { begin: 0, end: Infinity, countMax, isBackward: true });
}

function spliceRegion(
  content: ContentState,
  accounts: Accounts,
  ino: InodeNumber,
  index: number,
  begin: number,
  end: number,
  source: ExtentSource | null,
): void {
  const known = content.region(ino, index);
  if (known === null && source === null) return;
  const region: Region = known ?? { extents: [] };
  content.setRegion(ino, index, region);
  accounts.enter(ino, index);
  accounts.arrive(source);
  spliceExtents(region.extents, begin, end, source, accounts);
  if (region.extents.length === 0) content.setRegion(ino, index, null);
}

/** Calls `each` with every region number that [begin, end) touches and the part inside it. */
export function eachRegion(begin: number, end: number, each: (index: number, from: number, to: number, fileOffset: number) => void): void {
  for (let at = begin; at < end;) {
    const index = Math.floor(at / regionBytes);
    const base = index * regionBytes;
    const stop = Math.min(end, base + regionBytes);
    each(index, at - base, stop - base, at);
    at = stop;
  }
}

/** [begin, end) now comes from `source`. */
export function placeRange(
  content: ContentState,
  accounts: Accounts,
  ino: InodeNumber,
  begin: number,
  end: number,
  source: ExtentSource,
): void {
  if (content.versions.newest > 0) eachRegion(begin, end, (index) => saveRegion(content, accounts, ino, index));
  moveRange(content, accounts, ino, begin, end, source);
}

/** As `placeRange`, where `source` has the same bytes: so no version is saved. */
export function moveRange(
  content: ContentState,
  accounts: Accounts,
  ino: InodeNumber,
  begin: number,
  end: number,
  source: ExtentSource,
): void {
  eachRegion(begin, end, (index, from, to, at) => spliceRegion(content, accounts, ino, index, from, to, shiftSource(source, at - begin)));
}

/** [begin, end) becomes a hole. */
export function punchRange(content: ContentState, accounts: Accounts, ino: InodeNumber, begin: number, end: number): void {
  if (begin >= end) return;
  // The last regions go first. Otherwise each one would move all later runs of a sparse file.
  const search = { begin: Math.floor(begin / regionBytes), end: Math.ceil(end / regionBytes), countMax: Infinity, isBackward: true };
  for (const index of content.findRegions(ino, search)) {
    const base = index * regionBytes;
    saveRegion(content, accounts, ino, index);
    spliceRegion(content, accounts, ino, index, Math.max(begin - base, 0), Math.min(end - base, regionBytes), null);
  }
}

/** Everything from `begin` on becomes a hole. */
export function dropFrom(content: ContentState, accounts: Accounts, ino: InodeNumber, begin: number): void {
  punchRange(content, accounts, ino, begin, regionBytes * 0x1_0000_0000);
}

/** Drops up to `max` regions, the last ones first; returns whether none are left. */
export function dropRegions(content: ContentState, accounts: Accounts, ino: InodeNumber, max: number): boolean {
  for (let count = 0; count < max; count++) {
    const [index] = lastRegions(content, ino, 1);
    if (index === undefined) return true;
    saveRegion(content, accounts, ino, index);
    accounts.enter(ino, index);
    for (const extent of content.region(ino, index)?.extents ?? []) accounts.release(extent.source, extent.lengthBytes);
    content.setRegion(ino, index, null);
  }
  return lastRegions(content, ino, 1).length === 0;
}

/** Holes in [begin, end) become reserved; what holds data or is reserved stays. */
export function reserveHoles(content: ContentState, accounts: Accounts, ino: InodeNumber, begin: number, end: number): void {
  eachRegion(begin, end, (index, from, to) => {
    const extents = content.region(ino, index)?.extents ?? [];
    const gaps: { from: number; to: number }[] = [];
    let at = from;
    for (let next = firstEndingAfter(extents, from); next < extents.length && at < to; next++) {
      const extent = extents[next] as Extent;
      if (extent.offsetBytes > at) gaps.push({ from: at, to: Math.min(extent.offsetBytes, to) });
      at = extentEnd(extent);
    }
    if (at < to) gaps.push({ from: at, to });
    for (const gap of gaps) spliceRegion(content, accounts, ino, index, gap.from, gap.to, reservedSource);
  });
}

/** Every extent that overlaps [begin, end), cut to it, in file order, until `visit` returns false. */
export function visitExtents(
  content: RegionReader,
  ino: InodeNumber,
  begin: number,
  end: number,
  visit: (offset: number, extent: Extent) => boolean,
): void {
  for (let first = Math.floor(begin / regionBytes); ;) {
    const indexes = content.findRegions(ino, {
      begin: first,
      end: Math.ceil(end / regionBytes),
      countMax: regionsPerList,
      isBackward: false,
    });
    for (const index of indexes) {
      const base = index * regionBytes;
      const extents = content.region(ino, index)?.extents ?? [];
      for (let next = firstEndingAfter(extents, begin - base); next < extents.length; next++) {
        const extent = extents[next] as Extent;
        if (base + extent.offsetBytes >= end) return;
        const cut = cutExtent(extent, begin - base, end - base);
        if (!visit(base + cut.offsetBytes, cut)) return;
      }
      first = index + 1;
    }
    if (indexes.length < regionsPerList) return;
  }
}

/** All of [begin, end) in order, without a gap; holes are pieces too. */
export function piecesOf(content: RegionReader, ino: InodeNumber, begin: number, end: number): StoredPiece[] {
  const pieces: StoredPiece[] = [];
  let at = begin;
  visitExtents(content, ino, begin, end, (offsetBytes, { lengthBytes, source }) => {
    if (offsetBytes > at) pieces.push({ offsetBytes: at, lengthBytes: offsetBytes - at, source: { kind: "hole" } });
    pieces.push({ offsetBytes, lengthBytes, source });
    at = offsetBytes + lengthBytes;
    return true;
  });
  if (at < end) pieces.push({ offsetBytes: at, lengthBytes: end - at, source: { kind: "hole" } });
  return pieces;
}
