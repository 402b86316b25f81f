/** The clock of a real engine ends locks. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

test("dates that have come end, and holds and later dates stay", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const [{ retention }, { snapshots }] = [bed.engine.keep, bed.engine];
  const [past, future, name] = [await bed.create(1), await bed.create(0), "s" as Name];
  const untilSec = 200_000_000_000;
  await retention.file(past, { kind: "hold", isHeld: true });
  await retention.file(past, { kind: "date", untilSec: 1 });
  await retention.file(future, { kind: "date", untilSec });
  await expect(retention.file(future, { kind: "date", untilSec: 1 })).rejects.toThrow("can only grow");
  await expect(bed.write({ ino: future, offsetBytes: 0, lengthBytes: 1 << 20 })).rejects.toThrow("NOT_PERMITTED");
  await snapshots.create({ name, isScheduled: false }, async () => ({ root: rootInode, path: "/" }));
  await snapshots.changeLock(name, { kind: "hold", isHeld: true });
  await snapshots.changeLock(name, { kind: "date", untilSec: 1 });
  await retention.endDates();
  expect(await retention.file(past, null)).toEqual({ untilSec: 0, isHeld: true });
  expect(await retention.file(future, null)).toEqual({ untilSec, isHeld: false });
  await expect(snapshots.remove(name)).rejects.toThrow("is locked");
  await snapshots.changeLock(name, { kind: "hold", isHeld: false });
  await snapshots.remove(name);
  expect(await bed.check()).toEqual([]);
});
