/** When the versions of a shard are read again, and when the last count holds. */
import { rootInode, systemClock } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { HeldSpace } from "./held-space.ts";

test.each([64, 192])("neither a start nor a new file reads the %i versions again, but each overwrite counts", async (count) => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { shards, views, snapshots, heldSpace } = bed.engine;
  vi.spyOn(heldSpace, "passIfDue").mockResolvedValue();
  vi.spyOn(bed.work, "compact").mockReturnValue(Promise.resolve(undefined));
  const inos = await Promise.all(Array.from({ length: count }, () => bed.create()));
  await bed.write(...inos.map((ino) => ({ ino, offsetBytes: 0, lengthBytes: 9_000 })));
  const { snapshot } = await snapshots.create({ name: "a" as Name, isScheduled: false }, async () => ({ root: rootInode, path: "/" }));
  await Promise.all(inos.map((ino) => bed.punch(ino, 0, 100)));
  await bed.work.versionSweeper.round();
  const heldWith = (bytes: number) => ({ totalBytes: bytes, ownBytes: [[snapshot.cut, bytes]], isCurrent: true });
  expect(await heldSpace.everywhere(60_000)).toEqual(heldWith(100 * count));

  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 9_000 });
  const next = new HeldSpace({ shards, views, snapshots, clock: systemClock() });
  expect([await next.everywhere(60_000), next.totalBytes, next.walk.doneCount]).toEqual([heldWith(100 * count), 100 * count, 0]);

  // This region has its version already.
  await bed.punch(inos[0] ?? rootInode, 100, 7);
  const last = new HeldSpace({ shards, views, snapshots, clock: systemClock() });
  expect([await last.everywhere(60_000), last.walk.doneCount]).toEqual([heldWith(100 * count + 7), 1]);
  expect(await bed.check()).toEqual([]);
});
