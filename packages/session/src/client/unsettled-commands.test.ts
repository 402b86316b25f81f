import type { ClientId } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import { expect, onTestFinished, test, vi } from "vitest";
import { fates, KeptChanges, keptMemoryBytes, readKept } from "./kept-changes.ts";
import { UnsettledCommands } from "./unsettled-commands.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

/** Slot 1 is dark. The memory has room for 6 MiB. */
function mount() {
  let roomBytes = 6 << 20;
  const memory = new ArrayBuffer(keptMemoryBytes);
  const kept = KeptChanges.over({ memory, reserve: (_, bytes) => (roomBytes -= bytes) >= 0, release: () => undefined }) as KeptChanges;
  kept.begin({ clientId: "a".repeat(32) as ClientId, server: "", mountpoint: "", sessionVersion: 1 });
  const unsettled = new UnsettledCommands(kept);
  return {
    kept,
    left: () => readKept(memory)?.changes ?? [],
    add: (seq: number, slot: number, bytes = 50_000) => {
      const record = kept.add(seq, new Uint8Array(8), [new Uint8Array(bytes).fill(seq)]);
      unsettled.add({ seq, slot, kept: record, fate: fates.plain } as UnsettledCommand, { type: "link" } as ClientCommand);
    },
    settle: (upToSeq: number, darkSlot = 1) =>
      unsettled.settle(({ seq, slot }) => slot !== darkSlot && seq <= upToSeq, {
        has: (slot) => slot === darkSlot,
        parkedChangeOf: vi.fn<() => never>(),
      }),
  };
}

test.each([0, 3])("a kill at any store leaves the parked changes, with %d others on their way", (lag) => {
  const { kept, add, settle, left } = mount();
  for (let seq = 1; seq <= 4; seq++) add(seq, 1 - (seq % 2));
  const [store, seen] = [Atomics.store, new Set<string>()];
  const spy = vi.spyOn(Atomics, "store").mockImplementation((...what) => {
    const parked = left().filter(({ seq, fate }) => (seq === 2 || seq === 4) && fate === fates.plain);
    seen.add(parked.map(({ payload }) => payload[0].at(-1)).join());
    return store(...what);
  });
  onTestFinished(() => spy.mockRestore());
  for (let seq = 5; seq <= 150; seq++) {
    add(seq, 0);
    expect([settle(seq - lag), kept.isComplete, left().at(-1)?.seq]).toEqual([1, true, seq]);
  }
  expect([...seen]).toEqual(["2,4"]);
  expect(left().filter(({ fate }) => fate === fates.plain)).toHaveLength(2 + lag);
  expect([settle(150, -1), left()]).toEqual([150, []]);
});

test("a change without room counts as missing while one before it is parked", () => {
  const { kept, add, settle } = mount();
  add(1, 1);
  add(2, 0, 7 << 20);
  expect([settle(2), kept.isComplete, settle(2, -1), kept.isComplete]).toEqual([0, false, 2, true]);
});
