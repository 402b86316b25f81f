import { systemClock } from "@cfs/core";
import { expect, test } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { FileLayouts } from "./file-layouts.ts";

const MiB = 1 << 20;
const readable = [0, 1, 2, 3, 4, 5];

test("a look ends at its limit, skips holes for free, and can go on where it ended", async () => {
  await using bed = await EngineBed.start();
  const ino = await bed.create();
  for (const region of [0, 1, 7, 9, 12]) await bed.write({ ino, offsetBytes: region * MiB, lengthBytes: 8192 });
  const layouts = new FileLayouts(bed.engine, systemClock(), 3);
  const at = (offsetBytes: number): Promise<unknown> => layouts.of({ ino, offsetBytes, cut: null, readable });
  expect(await at(0)).toMatchObject({ beginBytes: 0, endBytes: 9 * MiB, segmentCount: 3, bytes: { drivesBytes: 3 * 8192 } });
  expect(await at(9 * MiB)).toMatchObject({ endBytes: 12 * MiB + 8192, segmentCount: 2, bytes: { fragmentBytes: 2 * 6 * 8192 } });
  expect(await at(Number.MAX_SAFE_INTEGER)).toMatchObject({ beginBytes: 12 * MiB, endBytes: 12 * MiB + 8192 });
});

test("only bytes that another file uses are shared, and each missing drive counts", async () => {
  await using bed = await EngineBed.start();
  const [ino, beside, clone] = [await bed.create(), await bed.create(), await bed.create()];
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 8192 }, { ino: beside, offsetBytes: 0, lengthBytes: 8192 });
  const layouts = new FileLayouts(bed.engine, systemClock());
  const without = (count: number): Promise<unknown> => layouts.of({ ino, offsetBytes: 0, cut: null, readable: readable.slice(count) });
  expect(await without(0)).toMatchObject({ tolerance: { drives: 2, nodes: 0 }, bytes: { sharedBytes: 0, degradedBytes: 0 } });
  expect(await without(2)).toMatchObject({ tolerance: { drives: 0 }, bytes: { degradedBytes: 8192 } });
  expect(await without(3)).toMatchObject({ tolerance: { drives: -1 }, bytes: { drivesBytes: 0, unreadableBytes: 8192 } });
  await bed.copy(ino, 0, clone, 0, 8192);
  expect(await without(0)).toMatchObject({ bytes: { sharedBytes: 8192 } });
});
