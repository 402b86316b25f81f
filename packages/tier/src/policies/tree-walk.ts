/**
 * Finds the segments of a file or a tree, over the shards of all nodes, in visits of limited size.
 */
import type { InodeNumber, SegmentId } from "@cfs/core";
import { listDirectory, policyName, shardOf } from "@cfs/namespace";
import { segmentsOf } from "../data/segment-ages.ts";
import type { TierContext } from "../tier-context.ts";
import type { TierNode } from "../tier-node.ts";

export interface Visit {
  /** For each segment: its number, and its size if it is evicted, else 0. */
  readonly segments: [SegmentId, number][];
  /** What is left to visit: an inode, and the cookie or the region where it goes on. */
  readonly next: [InodeNumber, number][];
  fileCount: number;
}

const namesPerVisit = 200;
const regionsPerVisit = 512;
const visitsAtOnce = 8;

/** With `policyRoot`, the visit leaves out what has a policy of its own. */
export async function visit(tier: TierContext, ino: InodeNumber, cookie: number, policyRoot: InodeNumber | null): Promise<Visit> {
  const { shards } = tier.engine;
  const shard = shards.ofInode(ino);
  const { state } = shard;
  const found: Visit = { segments: [], next: [], fileCount: 0 };
  const seen = new Set<SegmentId>();
  let countMax = regionsPerVisit;
  const isLeftOut = (one: InodeNumber): boolean =>
    policyRoot !== null && one !== policyRoot && state.inode(one)?.xattrNames.includes(policyName) === true;
  const addFile = (file: InodeNumber, begin: number): void => {
    if (countMax === 0) return void found.next.push([file, begin]);
    if (begin === 0) found.fileCount++;
    for (const index of state.findRegions(file, { begin, end: Infinity, countMax, isBackward: false })) {
      for (const id of segmentsOf(state.region(file, index))) {
        const segment = seen.has(id) ? null : state.segment(id);
        if (segment !== null) found.segments.push([id, segment.places.length === 0 ? segment.segmentBytes : 0]);
        seen.add(id);
      }
      countMax = seen.size > 8 * regionsPerVisit ? 0 : countMax - 1;
      if (countMax === 0) return void found.next.push([file, index + 1]);
    }
  };
  tier.mustBeOpen();
  const kind = isLeftOut(ino) ? null : state.inode(ino)?.kind;
  if (kind === "file") addFile(ino, cookie);
  if (kind !== "directory") return found;
  const names = await listDirectory(state, ino, cookie, namesPerVisit);
  if (names.length >= namesPerVisit) found.next.push([ino, names.at(-1)?.cookie ?? 0]);
  const homeless = [];
  for (const child of names) {
    if (child.kind === "directory" || shardOf(child.ino, shards.count) !== shardOf(ino, shards.count)) found.next.push([child.ino, 0]);
    else if (child.kind === "file" && !isLeftOut(child.ino)) {
      addFile(child.ino, 0);
      if (policyRoot !== null && state.inode(child.ino)?.home === undefined) homeless.push({ parent: ino, name: child.name });
    }
  }
  // The evictor finds the policy of a file through its home, and files of release 0.1.0 have none.
  if (homeless.length > 0 && state.tierTasks.isWatching)
    await shard.run({ type: "changeSnapshots", change: { kind: "adopt", names: homeless } });
  return found;
}

/** Depth first, so it keeps a few pages for each level. A segment can come several times. */
export async function* visitsBelow(
  node: TierNode,
  root: InodeNumber,
  isForPolicy: boolean,
  signal: AbortSignal,
): AsyncGenerator<Visit, void> {
  for (const open: Visit["next"] = [[root, 0]]; open.length > 0;) {
    signal.throwIfAborted();
    const visits = open
      .splice(-visitsAtOnce)
      .map(async ([ino, cookie]) => node.callsOf.ofInode(ino).tierVisit(ino, cookie, isForPolicy ? root : null));
    for (const found of await Promise.all(visits)) {
      open.push(...found.next);
      yield found;
    }
  }
}
