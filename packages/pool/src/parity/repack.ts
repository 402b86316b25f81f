/**
 * Moves the short pieces of one drive together, so that they take fewer stripes.
 *
 * Deletes leave gaps between short pieces. A stripe with gaps takes a whole parity slot, so without
 * this a pool stays full after half of its small files are gone. Only parity changes: the data
 * drive is read, and not written.
 * Invariant: a repack uses only its own stripes, and frees some. So repacking comes to an end.
 */
import { inParallel } from "@cfs/core";
import { unitsPerBlock } from "../catalog/column-space.ts";
import type { Piece, Stripe } from "../catalog/stripe-format.ts";
import type { Drive } from "../drives/drive.ts";
import type { Store } from "../store.ts";

/** Gaps may hide one part in this many of the free space. A smaller gain is not worth the work. */
const wasteShare = 16;

export interface Move {
  readonly piece: Piece;
  /** The stripe that gets the piece. */
  readonly index: number;
  readonly bytes: Uint8Array;
}

/** Whether gaps cost the drive a part of its free space that is worth a commit. */
export function needsRepack({ catalog, space, config }: Store, drive: Drive): boolean {
  const { size } = catalog.stripes.column(drive.record.index).loose;
  const isWasteful = size >= space.commitBlocks && size * config.blockBytes * wasteShare > space.parityBytesFor(drive);
  return isWasteful && drive.isOnline && catalog.absentCounts[drive.record.index] === 0 && space.isLimitedByParity(drive);
}

/** Plans one repack and reads its pieces, between two commits. Empty if it gains too little. */
export async function readRepack(store: Store, drive: Drive): Promise<Move[]> {
  const { catalog, space, buffers, recovery } = store;
  const column = drive.record.index;
  const { loose } = catalog.stripes.column(column);
  const indexes = loose.values().take(space.commitBlocks).toArray();
  for (const index of indexes) loose.delete(index);
  const planned = plan(store, column, indexes);
  const [read, lost] = [new Map<Piece, Uint8Array>(), new Set<number>()];
  await inParallel(planned, 8, async ({ piece, from }) => {
    const bytes = buffers.take(piece.lengthBytes);
    read.set(piece, bytes);
    if (!(await recovery.fetchAndReport(catalog.stripes.get(from) as Stripe, piece, bytes))) lost.add(from);
  });
  // The stripe of a lost piece stays as it is, because a missing drive may still bring it back.
  const kept =
    lost.size === 0
      ? planned
      : plan(
          store,
          column,
          indexes.filter((index) => !lost.has(index)),
        );
  const moves = drive.isOnline ? kept.map(({ piece, index }) => ({ piece, index, bytes: read.get(piece) as Uint8Array })) : [];
  for (const { piece } of moves) read.delete(piece);
  for (const bytes of read.values()) buffers.give(bytes);
  return moves;
}

/** The new stripe of each piece, and the one that it is `from`. */
function plan({ catalog, config }: Store, column: number, indexes: readonly number[]): (Omit<Move, "bytes"> & { readonly from: number })[] {
  const piecesOf = (index: number): Piece[] => catalog.stripes.get(index)?.pieces.filter((piece) => piece.column === column) ?? [];
  const sources = new Map(indexes.flatMap((index) => piecesOf(index).map((piece) => [piece, index] as const)));
  const groups = pack([...sources.keys()], config.blockBytes / unitsPerBlock);
  if ((indexes.length - groups.length) * wasteShare < indexes.length) return [];
  // All drives prefer the lowest stripes, so that the others become empty.
  const lowest = indexes.toSorted((one, other) => one - other);
  return groups.flatMap((group, at) => group.map((piece) => ({ piece, index: lowest[at] as number, from: sources.get(piece) as number })));
}

/** Each group fits into one stripe. The longest piece goes into the first group with space. */
function pack(pieces: readonly Piece[], unitBytes: number): Piece[][] {
  const groups: { readonly pieces: Piece[]; freeCount: number }[] = [];
  for (const piece of pieces.toSorted((one, other) => other.lengthBytes - one.lengthBytes)) {
    const count = Math.ceil(piece.lengthBytes / unitBytes);
    let group = groups.find(({ freeCount }) => freeCount >= count);
    if (group === undefined) groups.push((group = { pieces: [], freeCount: unitsPerBlock }));
    group.pieces.push(piece);
    group.freeCount -= count;
  }
  return groups.map((group) => group.pieces);
}
