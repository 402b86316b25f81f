/**
 * Compares two different inodes without reading their data. A clone or a restore gives a new file
 * the extents of the old one, and equal extents prove equal bytes. Other extents prove nothing.
 */
import { hash } from "node:crypto";
import type { InodeNumber } from "@cfs/core";
import { locate, regionBytes } from "@cfs/namespace";
import type { ReadableState } from "@cfs/namespace";

/** "unknown": the attributes are the same, and the bytes lie in other places. */
export type Likeness = "same" | "different" | "unknown";

export interface InodeMarks {
  readonly attributes: string;
  /** Of one step of the file. */
  readonly content: string;
  /** Up to where it can have extents. */
  readonly endBytes: number;
}

const stepBytes: number = 64 * regionBytes;
/** Holes take time too, so a larger file is "unknown". */
const comparedBytesMax = 2 ** 38;

const digestOf = (bytes: Uint8Array | string | null): string => hash("sha256", bytes ?? "", "base64");

/** Positions in the log count within one shard, so the marks have its number. */
export function marksOf(view: ReadableState, shard: number, ino: InodeNumber, offsetBytes: number): InodeMarks | null {
  const inode = view.inodeWithInline(ino);
  if (inode === null) return null;
  const { kind, mode, flags, uid, gid, rdev, sizeBytes, mtimeSec, mtimeNsec, hasExtents } = inode;
  const xattrs = inode.xattrNames.toSorted().map((name) => [name, digestOf(view.xattr(ino, name))]);
  const ofFile = kind === "directory" ? [] : [sizeBytes, mtimeSec, mtimeNsec, rdev, digestOf(inode.target)];
  const pieces = hasExtents ? locate(view, inode, offsetBytes, stepBytes) : [];
  const stored = pieces.filter(({ source }) => source.kind === "chunk" || source.kind === "log");
  return {
    attributes: digestOf(JSON.stringify([kind, mode, flags, uid, gid, xattrs, ofFile])),
    content: digestOf(JSON.stringify([stored.length > 0 ? shard : null, stored, hasExtents ? "" : digestOf(inode.inline)])),
    endBytes: hasExtents ? sizeBytes : 0,
  };
}

/** `marksAt` gives those of both inodes. */
export async function likenessOf(marksAt: (offsetBytes: number) => Promise<readonly (InodeMarks | null)[]>): Promise<Likeness> {
  for (let at = 0; ; at += stepBytes) {
    const [one = null, other = null] = await marksAt(at);
    if (one === null || other === null || one.attributes !== other.attributes) return "different";
    const endBytes = Math.max(one.endBytes, other.endBytes);
    if (one.content !== other.content || endBytes > comparedBytesMax) return "unknown";
    if (at + stepBytes >= endBytes) return "same";
  }
}
