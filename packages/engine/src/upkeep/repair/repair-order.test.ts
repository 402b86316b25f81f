/** The order of repairs, on records alone. */
import { setImmediate } from "node:timers/promises";
import { silentLogger as logger, smallBudget as budget } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Segment } from "@cfs/namespace";
import { SegmentStore } from "@cfs/storage";
import type { FragmentDrive } from "@cfs/storage";
import { expect, test } from "vitest";
import { Finder } from "./finder.ts";
import { Repairer } from "./repairer.ts";
import type { RepairerParts } from "./repairer.ts";

const range = (begin: number, count: number): number[] => Array.from({ length: count }, (_, at) => begin + at);

/** Returns the parity that was left at each repair. Drives 0 and 1 are lost. */
async function repairAll(queueMax: number, onRepair?: (count: number, store: SegmentStore) => void): Promise<number[]> {
  const store = new SegmentStore({ logger } as ConstructorParameters<typeof SegmentStore>[0]);
  for (const index of range(2, 22)) store.addDrive({ index, node: 1, presence: "here" } as FragmentDrive);
  const kinds = [
    { k: 16, m: 3, drives: range(1, 19) },
    { k: 16, m: 3, drives: range(0, 19) },
    { k: 1, m: 1, drives: [0, 2] },
    { k: 1, m: 1, drives: [22, 23] },
  ];
  const all = range(0, 160).map((id) => {
    const { drives, ...code } = kinds[Math.floor(id / 40)] ?? expect.unreachable();
    return { id, ...code, hasOwnCode: true, liveBytes: 1, places: drives.map((drive) => ({ drive, container: 1 })) };
  });
  const parityOf = (segment: (typeof all)[number]): number => store.planner.tolerance(segment).drives;
  const order: number[] = [];
  const parts = {
    ...{ store, logger, clock: new ManualClock(), budget, healerCount: () => 1, rate: { take: () => undefined, bytesPerSecond: () => 1 } },
    shards: {
      segment: (id: number) => all[id],
      segments: () => all,
      list: [],
      hasSegment: () => true,
      ofSegment: () => ({
        state: { segment: (id: number) => all[id], storedDamage: { has: () => false } },
        turn: (work: () => unknown) => work(),
        run: () => ({ errno: 0 }),
      }),
    },
    worker: () => ({ run: (work: () => unknown) => work() }),
    unnamed: { whilePlacing: (work: () => unknown) => work() },
    rates: { inBackground: (_: number, work: () => unknown) => work() },
    async rebuild({ id }: Segment, fragment: number, drive: number) {
      order.push(parityOf(all[id]));
      onRepair?.(order.length, store);
      await setImmediate();
      return (all[id].places[fragment] = { drive, container: 1 });
    },
  };
  const repairer = new Repairer({ ...parts, finder: new Finder(parts) } as unknown as RepairerParts, queueMax);
  await repairer.addMissing();
  await repairer.drain();
  if (onRepair === undefined) expect(all.filter((segment) => parityOf(segment) < segment.m)).toEqual([]);
  return order;
}

test.each([1_000, 24])("the least parity goes first, with a queue of %i", async (queueMax) => {
  // Four have begun before the scan has seen the others.
  const order = (await repairAll(queueMax)).slice(4);
  expect(order.join("")).toBe("0".repeat(40) + "1".repeat(40) + "2".repeat(76));
});

test("a further loss passes what waits in a full queue", async () => {
  const order = await repairAll(24, (count, store) => void (count === 50 && store.removeDrive(23)));
  expect(order.slice(54, 90).join("")).toBe("0".repeat(36));
});
