/**
 * Finds the files that lie in segments, by their references. Where those are missing, the table of
 * a segment says whose bytes it has. Where it is lost too, or other files share the segment, all
 * extents of the shard are searched.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { inodeDamage, live, readSound, regionBytes, regionKey, skipDamaged, soundSegment, versionsOfRegion } from "@cfs/namespace";
import type { KvState, ListedRegion, Segment } from "@cfs/namespace";
import { decodeOrigin, readSegmentTable } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import type { Team } from "../../shards/team.ts";
import { regionPages } from "../../shards/walk/pages.ts";
import { referenceCountOf } from "../reclaim/back-references.ts";

export interface SegmentUsersParts {
  readonly shards: Pick<Shards, "ofSegment" | "team">;
  readonly segments: SegmentStore;
}

/** An inode whose live content is elsewhere, and the cuts at which it lies in the segment. */
export type OldUser = readonly [InodeNumber, readonly number[]];
/** An older release has no snapshots, and leaves the last item out. */
export type SegmentUsers = readonly (readonly [SegmentId, readonly InodeNumber[], (readonly OldUser[])?])[];

/** For each inode its cuts. `live` is one of them. */
type Users = Map<InodeNumber, Set<number>>;

function addUser(users: Users, state: KvState, { ino, index, cut }: Omit<ListedRegion, "region">): void {
  const cuts = users.get(ino) ?? new Set();
  for (const one of cut === live ? [live] : state.versions.cutsOf({ cut, key: regionKey(ino, index) })) cuts.add(one);
  users.set(ino, cuts);
}

export async function usersOf(parts: SegmentUsersParts, ids: readonly SegmentId[]): Promise<SegmentUsers> {
  const { shards } = parts;
  const inodes = new Map<SegmentId, Users>();
  const withoutTable = new Set<SegmentId>();
  for (const segment of ids.flatMap((id) => soundSegment(shards.ofSegment(id).state, id) ?? [])) {
    shards.team.mustLast();
    const found =
      (await inodesByReferences(shards.ofSegment(segment.id).state, segment.id)) ??
      (segment.isShared ? null : await inodesByTable(parts, segment));
    if (found === null) withoutTable.add(segment.id);
    else inodes.set(segment.id, found);
  }
  const states = new Set([...withoutTable].map((id) => shards.ofSegment(id).state));
  for (const state of states) await searchExtents(state, withoutTable, inodes, shards.team);
  const oldOf = (users: Users): OldUser[] => [...users].flatMap(([ino, cuts]): OldUser[] => (cuts.has(live) ? [] : [[ino, [...cuts]]]));
  return [...inodes].map(([id, users]) => [id, [...users.keys()], oldOf(users)]);
}

/** Looks at a region and its versions. Returns how many extents point at the segment. */
function addUsersAt(users: Users, state: KvState, id: SegmentId, { ino, index }: Pick<ListedRegion, "ino" | "index">): number {
  let sum = 0;
  const read = () => [{ cut: live, region: state.region(ino, index) }, ...versionsOfRegion(state, ino, index, "chunk")];
  for (const { cut, region } of readSound(state, inodeDamage(ino), read, skipDamaged) ?? []) {
    const count = region?.extents.filter(({ source }) => source.kind === "chunk" && source.segment === id).length ?? 0;
    if (count > 0) addUser(users, state, { ino, index, cut });
    sum += count;
  }
  return sum;
}

/** Null unless they have all extents that the segment counts. */
async function inodesByReferences(state: KvState, id: SegmentId): Promise<Users | null> {
  if (!state.references.areKnown(id)) return null;
  const found: Users = new Map();
  let count = 0;
  for await (const page of state.references.usersOf(id)) for (const region of page) count += addUsersAt(found, state, id, region);
  return count >= referenceCountOf(state.segment(id)) ? found : null;
}

/**
 * Inodes that still point at the segment where its table says they do; null when the table cannot
 * be read.
 */
async function inodesByTable({ shards, segments }: SegmentUsersParts, segment: Segment): Promise<Users | null> {
  const { state } = shards.ofSegment(segment.id);
  const table = await readSegmentTable(segments, segment).catch((reason: unknown) => {
    const { code } = CfsError.from(reason);
    if (code === "NO_MEMORY") throw reason;
    return null;
  });
  if (table === null) return null;
  const found: Users = new Map();
  for (const { origin, chunks } of table.pieces) {
    const { ino: number, offsetBytes } = decodeOrigin(origin);
    const ino = number as InodeNumber;
    const indexes = new Set<number>();
    for (const { rawOffset, rawBytes } of chunks) {
      const begin = offsetBytes + rawOffset;
      for (let index = Math.floor(begin / regionBytes); index * regionBytes < begin + rawBytes; index++) indexes.add(index);
    }
    for (const index of indexes) addUsersAt(found, state, segment.id, { ino, index });
  }
  return found;
}

async function searchExtents(state: KvState, wanted: ReadonlySet<SegmentId>, inodes: Map<SegmentId, Users>, team: Team): Promise<void> {
  for await (const { items } of regionPages(state, 1_000, skipDamaged)) {
    team.mustLast();
    for (const listed of items) {
      for (const { source } of listed.region.extents) {
        if (source.kind !== "chunk" || !wanted.has(source.segment)) continue;
        const users: Users = inodes.get(source.segment) ?? new Map();
        addUser(users, state, listed);
        inodes.set(source.segment, users);
      }
    }
  }
}
