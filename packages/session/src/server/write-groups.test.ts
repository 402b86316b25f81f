import { CfsError } from "@cfs/core";
import type { Write } from "@cfs/namespace";
import { expect, test } from "vitest";
import type { StoredSegment } from "./ports.ts";
import { WriteGroups } from "./write-groups.ts";

test("a full group is stored when another one has ended, but not after the close", async () => {
  const stores: ((stored: StoredSegment) => void)[] = [];
  const payload = new Uint8Array(1 << 20);
  const groups = new WriteGroups({
    writer: { rawBytesMax: payload.length, write: () => new Promise((resolve) => stores.push(resolve)) },
    space: { tryTake: () => true, whenTaken: () => null, isOwed: () => false },
  });
  const all = Array.from({ length: 20 }, (_, seq) => groups.begin(0, { seq, command: {} as Write, payload }));
  const end = async (index: number): Promise<number> => {
    stores[index]?.({} as StoredSegment);
    await all[index]?.stored;
    return stores.length;
  };
  expect([stores.length, await end(0)]).toEqual([9, 10]);
  groups.close();
  expect(await end(1)).toBe(10);
});

test("an owed write goes through the log if the drives have no space for its segment", async () => {
  const payload = new Uint8Array(1 << 20);
  const groups = new WriteGroups({
    writer: { rawBytesMax: 2 * payload.length, write: () => Promise.reject(new CfsError("NO_SPACE", "full")) },
    space: { tryTake: () => true, whenTaken: () => null, isOwed: ({ mayFail }) => mayFail !== true },
  });
  const group = groups.begin(0, { seq: 1, command: {} as Write, payload });
  groups.add(group, { seq: 2, command: { mayFail: true } as Write, payload });
  expect(await Array.fromAsync(groups.place(group))).toMatchObject([{ stored: null }, { stored: { code: "NO_SPACE" } }]);
});
