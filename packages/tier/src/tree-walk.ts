/** Finds the segments of a file or a tree, over the shards of all nodes. */
import { inParallel, pause } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { listDirectory, parseXattrKey, policyName, policyOf, shardOf } from "@cfs/namespace";
import type { KvWrite, TierPolicy } from "@cfs/namespace";
import { segmentsOf } from "./data/segment-ages.ts";
import type { Job } from "./job.ts";
import { recordPages } from "./recovery/record-pages.ts";
import type { TierContext } from "./tier-context.ts";
import type { TierNode } from "./tier-node.ts";

export interface Visit {
  /** For each segment: its number, and its size if it is evicted, else 0. */
  readonly segments: [SegmentId, number][];
  /** What is left to visit: an inode, and where its listing goes on. */
  readonly next: [InodeNumber, number][];
  fileCount: number;
}

const namesPerVisit = 500;
const regionsPerTurn = 512;

/** With `policyRoot`, the visit leaves out what has a policy of its own. */
export async function visit(tier: TierContext, ino: InodeNumber, cookie: number, policyRoot: InodeNumber | null): Promise<Visit> {
  const { shards } = tier.engine;
  const { state } = shards.ofInode(ino);
  const found: Visit = { segments: [], next: [], fileCount: 0 };
  const isLeftOut = (one: InodeNumber): boolean =>
    policyRoot !== null && one !== policyRoot && state.inode(one)?.xattrNames.includes(policyName) === true;
  const addFile = async (file: InodeNumber): Promise<void> => {
    found.fileCount++;
    for (let begin = 0; ; await pause(tier.clock, 0)) {
      tier.mustBeOpen();
      const indexes = state.findRegions(file, { begin, end: Infinity, countMax: regionsPerTurn, isBackward: false });
      for (const index of indexes) {
        for (const segment of [...segmentsOf(state.region(file, index))].flatMap((id) => state.segment(id) ?? []))
          found.segments.push([segment.id, segment.places.length === 0 ? segment.segmentBytes : 0]);
        begin = index + 1;
      }
      if (indexes.length < regionsPerTurn) return;
    }
  };
  const kind = isLeftOut(ino) ? null : state.inode(ino)?.kind;
  if (kind === "file") await addFile(ino);
  if (kind !== "directory") return found;
  const names = await listDirectory(state, ino, cookie, namesPerVisit);
  if (names.length >= namesPerVisit) found.next.push([ino, names.at(-1)?.cookie ?? 0]);
  for (const child of names) {
    if (child.kind === "directory" || shardOf(child.ino, shards.count) !== shardOf(ino, shards.count)) found.next.push([child.ino, 0]);
    else if (child.kind === "file" && !isLeftOut(child.ino)) await addFile(child.ino);
  }
  return found;
}

/** On the coordinator. The values are as in `Visit`. */
export async function segmentsBelow(node: TierNode, root: InodeNumber, isForPolicy: boolean, job: Job): Promise<Map<SegmentId, number>> {
  const segments = new Map<SegmentId, number>();
  for (const open: Visit["next"] = [[root, 0]]; open.length > 0;) {
    job.signal.throwIfAborted();
    await inParallel(open.splice(-8), 8, async ([ino, cookie]) => {
      const found = await node.callsOf.ofInode(ino).tierVisit(ino, cookie, isForPolicy ? root : null);
      for (const [id, evictedBytes] of found.segments) segments.set(id, evictedBytes);
      open.push(...found.next);
      job.progress.fileCount += found.fileCount;
    });
  }
  return segments;
}

/** The inodes of this node's shards that have `user.cfs.tier`. */
export class PolicyRoots {
  readonly #tier: TierContext;
  readonly #inodes = new Set<InodeNumber>();
  /** From its scan on, each change of such a shard has come to `stored`. */
  readonly #scanned = new WeakSet<object>();

  constructor(tier: TierContext) {
    this.#tier = tier;
  }

  stored(batch: readonly KvWrite[]): void {
    for (const { key } of batch) if (key.startsWith("X") && key.endsWith(policyName)) this.#inodes.add(parseXattrKey(key).ino);
  }

  async list(): Promise<[InodeNumber, TierPolicy][]> {
    const shards = this.#tier.engine.shards.pinned;
    for (const { id, machine } of shards.list) {
      this.#tier.mustBeOpen();
      machine.store();
      const tenure = shards.tenures.at(id - 1);
      if (tenure === undefined || this.#scanned.has(tenure)) continue;
      for await (const page of recordPages(machine.space, "X")) this.stored(page);
      this.#scanned.add(tenure);
    }
    shards.team.mustLast();
    return [...this.#inodes].flatMap((ino): [InodeNumber, TierPolicy][] => {
      const policy = shards.hasInode(ino) ? policyOf(shards.ofInode(ino).state.xattr(ino, policyName)) : null;
      if (policy === null) this.#inodes.delete(ino);
      return policy === null || policy === "auto" ? [] : [[ino, policy]];
    });
  }
}
