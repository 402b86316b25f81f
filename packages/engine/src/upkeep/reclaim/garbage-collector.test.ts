/** The collector and the admission of writes on a real engine, with plenty of space. */
import type { InodeNumber, SegmentId } from "@cfs/core";
import { gradeCount, listWaste, rulesWithWasteLists, smallList, wasteKey } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { WriteAdmission } from "../../io/write/write-admission.ts";

const mebi = 1 << 20;
const soon = { timeout: 25_000, interval: 50 };

async function listsOf({ engine }: EngineBed): Promise<number[]> {
  const entries = await listWaste(engine.shards.first.state, { list: gradeCount, id: 0 as SegmentId }, smallList, 1000);
  return entries.map(({ list }) => list);
}

function collectUntil(bed: EngineBed, lists: readonly number[]): Promise<void> {
  return vi.waitFor(async () => {
    bed.work.collector.hurry();
    expect(await listsOf(bed)).toEqual(lists);
  }, soon);
}

async function withHole(bed: EngineBed, holeBytes: number): Promise<InodeNumber> {
  const ino = await bed.create();
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 2 * mebi });
  await bed.punch(ino, 0, holeBytes);
  return ino;
}

test("garbage stays while much is free, and goes for a writer, also from a shared segment", async () => {
  await using bed = await EngineBed.start();
  await withHole(bed, 4096);
  expect(await bed.work.collector.comingBytes()).toBe(0);
  const ino = await withHole(bed, mebi / 8);
  await bed.punch(ino, 0, mebi / 4);
  await bed.copy(ino, mebi, await bed.create(), 0, mebi);
  await withHole(bed, mebi / 2);
  await bed.work.collector.step();
  expect(await listsOf(bed)).toEqual([8, 4]);
  const { availableBytes } = bed.engine.capacity;
  expect(await bed.work.admission.awaitSpace(2 * availableBytes)).toBe(false);
  expect(await bed.work.collector.comingBytes()).toBeGreaterThanOrEqual(0.75 * mebi);
  await collectUntil(bed, []);
  expect(bed.work.compactor.bytesMoved).toBe(3.25 * mebi);
  expect(await bed.check()).toEqual([]);
});

test("the lines that older rules have left become one extent", async () => {
  await using bed = await EngineBed.start();
  const { state } = bed.engine.shards.first;
  const superblock = state.superblock();
  state.setSuperblock({ ...superblock, rulesVersion: rulesWithWasteLists - 1 });
  state.derived.setPass(null);
  const ino = await bed.create();
  for (let line = 0; line < 270; line++) await bed.write({ ino, offsetBytes: 100 * line, lengthBytes: 100 });
  expect(await listsOf(bed)).toEqual([]);
  await bed.run({ type: "raiseRules", version: superblock.rulesVersion });
  await vi.waitFor(() => expect(state.derived.isComplete).toBe(true), soon);
  await collectUntil(bed, [smallList]);
  expect(state.region(ino, 0)?.extents).toHaveLength(1);
  expect(await bed.check()).toEqual([]);
});

test("the collector removes a wrong entry, and a check finds a missing one", async () => {
  await using bed = await EngineBed.start();
  const { state } = bed.engine.shards.first;
  await withHole(bed, mebi / 4);
  const { id } = (await bed.segments())[0] ?? expect.unreachable();
  expect(await listsOf(bed)).toEqual([4]);
  state.derived.setKey(wasteKey({ list: 4, id }), false);
  state.derived.setKey(wasteKey({ list: 9, id: (id + 7) as SegmentId }), true);
  await collectUntil(bed, []);
  expect(await bed.check()).toEqual([`lists 0: segment ${id} is missing from the list "g"`]);
});

test("writers get a quarter of the free space in a second while the collector is behind", () => {
  const [collector, after] = [{ isBehind: false }, vi.fn<(delayMs: number) => () => void>(() => () => undefined)];
  const parts = {
    shards: { offer: () => null, team: { present: [1] } },
    journal: { pace: () => null },
    capacity: { availableBytes: 400 * mebi },
    clock: { monotonicMs: () => 0, after },
  };
  const admission = new WriteAdmission({ ...parts, collector } as never);
  expect([admission.pace(50 * mebi), admission.pace(mebi)]).toEqual([null, null]);
  collector.isBehind = true;
  expect([admission.pace(50 * mebi), admission.pace(mebi)]).toEqual([null, expect.any(Promise)]);
  expect(after.mock.calls[0]).toContain(500);
});
