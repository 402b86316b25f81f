/**
 * Finds the files that lie in segments. The table of a segment says whose bytes it has. Where the
 * table is lost too, all extents of the shard are searched.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { allExtents, listRegions } from "@cfs/namespace";
import type { KvState, ListedRegion, Segment } from "@cfs/namespace";
import { decodeOrigin, readSegmentTable } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";
import type { Shards } from "../shards/shards.ts";
import type { Team } from "../shards/team.ts";

export interface SegmentUsersParts {
  readonly shards: Pick<Shards, "ofSegment" | "segment" | "team">;
  readonly segments: SegmentStore;
}

export type SegmentUsers = readonly (readonly [SegmentId, readonly InodeNumber[]])[];

export async function usersOf(parts: SegmentUsersParts, ids: readonly SegmentId[]): Promise<SegmentUsers> {
  const { shards } = parts;
  const inodes = new Map<SegmentId, Set<InodeNumber>>();
  const withoutTable = new Set<SegmentId>();
  for (const segment of ids.flatMap((id) => shards.segment(id) ?? [])) {
    shards.team.mustLast();
    const found = await inodesByTable(parts, segment);
    if (found === null) withoutTable.add(segment.id);
    else inodes.set(segment.id, found);
  }
  const states = new Set([...withoutTable].map((id) => shards.ofSegment(id).state));
  for (const state of states) await searchExtents(state, withoutTable, inodes, shards.team);
  return [...inodes].map(([id, numbers]) => [id, [...numbers]]);
}

/**
 * Inodes that still point at the segment where its table says they do; null when the table cannot
 * be read.
 */
async function inodesByTable({ shards, segments }: SegmentUsersParts, segment: Segment): Promise<Set<InodeNumber> | null> {
  const { state } = shards.ofSegment(segment.id);
  const table = await readSegmentTable(segments, segment).catch((reason: unknown) => {
    const { code } = CfsError.from(reason);
    if (code === "NO_MEMORY") throw reason;
    return null;
  });
  if (table === null) return null;
  const found = new Set<InodeNumber>();
  for (const { origin, chunks } of table.pieces) {
    const { ino, offsetBytes } = decodeOrigin(origin);
    if (found.has(ino as InodeNumber)) continue;
    const isThere = chunks.some(({ rawOffset, rawBytes }) =>
      allExtents(state, ino as InodeNumber, offsetBytes + rawOffset, rawBytes, "chunk").some(
        ({ source }) => source.kind === "chunk" && source.segment === segment.id,
      ),
    );
    if (isThere) found.add(ino as InodeNumber);
  }
  return found;
}

async function searchExtents(
  state: KvState,
  wanted: ReadonlySet<SegmentId>,
  inodes: Map<SegmentId, Set<InodeNumber>>,
  team: Team,
): Promise<void> {
  for (let after: ListedRegion | null = null; ;) {
    team.mustLast();
    const page: readonly ListedRegion[] = await listRegions(state, after, 1_000);
    for (const { ino, region } of page) {
      for (const { source } of region.extents) {
        if (source.kind !== "chunk" || !wanted.has(source.segment)) continue;
        const numbers = inodes.get(source.segment) ?? new Set();
        inodes.set(source.segment, numbers.add(ino));
      }
    }
    const last: ListedRegion | undefined = page.at(-1);
    if (page.length < 1_000 || last === undefined) return;
    after = last;
  }
}
