/**
 * Pure reads of content for the server: where the bytes of a range are, and where data and holes
 * begin.
 *
 * Inline data is the inode's own business: `locate` is for inodes with extents, `seek` answers for
 * both.
 */
import type { InodeNumber } from "@cfs/core";
import { piecesOf, visitExtents } from "../content/file-ranges.ts";
import type { Piece } from "../content/file-ranges.ts";
import { isBacked } from "../origins/origin-marks.ts";
import type { Inode } from "./records.ts";
import type { ContentState, RegionReader } from "./state.ts";

export type { Piece } from "../content/file-ranges.ts";

export const seekData = 3;
export const seekHole = 4;

/**
 * The pieces of [offset, offset+length), in order and without a gap, up to the size of the file;
 * empty past it.
 */
export function locate(content: RegionReader, inode: Inode, offsetBytes: number, lengthBytes: number): Piece[] {
  const end = Math.min(offsetBytes + lengthBytes, inode.sizeBytes);
  const pieces = offsetBytes >= end ? [] : piecesOf(content, inode.ino, offsetBytes, end);
  return isBacked(inode)
    ? pieces.map((piece) => (piece.source.kind === "hole" ? { ...piece, source: { kind: "origin" } } : piece))
    : pieces;
}

/** A program that copies by holes makes several calls for each. So shorter ones count as data. */
const holeBytesMin = 4096;
/** A step looks at so many extents, which takes a few milliseconds. */
const stepExtents = 4096;

/** Null is ENXIO. `goesOnAt`: a further step from that offset gives the answer. */
export type Sought = number | null | { readonly goesOnAt: number };

/**
 * One step of SEEK_DATA (3) or SEEK_HOLE (4) of lseek(2). Reserved ranges are holes, and so is the
 * end of the file. As lseek(2) allows, a search from data passes short holes, and a long search
 * passes the reserved ranges of a file that is fully allocated.
 */
export function seek(content: ContentState, inode: Inode, offsetBytes: number, whence: number): Sought {
  if (offsetBytes < 0 || offsetBytes >= inode.sizeBytes) return null;
  if (isBacked(inode)) return whence === seekData ? offsetBytes : inode.sizeBytes;
  return whence === seekData ? nextData(content, inode, offsetBytes) : nextHole(content, inode, offsetBytes);
}

/**
 * How much of the range is reserved: what is written there takes space that was set aside for it.
 */
export function promisedBytes(content: ContentState, ino: InodeNumber, offsetBytes: number, lengthBytes: number): number {
  let bytes = 0;
  visitExtents(content, ino, offsetBytes, offsetBytes + lengthBytes, (_offset, extent) => {
    if (extent.source.kind === "reserved") bytes += extent.lengthBytes;
    return true;
  });
  return bytes;
}

/**
 * By how much a write of the range lets the file grow. Too many extents give too large a number.
 */
export function unallocatedBytes(content: ContentState, inode: Inode, offsetBytes: number, lengthBytes: number): number {
  const end = offsetBytes + lengthBytes;
  if (!inode.hasExtents) return Math.max(0, end - Math.max(offsetBytes, inode.inlineBytes));
  let [bytes, count] = [lengthBytes, 0];
  visitExtents(content, inode.ino, offsetBytes, end, (_offset, extent) => {
    bytes -= extent.lengthBytes;
    return ++count < stepExtents;
  });
  return bytes;
}

function nextData(content: ContentState, inode: Inode, offsetBytes: number): Sought {
  if (!inode.hasExtents) return offsetBytes < inode.inlineBytes ? offsetBytes : null;
  let found: Sought = null;
  let count = 0;
  visitExtents(content, inode.ino, offsetBytes, inode.sizeBytes, (offset, extent) => {
    if (extent.source.kind !== "reserved") found = offset;
    else if (++count > stepExtents) found = { goesOnAt: offset };
    return found === null;
  });
  return found;
}

function nextHole(content: ContentState, inode: Inode, offsetBytes: number): Sought {
  if (!inode.hasExtents) return Math.max(offsetBytes, inode.inlineBytes);
  let at = offsetBytes;
  let count = 0;
  let goesOnAt: number | null = null;
  visitExtents(content, inode.ino, offsetBytes, inode.sizeBytes, (offset, extent) => {
    if (offset - at >= (at === offsetBytes ? 1 : holeBytesMin) || extent.source.kind === "reserved") return false;
    if (++count > stepExtents) goesOnAt = offset;
    at = offset + extent.lengthBytes;
    return goesOnAt === null;
  });
  if (goesOnAt === null) return at;
  // grep asks this of every large file.
  return inode.allocatedBytes === inode.sizeBytes ? inode.sizeBytes : { goesOnAt };
}
