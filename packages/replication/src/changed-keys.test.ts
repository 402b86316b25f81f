/** The list of changed keys gives a complete answer or none, and stays small. */
import { emptyUsage, encodeUsage, MemoryKv, usageKey } from "@cfs/namespace";
import { expect, test } from "vitest";
import { changedBytesMax, ChangedKeys } from "./changed-keys.ts";

test("an answer covers the whole span, also after a restart", async () => {
  const kv = new MemoryKv();
  const note = (afterIndex: number, index: number, group = 1): void =>
    new ChangedKeys(kv, () => 10_000).note({ group, afterIndex, index }, [{ key: `${group}/${index}`, value: null }]);
  const of = (afterIndex: number, index: number): Promise<unknown> =>
    new ChangedKeys(kv).of({ group: 1, afterIndex, index }).then((page) => page && new Set(page.keys));
  note(2, 5);
  note(0, 7, 2);
  note(5, 9);
  note(10, 12);
  expect([await of(4, 9), await of(5, 9), await of(9, 9)]).toEqual([new Set(["1/5", "1/9"]), new Set(["1/9"]), new Set()]);
  expect([await of(1, 9), await of(5, 12), await of(10, 13), await of(12, 9)]).toEqual([null, null, null, null]);

  for (let index = 12; index < 1_000; index++) note(index, index + 1);
  expect(await of(950, 1_000)).toHaveLength(50);
  expect(await of(500, 1_000)).toBeNull();
  expect((await kv.scan({ begin: "", end: "z", limit: 1_000 })).length).toBeLessThan(200);
});

test("many changes come in pages, and a larger state keeps more of them", async () => {
  const kv = new MemoryKv();
  const changes = new ChangedKeys(kv);
  const batchOf = (index: number) => Array.from({ length: 1_000 }, (_, at) => ({ key: `I${index}/${at}`, value: null }));
  for (let index = 1; index <= 20; index++) changes.note({ group: 1, afterIndex: index - 1, index }, batchOf(index));
  const pages = await Promise.all([0, 9, 18].map((afterIndex) => changes.of({ group: 1, afterIndex, index: 20 })));
  expect(pages.map((page) => `${page?.keys.length} to ${page?.index}`)).toEqual(["9000 to 9", "9000 to 18", "2000 to 20"]);
  kv.write([{ key: usageKey, value: encodeUsage({ ...emptyUsage(), inodes: 20e6, segments: 24e6 }) }]);
  expect(changedBytesMax([kv, new MemoryKv()]) / 25).toBeGreaterThan(44e6);
});
