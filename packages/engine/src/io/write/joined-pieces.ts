/**
 * Stores short pieces that continue each other in their file as one. Alone, each line of a log
 * would cost an extent and about 90 bytes of the chunk table, and would not compress.
 *
 * Invariant: a joined piece lies at one place of one file, so its origin in the table is true.
 */
import { assert } from "@cfs/core";
import type { StoredSegment } from "@cfs/session/server";
import type { Piece, PieceExtent } from "./segment-writer.ts";

const pageBytes = 4096;
/** The least that the chunker cuts off. */
const shortBytes = 16 << 10;

/** Whole pages stay apart, because a database reads and overwrites each of them by itself. */
function belongTogether(last: Piece, next: Piece): boolean {
  if (last.ino !== next.ino || last.offsetBytes + last.lengthBytes !== next.offsetBytes) return false;
  return Math.min(last.lengthBytes, next.lengthBytes) < (next.offsetBytes % pageBytes === 0 ? pageBytes : shortBytes);
}

export function inFileOrder(one: Pick<Piece, "ino" | "offsetBytes">, other: Pick<Piece, "ino" | "offsetBytes">): number {
  return one.ino - other.ino || one.offsetBytes - other.offsetBytes;
}

/** The result has the extents of each of `pieces`, as if they had been stored apart. */
export async function writeJoined(
  pieces: readonly Piece[],
  write: (joined: readonly Piece[]) => Promise<StoredSegment>,
): Promise<StoredSegment> {
  const runs: Piece[][] = [];
  for (const [at, piece] of pieces.entries()) {
    if (at > 0 && belongTogether(pieces[at - 1] as Piece, piece)) runs.at(-1)?.push(piece);
    else runs.push([piece]);
  }
  if (runs.length === pieces.length) return write(pieces);
  const { segment, extents } = await write(runs.map(pieceOf));
  return { segment, extents: runs.flatMap((run, at) => divide(extents[at] ?? [], run)) };
}

function pieceOf(run: readonly Piece[]): Piece {
  const first = run[0] as Piece;
  if (run.length === 1) return first;
  const bytes = Buffer.concat(run.flatMap(({ views }) => views));
  return { ...first, views: [bytes], lengthBytes: bytes.length };
}

function divide(extents: readonly PieceExtent[], run: readonly Piece[]): PieceExtent[][] {
  let [at, takenBytes] = [0, 0];
  const divided = run.map((piece) => {
    const own: PieceExtent[] = [];
    for (let leftBytes = piece.lengthBytes; leftBytes > 0;) {
      const extent = extents[at];
      assert(extent?.source.kind === "chunk", "chunks hold all bytes of a joined piece");
      const lengthBytes = Math.min(leftBytes, extent.lengthBytes - takenBytes);
      own.push({ lengthBytes, source: { ...extent.source, rawOffsetBytes: extent.source.rawOffsetBytes + takenBytes } });
      leftBytes -= lengthBytes;
      takenBytes += lengthBytes;
      if (takenBytes === extent.lengthBytes) [at, takenBytes] = [at + 1, 0];
    }
    return own;
  });
  assert(at === extents.length, "a joined piece has no other bytes than its parts");
  return divided;
}
