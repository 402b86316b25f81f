import { expect, test } from "vitest";
import type { JournalPlan } from "./journal-plan.ts";
import type { Journal } from "./journal.ts";
import type { Bed } from "./testing/journal-bed.ts";
import { appendOne, bedWith, durable, openOn, quiet, replayAll } from "./testing/journal-bed.ts";

const planOn = (drives: Bed["drives"]) => ({ copyCount: drives.length, preferredIds: drives.map(({ driveId }) => driveId) });

async function fill(journal: Journal, bed: Bed, count: number) {
  for (let number = 0; number < count; number++) await durable(journal, bed, appendOne(journal, 9_000).index);
}

async function place(journal: Journal, plan: JournalPlan) {
  for (let step = 0; !(await journal.place(plan)); step++) {
    expect(step).toBeLessThan(5);
    await quiet();
  }
}

test("a journal moves to one drive while it is written, and then needs no other", async () => {
  const bed = await bedWith({ driveCount: 5 });
  const journal = await openOn(bed);
  const [slow, fast] = [bed.drives.slice(0, 4), bed.drives.slice(4)];
  await fill(journal, bed, 20);
  await Promise.all([fill(journal, bed, 3), place(journal, planOn(fast))]);
  bed.io.setRules(slow.map(({ path }) => ({ on: "write", path: `${path}/**`, fail: "IO" })));
  await fill(journal, bed, 20);
  expect(bed.failed).toEqual([]);
  await journal.close();
  await expect(openOn(bed, { ...planOn(fast), acceptMissing: true }, slow)).rejects.toThrow(/the journal is missing/);
  await using again = await openOn(bed, planOn(fast), fast);
  expect(await replayAll(again)).toHaveLength(43);
});

test("a lone copy waits for its full drive, until the plan has others", async () => {
  const bed = await bedWith();
  await using journal = await openOn(bed, planOn(bed.drives.slice(0, 1)));
  await quiet();
  bed.io.setRules([{ on: "allocate", path: "/d0/**", fail: "NO_SPACE" }]);
  await fill(journal, bed, 2);
  await quiet();
  expect(journal.space.lacksSpace).toBe(true);
  await journal.place(planOn(bed.drives));
  bed.clock.advance(1_000);
  await fill(journal, bed, 20);
  expect(journal.durableIndex).toBe(22);
});

test("old files get nine copies, and any one of them is enough", async () => {
  for (const left of [0, 8]) {
    const bed = await bedWith({ driveCount: 9 });
    const journal = await openOn(bed);
    await fill(journal, bed, 12);
    await place(journal, { copyCount: 9, preferredIds: [] });
    await journal.close();
    await using again = await openOn(bed, { acceptMissing: true }, [bed.drives[left]]);
    expect(await replayAll(again)).toHaveLength(12);
  }
});
