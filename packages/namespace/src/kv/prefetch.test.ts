import { expect, test } from "vitest";
import { ColdKv } from "../testing/cold-kv.ts";
import { KeySpace } from "./key-space.ts";
import { Prefetcher, prefetchKeys } from "./prefetch.ts";

/** The value of each first key names a second one. */
async function chains(count: number) {
  const store = new ColdKv();
  const space = new KeySpace(store, "s");
  const keys = Array.from({ length: count }, (_, at) => `a${at}`);
  space.write(keys.flatMap((key) => [key, `${key}+`]).map((key) => ({ key, value: Buffer.from(`${key}+`) })));
  await store.evict(/^s/);
  const prefetcher = new Prefetcher(space);
  const follow = (key: string) => prefetcher.kv.get(Buffer.from(prefetcher.kv.get(key) ?? []).toString());
  return { store, space, keys, prefetcher, follow };
}

test.each([5, 500])("%i items take one load for each step, and then none", async (count) => {
  const { store, keys, prefetcher, follow } = await chains(count);
  await prefetcher.run(keys, follow);
  keys.forEach(follow);
  expect([store.loads, store.blocked]).toEqual([[count, count], []]);
  let readCount = 0;
  expect([prefetcher.run(keys, () => readCount++), readCount]).toEqual([null, 0]);
});

test("calls that come together share their loads", async () => {
  const { store, keys, prefetcher, follow } = await chains(50);
  await Promise.all(keys.map(async (key) => prefetcher.run([key], follow)));
  expect(store.loads).toEqual([50, 50]);
});

test("a drive or a read that fails is left to the real read", async () => {
  const { store, keys, prefetcher, follow } = await chains(2);
  expect(prefetcher.run(keys, () => JSON.parse("{"))).toBeNull();
  store.drive = () => Promise.reject(new Error("the drive is gone"));
  await prefetcher.run(keys, follow);
  expect(follow("a1")).toHaveLength(4);
});

test("a snapshot loads its keys too", async () => {
  const { store, space, keys } = await chains(3);
  await using snapshot = await space.snapshot();
  await prefetchKeys(snapshot, keys);
  for (const key of keys) space.get(key);
  expect([store.loads, store.blocked]).toEqual([[3], []]);
});
