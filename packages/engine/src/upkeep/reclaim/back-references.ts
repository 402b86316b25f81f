/**
 * Finds the extents that point at a deduplicated segment, in a time that does not grow with its
 * shard. Back references are hints, so the result must agree with the counters of the chunks.
 */
import type { SegmentId } from "@cfs/core";
import { allExtents, regionBytes } from "@cfs/namespace";
import type { BackReference, KvState, Segment } from "@cfs/namespace";
import type { Reference } from "./moves.ts";

/** One command moves all references of a chunk. */
const chunkReferencesMax = 16_384;
/** About 100 bytes of memory each. */
const segmentReferencesMax = 262_144;
const regionsPerPage = 256;

/**
 * Whether a chunk may get further users. Its segment must stay movable, also after snapshots have
 * added theirs: a drain may have to re-encode it.
 */
export function hasRoomForUsers({ chunks }: Segment, chunkIndex: number): boolean {
  const total = chunks.reduce((sum, { refs }) => sum + refs, 0);
  return (chunks[chunkIndex]?.refs ?? 0) < chunkReferencesMax / 16 && total < segmentReferencesMax / 4;
}

/** Null: there are too many. Undefined: some are missing, and a walk has to find them. */
export async function referencesByIndex(state: KvState, id: SegmentId): Promise<Reference[] | null | undefined> {
  const counts = (): number[] => state.segment(id)?.chunks.map(({ refs }) => refs) ?? [];
  const total = (): number => counts().reduce((sum, refs) => sum + refs, 0);
  if (total() > segmentReferencesMax || counts().some((refs) => refs > chunkReferencesMax)) return null;
  const found: Reference[] = [];
  let page: BackReference[] = [];
  do {
    page = await state.dedupe.listBackReferences(id, page.at(-1) ?? null, regionsPerPage);
    for (const { ino, index } of page)
      for (const { source, ...range } of allExtents(state, ino, index * regionBytes, regionBytes, "chunk"))
        if (source.kind === "chunk" && source.segment === id) found.push({ ino, ...range, source });
  } while (page.length === regionsPerPage);
  // In the order of the chunks, so that neighbours stay neighbours.
  return found.length < total() ? undefined : found.sort((one, other) => one.source.chunkIndex - other.source.chunkIndex);
}
