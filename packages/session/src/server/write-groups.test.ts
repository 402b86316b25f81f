import { CfsError } from "@cfs/core";
import type { Write } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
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
  const payload = new Uint8Array(1 << 19);
  const groups = new WriteGroups({
    writer: { rawBytesMax: 2 * payload.length, write: () => Promise.reject(new CfsError("NO_SPACE", "full")) },
    space: { tryTake: () => true, whenTaken: () => null, isOwed: ({ mayFail }) => mayFail !== true },
  });
  const group = groups.begin(0, { seq: 1, command: {} as Write, payload });
  groups.add(group, { seq: 2, command: { mayFail: true } as Write, payload });
  expect(await Array.fromAsync(groups.place(group))).toMatchObject([{ stored: null }, { stored: { code: "NO_SPACE" } }]);
});

test.each(["NO_SPACE", "UNREACHABLE"] as const)("after %s, a write that is too large for the log waits for the drives", async (code) => {
  const [payload, refusal, segment] = [new Uint8Array(1 << 20), new CfsError(code, "refused"), {} as StoredSegment];
  const write = vi.fn<() => Promise<StoredSegment>>().mockResolvedValue(segment);
  for (let count = 0; count < 3; count++) write.mockRejectedValueOnce(refusal);
  const afterRefusal = vi.fn<() => Promise<void>>().mockResolvedValue();
  const groups = new WriteGroups({
    writer: { rawBytesMax: 2 * payload.length, write },
    space: { tryTake: () => true, whenTaken: () => null, isOwed: () => true, afterRefusal },
  });
  const group = groups.begin(0, { seq: 1, command: {} as Write, payload });
  groups.add(group, { seq: 2, command: {} as Write, payload });
  expect((await Array.fromAsync(groups.place(group))).map(({ stored }) => stored)).toEqual([segment, segment]);
  expect(afterRefusal.mock.calls).toEqual([[refusal], [refusal]]);
});
