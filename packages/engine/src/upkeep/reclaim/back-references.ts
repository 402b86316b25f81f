/**
 * Finds the extents that point at a segment by its homes and back references, in a time that does
 * not grow with its shard. Both may be wrong, so the result must agree with the counters.
 */
import type { SegmentId } from "@cfs/core";
import { allExtents, refersBack, regionBytes } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import type { Reference } from "./moves.ts";

/** Under older rules, one command moves all references of a chunk. */
const chunkReferencesMax = 16_384;
/** About 100 bytes of memory each. */
const segmentReferencesMax = 262_144;
/** Of a segment with more, a copy takes a sample. The others follow it in further commands. */
const crowdCount = 4_096;

export function referenceCountOf(segment: Segment | null): number {
  return segment?.chunks.reduce((sum, { refs }) => sum + refs, 0) ?? 0;
}

export function isCrowded(segment: Segment): boolean {
  return refersBack(segment) && referenceCountOf(segment) > crowdCount;
}

/**
 * Whether a chunk may get further users. Its segment must stay movable, also after snapshots have
 * added theirs: a drain may have to re-encode it.
 */
export function hasRoomForUsers({ chunks }: Segment, chunkIndex: number): boolean {
  const total = chunks.reduce((sum, { refs }) => sum + refs, 0);
  return (chunks[chunkIndex]?.refs ?? 0) < chunkReferencesMax / 16 && total < segmentReferencesMax / 4;
}

/** The references of a few regions at a time. Each page is read when it is asked for. */
export async function* referencePages(state: KvState, segment: Segment): AsyncGenerator<Reference[], void, void> {
  const { id } = segment;
  for await (const users of refersBack(segment) ? state.references.usersOf(id) : [state.references.homesOf(id)]) {
    let page: Reference[] = [];
    for (const { ino, index } of users) {
      for (const { source, ...range } of allExtents(state, ino, index * regionBytes, regionBytes, "chunk"))
        if (source.kind === "chunk" && source.segment === id) page.push({ ino, ...range, source });
      if (page.length < crowdCount) continue;
      yield page;
      page = [];
    }
    yield page;
  }
}

/**
 * Of a crowded segment, only one for each range of a chunk and each tree: these decide what is
 * copied, and in which code. Null: there are too many. Undefined: some are missing, and the table
 * or a walk has to find them.
 */
export async function referencesByIndex(state: KvState, id: SegmentId): Promise<Reference[] | null | undefined> {
  const segment = state.segment(id);
  if (segment === null) return [];
  const [areKnown, count] = [state.references.areKnown(id), referenceCountOf(segment)];
  if (!areKnown && segment.isIndexed !== true) return undefined;
  if (!areKnown && (count > segmentReferencesMax || segment.chunks.some(({ refs }) => refs > chunkReferencesMax))) return null;
  const kinds = areKnown && isCrowded(segment) ? new Set<string>() : null;
  const isWanted = ({ ino, lengthBytes, source }: Reference): boolean => {
    if (kinds === null || kinds.size === chunkReferencesMax) return kinds === null;
    const { size } = kinds;
    return kinds.add(`${source.chunkIndex} ${source.rawOffsetBytes} ${lengthBytes} ${state.inode(ino)?.tree}`).size > size;
  };
  const found: Reference[] = [];
  let seenCount = 0;
  for await (const page of referencePages(state, segment)) {
    seenCount += page.length;
    for (const reference of page) if (isWanted(reference)) found.push(reference);
  }
  if (seenCount < Math.min(count, referenceCountOf(state.segment(id)))) return undefined;
  // In the order of the chunks, so that neighbours stay neighbours.
  return found.sort((one, other) => one.source.chunkIndex - other.source.chunkIndex);
}
