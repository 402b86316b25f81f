/**
 * `user.cfs.tier` as earlier releases apply it: the coordinator walks all trees with a policy, and
 * sends each node its segments. It runs only while some shard lacks its lists or references.
 */
import { inParallel } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { parseXattrKey, policyName, policyOf } from "@cfs/namespace";
import type { KvWrite, TierPolicy } from "@cfs/namespace";
import { visitsBelow } from "../policies/tree-walk.ts";
import { recordPages } from "../recovery/record-pages.ts";
import { fullness } from "../tier-context.ts";
import type { TierContext } from "../tier-context.ts";
import type { TierNode } from "../tier-node.ts";

/** A walk takes at most this share of the time. */
const walkShare = 1 / 10;

export class PolicyWalk {
  readonly #node: TierNode;
  #walked = { changeCount: -1, nextMs: 0 };
  #pinnedInBucket: SegmentId[] = [];

  constructor(node: TierNode) {
    this.#node = node;
  }

  /** `changeCount` is that of all nodes. */
  async walkIfDue(changeCount: number, signal: AbortSignal): Promise<void> {
    const node = this.#node;
    const beganMs = node.tier.clock.monotonicMs();
    if (changeCount === this.#walked.changeCount || beganMs < this.#walked.nextMs) return;
    const [pinned, forced] = [new Map<SegmentId, number>(), new Map<SegmentId, number>()];
    for (const [ino, policy] of (await node.callsOf.everywhere((calls) => calls.tierPolicyRoots())).flat())
      for await (const { segments } of visitsBelow(node, ino, true, signal))
        for (const [id, evictedBytes] of segments) (policy === "flash" ? pinned : forced).set(id, evictedBytes);
    const ofNode = (all: Map<SegmentId, number>, number: number): SegmentId[] =>
      [...all.keys()].filter((id) => node.ownerOf(id) === number);
    await node.callsOf.everywhere((calls, number) => calls.tierPolicies(ofNode(pinned, number), ofNode(forced, number)));
    this.#pinnedInBucket = [...pinned].flatMap(([id, evictedBytes]) => (evictedBytes > 0 ? id : []));
    const nextMs = beganMs + (node.tier.clock.monotonicMs() - beganMs) / (pinned.size + forced.size > 0 ? walkShare : 1 / 2);
    this.#walked = { changeCount: this.#pinnedInBucket.length > 0 ? -1 : changeCount, nextMs };
  }

  fetch(): Promise<void> {
    return inParallel(this.#pinnedInBucket.splice(0), 16, (id) => this.#node.recall(id, fullness.recallEnds));
  }
}

/** The inodes of this node's shards that have `user.cfs.tier`. */
export class PolicyRoots {
  readonly #tier: TierContext;
  readonly #inodes = new Set<InodeNumber>();
  /** From its scan on, each change of such a shard has come to `stored`. */
  readonly #scanned = new WeakSet<object>();
  #isAsked = false;

  constructor(tier: TierContext) {
    this.#tier = tier;
  }

  stored(batch: readonly KvWrite[]): void {
    if (!this.#isAsked) return;
    for (const { key } of batch) if (key.startsWith("X") && key.endsWith(policyName)) this.#inodes.add(parseXattrKey(key).ino);
  }

  async list(): Promise<[InodeNumber, TierPolicy][]> {
    const shards = this.#tier.engine.shards.pinned;
    this.#isAsked = true;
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
