import { silentLogger, systemClock } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { expect, test } from "vitest";
import { checkStore } from "../module/index.ts";
import type { ContentStore, Store } from "../module/index.ts";
import { ModuleStore } from "./module-store.ts";

const system = systemClock();
const clock: Clock = { ...system, after: (_, work) => system.after(1, work) };
const open = (store: Store): Promise<ModuleStore> =>
  ModuleStore.open({ clock, logger: silentLogger }, { path: "own.ts", options: {}, directory: "/" }, () => store);
const failing = (code: string): Promise<never> => Promise.reject(Object.assign(new TypeError("its text"), { code }));
const forgetful: ContentStore = { put: () => undefined, get: () => null, delete: () => undefined, list: () => ["a/1", "ab/2"] };

test("a failed commit is repeated before the next one, and none follows a lost lock", async () => {
  const [seen, codes] = [[] as string[], ["EIO", "", "EBUSY"]];
  await using store = await open({
    openMetadata: () => ({
      load: () => [],
      commit(changes) {
        seen.push(changes.map(({ key }) => key).join());
        kv.write([{ key: "late", value: null }]);
        const code = codes.shift();
        return code ? failing(code) : undefined;
      },
    }),
  });
  const kv = await store.metadataOf("/");
  kv.write(["a", "b", "a"].map((key) => ({ key, value: Uint8Array.of(1) })));
  const flushes = await Promise.allSettled([0, 1, 2].map(() => kv.flush({ sync: true })));
  expect([seen, flushes.map(({ status }) => status)]).toEqual([
    ["a,b", "a,b", "late"],
    ["fulfilled", "rejected", "rejected"],
  ]);
  await expect(store.has("a/1")).rejects.toThrow("own.ts has no content");
});

test("the faults of a module are named as its own", async () => {
  await using store = await open({
    content: { ...forgetful, get: (key) => (key === "long" ? new Uint8Array(2) : failing(key)) },
    freeBytes: () => 5,
  });
  await expect(store.has("ENOENT")).rejects.toThrow("IO: get of the store own.ts has failed: its text");
  await expect(store.has("ETIMEDOUT")).rejects.toThrow("UNREACHABLE");
  await expect(store.has("long")).rejects.toThrow("up to 1 bytes");
  await expect(store.metadataOf("/")).rejects.toThrow("has no openMetadata");
  expect([await store.namesIn("a"), store.isFull]).toEqual([["a/1"], true]);
});

test("each check of the suite fails for a store that keeps and locks nothing", async () => {
  const store: Store = { content: forgetful, openMetadata: () => ({ load: () => [], commit: () => undefined }) };
  await expect(checkStore(() => store)).rejects.toHaveProperty("errors.length", 6);
  await expect(checkStore(() => ({}))).rejects.toThrow("neither");
});
