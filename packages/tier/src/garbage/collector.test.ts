/** No listing makes the collector delete or forget what is in use. */
import { CfsError } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { MemoryStore } from "@cfs/object-store";
import type { ListedObject } from "@cfs/object-store";
import { expect, test, vi } from "vitest";
import { blobKey } from "../bucket/blob.ts";
import { Bucket } from "../bucket/bucket.ts";
import { mustBeFree } from "../bucket/owner.ts";
import { partKey } from "../bucket/stream.ts";
import { SetKeeper } from "../recovery/set-keeper.ts";
import { memoryTier } from "../testing/memory-tier.ts";
import { TierNode } from "../tier-node.ts";
import { Collector } from "./collector.ts";

class LyingStore extends MemoryStore {
  lie = (objects: ListedObject[]): ListedObject[] => objects;

  override async *list(prefix: string): AsyncIterable<ListedObject> {
    const objects: ListedObject[] = [];
    for await (const object of super.list(prefix)) objects.push(object);
    yield* this.lie(objects);
  }
}

const garbage = blobKey("0".repeat(32));
const lies: Record<string, LyingStore["lie"]> = {
  empty: () => [],
  "without blobs": (objects) => objects.filter(({ key }) => !key.startsWith("blobs/")),
  "too small": (objects) => objects.map(({ key }) => ({ key, sizeBytes: 0 })),
  "too large": (objects) => objects.map(({ key }) => ({ key, sizeBytes: 1 << 30 })),
  stale: (objects) => [...objects, { key: blobKey("1".repeat(32)), sizeBytes: 9 }],
  forbidden: () => {
    throw new CfsError("ACCESS_DENIED", "no listing");
  },
};

test.for(Object.entries(lies))("a listing that is %s loses nothing, and a lost blob is replaced", async ([name, lie]) => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 1 << 20 });
  const store = new LyingStore();
  const { host, settings, bucket } = await memoryTier(bed, undefined, store);
  await using stack = new AsyncDisposableStack();
  const node = TierNode.open(host, bucket, { ...settings, options: { ...settings.options, mode: "cache" } }, () => Promise.resolve());
  stack.defer(() => node.close());
  const sets = new SetKeeper(node);
  const collector = new Collector(node, sets);
  const usedBlob = async (): Promise<string> => blobKey((await bed.segments())[0]?.copy?.blob ?? "none");
  const expectComplete = async (): Promise<void> => {
    for (let round = 0; round < 3; round++) await collector.round();
    const parts = sets.head?.sets
      .at(-1)
      ?.streams.flatMap(({ id, partCount }) => Array.from({ length: partCount }, (_, at) => partKey(id, at)));
    for (const key of [await usedBlob(), ...(parts ?? [])]) expect(await bucket.has(key), key).toBe(true);
  };
  await sets.sync();
  await store.put(garbage, Uint8Array.of(1));
  store.lie = lie;
  await expectComplete();
  await store.delete(await usedBlob());
  await expectComplete();
  expect(collector.listingProblem !== null).toBe(name === "forbidden");

  store.lie = (objects) => objects;
  await vi.waitFor(async () => expect(await collector.round().then(() => bucket.has(garbage))).toBe(false), { timeout: 20_000 });
  expect(collector.listingProblem).toBeNull();
});

test("only the object `owner` decides who gets a prefix that cannot be listed", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const unlisted = (): LyingStore => Object.assign(new LyingStore(), { lie: lies["forbidden"] });
  const { bucket, host } = await memoryTier(bed, undefined, unlisted());
  await expect(mustBeFree(bucket, "other")).rejects.toThrow("belongs to another cluster");
  expect(await mustBeFree(new Bucket({ ...host, store: unlisted() }), "other")).toBeNull();
});
