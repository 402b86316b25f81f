/** What calls wait for when one mount takes over the files of another one. */
import { describe, expect, test } from "vitest";

import { makeTree, walkTree } from "./deep-trees.ts";
import { freshTree, handOver } from "./kinds-of-work.ts";
import { WaitBed } from "./wait-bed.ts";
import type { Waits } from "./wait-bed.ts";

function expectRecalls(recallsMax: number, steps: Record<string, Waits>): void {
  for (const [step, { recalls, timers }] of Object.entries(steps)) {
    expect.soft(recalls, `recalls of ${step}`).toBeLessThanOrEqual(recallsMax);
    expect.soft(timers, `timers of ${step}`).toBeLessThanOrEqual(0.01);
  }
}

describe.each([4, 16])("with %i mounts", (mountCount) => {
  test("a new tree costs a few recalls for each directory, also after all others have walked it", async () => {
    const bed = await WaitBed.open({ mountCount });
    expectRecalls(0.07, await freshTree(bed));
    await bed.run(() => makeTree(bed.kernel(0), "first"));
    const read = await walkTree(bed, bed.kernel(1), "first", "read");
    for (const kernel of bed.kernels.slice(3)) await walkTree(bed, kernel, "first", "stat");
    const removeRead = await walkTree(bed, bed.kernel(2), "first", "remove");
    await bed.run(() => makeTree(bed.kernel(1), "second"));
    // A directory has five files. A reader recalls only its slot. `rm -r` recalls the slot, the
    // directory and three files, and then the others go back unasked.
    expectRecalls(1 / 5, { read });
    expectRecalls(1.01, { removeRead, remove: await walkTree(bed, bed.kernel(0), "second", "remove") });
  });
});

test("a file passes to another mount with one recall and no timer", async () => {
  const { handOver: waits } = await handOver(await WaitBed.open({ mountCount: 2 }), 200);
  expect.soft(waits.roundTrips).toBeLessThanOrEqual(3.2);
  expect.soft(waits.recalls).toBeLessThanOrEqual(1.1);
  expect.soft(waits.timers).toBeLessThanOrEqual(0.02);
});

test("the deletes of a slow consumer share their commits", async () => {
  const { handOver: waits } = await handOver(await WaitBed.open({ mountCount: 2 }), 100, 12_000);
  expect(waits.sent["progress"]).toBeLessThan(1.3);
});

test("mounts that answer each other through one file wait only until a turn is idle", async () => {
  const bed = await WaitBed.open({ mountCount: 2 });
  const { timers, simulatedMs } = await bed.measure(async (counted) => {
    for (let at = 0; at < 200; at++) {
      const [writer, reader] = [bed.kernel(at), bed.kernel(at + 1)];
      await counted(writer, () => writer.writeFile("ball", Buffer.from(`${at}`)));
      expect(String(await counted(reader, () => reader.readFile("ball")))).toBe(`${at}`);
    }
  });
  expect(timers).toBeLessThanOrEqual(0.5);
  expect(simulatedMs, "a whole turn has 50 ms").toBeLessThan(10);
});
