/**
 * Which blocks of a segment a mount may see that may read only one of its files.
 *
 * Invariant: such a block has nothing but present content of the file, and the zeros between
 * chunks. So it shows no other file, no overwritten data, and nothing of the chunk table.
 */
import type { SegmentId } from "@cfs/core";
import type { Piece, Segment } from "@cfs/namespace";
import { fragmentBlockBytes, isDelta } from "@cfs/storage";

/** Blocks of the payload of one data fragment. */
export interface OwnBlocks {
  readonly index: number;
  readonly firstBlock: number;
  readonly blockCount: number;
}

/**
 * The blocks from the first to the last chunk of the file in the segment. Null if one of them has
 * anything else. `extents` are all those of the file.
 */
export function ownBlocksOf(
  { id, chunks, fragmentBytes }: Pick<Segment, "id" | "chunks" | "fragmentBytes">,
  extents: readonly Piece[],
): OwnBlocks[] | null {
  const used = extents.flatMap(({ source }) => (source.kind === "chunk" && source.segment === id ? (chunks[source.chunkIndex] ?? []) : []));
  if (used.length === 0) return null;
  const begin = Math.floor(Math.min(...used.map(({ storedOffsetBytes }) => storedOffsetBytes)) / fragmentBlockBytes);
  const end = Math.ceil(Math.max(...used.map(endOf)) / fragmentBlockBytes);
  const [beginBytes, endBytes, covered] = [begin * fragmentBlockBytes, end * fragmentBlockBytes, coveredBytes(extents).get(id)];
  // A delta tells about its base, which can belong to another file.
  const isOwn = chunks.every(
    (chunk, at) =>
      endOf(chunk) <= beginBytes || chunk.storedOffsetBytes >= endBytes || (covered?.[at] === chunk.rawBytes && !isDelta(chunk)),
  );
  // The table follows the last chunk.
  return isOwn && chunks.some((chunk) => endOf(chunk) >= endBytes) ? byFragment(begin, end, fragmentBytes / fragmentBlockBytes) : null;
}

function endOf({ storedOffsetBytes, storedBytes }: Segment["chunks"][number]): number {
  return storedOffsetBytes + storedBytes;
}

function byFragment(begin: number, end: number, blocksPerFragment: number): OwnBlocks[] {
  const parts: OwnBlocks[] = [];
  for (let at = begin; at < end;) {
    const firstBlock = at % blocksPerFragment;
    const blockCount = Math.min(blocksPerFragment - firstBlock, end - at);
    parts.push({ index: Math.floor(at / blocksPerFragment), firstBlock, blockCount });
    at += blockCount;
  }
  return parts;
}

/** By segment and chunk: how many bytes from its start the extents cover without a gap. */
export function coveredBytes(extents: readonly Piece[]): Map<SegmentId, number[]> {
  const covered = new Map<SegmentId, number[]>();
  for (const { lengthBytes, source } of extents) {
    if (source.kind !== "chunk") continue;
    const chunks = covered.get(source.segment) ?? [];
    covered.set(source.segment, chunks);
    if (source.rawOffsetBytes === (chunks[source.chunkIndex] ?? 0)) chunks[source.chunkIndex] = source.rawOffsetBytes + lengthBytes;
  }
  return covered;
}
