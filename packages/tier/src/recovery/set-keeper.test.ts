/** A recovery point is one moment, although the nodes capture their shards one after the other. */
import { systemClock } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { KvState, MemoryKv } from "@cfs/namespace";
import { MemoryStore } from "@cfs/object-store";
import { expect, onTestFinished, test, vi } from "vitest";
import { newProgress } from "../job.ts";
import { memoryTier } from "../testing/memory-tier.ts";
import { TierNode } from "../tier-node.ts";
import { nextSet, SetKeeper } from "./set-keeper.ts";
import { SetLoader } from "./set-loader.ts";
import type { Shipped } from "./shipper.ts";

/** One node of a cluster. Its shard has one file. */
class Member {
  readonly bed: EngineBed;
  readonly node: TierNode;
  readonly ino: InodeNumber;
  shipped: Shipped[] = [];

  private constructor(bed: EngineBed, node: TierNode, ino: InodeNumber) {
    [this.bed, this.node, this.ino] = [bed, node, ino];
  }

  static async start(): Promise<Member> {
    const [bed, store] = [await EngineBed.start({ driveCount: 1 }), new MemoryStore()];
    const { host, settings, bucket } = await memoryTier(bed, systemClock(), store);
    const node = TierNode.open(host, bucket, settings, async () => {});
    onTestFinished(async () => {
      vi.restoreAllMocks();
      await node.close();
      await bed[Symbol.asyncDispose]();
    });
    return new Member(bed, node, await bed.create());
  }

  /** Resolves when other mounts can read it, which is before its acknowledgement. */
  write(): Promise<void> {
    return this.bed.write({ ino: this.ino, offsetBytes: 0, lengthBytes: 5_000 });
  }

  /** Resolves when the write, if it is not held back, has been applied. */
  async letPass(writing: Promise<void>): Promise<void> {
    const { barrier } = this.bed.engine.shards;
    const held = vi.spyOn(barrier, "behind");
    let isApplied = false;
    const applied = writing.then(() => (isApplied = true));
    await Promise.race([applied, vi.waitUntil(() => isApplied || held.mock.calls.length > 0, { timeout: 20_000, interval: 5 })]);
  }

  async isWriteInBucket(): Promise<boolean> {
    const job = { progress: newProgress(), signal: new AbortController().signal };
    const order = { set: nextSet(undefined, this.shipped, 0), shardCount: 1, loadedCount: 0 };
    const loader = await SetLoader.open({ bucket: this.node.tier.bucket, kv: new MemoryKv(), job }, order);
    await loader.loadAll();
    return loader.spaces.some((space) => new KvState(space).inode(this.ino)?.sizeBytes === 5_000);
  }
}

/**
 * The first member coordinates. `between` runs when it has captured its shard, and the other not.
 */
function keeperOf(first: Member, second: Member, between: () => Promise<void>): SetKeeper {
  const callsOf = (member: Member): ReturnType<TierNode["callsOf"]> => {
    const calls = member.node.callsOf(1);
    const tierCut = async (): ReturnType<typeof calls.tierCut> => {
      const mark = await calls.tierCut();
      if (member === first) await between();
      return mark;
    };
    return { ...calls, tierCut, tierShip: async () => (member.shipped = [await calls.tierShip()])[0] as Shipped };
  };
  vi.spyOn(first.node.callsOf.pinned(), "everywhere").mockImplementation(async (call) => [
    await call(callsOf(first), 1),
    await call(callsOf(second), 2),
  ]);
  return new SetKeeper(first.node);
}

test("a recovery point never has a write without the change on another node that caused it", async () => {
  const [first, second] = [await Member.start(), await Member.start()];
  let effect = Promise.resolve();
  await keeperOf(first, second, () => {
    // One mount writes. Another one sees that, and writes to the other node.
    effect = first.write().then(() => second.write());
    return first.letPass(effect);
  }).sync();
  await effect;
  expect({ cause: await first.isWriteInBucket(), effect: await second.isWriteInBucket() }).toEqual({ cause: false, effect: false });
});

test("acknowledgements wait too, because a node of an earlier release holds no proposals", async () => {
  const [first, second] = [await Member.start(), await Member.start()];
  const waits: unknown[] = [];
  await keeperOf(first, second, async () => void waits.push(first.bed.engine.tier?.whenAcknowledgeable())).sync();
  expect(waits).toEqual([expect.any(Promise)]);
  await Promise.all(waits);
});

test("a node captures nothing when its barrier has opened too early", async () => {
  const [first, second] = [await Member.start(), await Member.start()];
  const keeper = keeperOf(first, second, async () => second.bed.engine.shards.barrier.open());
  await expect(keeper.sync()).rejects.toMatchObject({ code: "INTERRUPTED" });
  expect(keeper.head?.sets).toEqual([]);
});
