/**
 * Repair on a real engine: what is lost comes back where a drive is free for it, and what a drive
 * brings back is looked at.
 */
import { CfsError } from "@cfs/core";
import { Containers } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { backgroundEntry } from "../../io/rates.ts";
import { EngineBed } from "../../testing/engine-bed.ts";
import { repairLacksSpace } from "./repairer.ts";

test("two fragments of a segment never share a drive, and those without one are counted until a drive comes", async () => {
  await using bed = await EngineBed.start({ driveCount: 7 });
  const { segments } = bed.engine;
  const { repairer } = bed.work;
  const ino = await bed.create();
  const count = 24;
  for (let index = 0; index < count; index++) await bed.write({ ino, offsetBytes: index * 100_000, lengthBytes: 100_000 });
  const [five, six] = [5, 6].map((index) => segments.removeDrive(index) ?? expect.unreachable("the drive was there"));
  if (five === undefined || six === undefined) expect.unreachable("two drives left");
  const lost = (await bed.segments()).flatMap(({ places }) => places.filter(({ drive }) => drive > 4)).length;
  expect(lost).toBeGreaterThan(count);

  // Five drives are left for six fragments: each segment has one that no drive is free for.
  await repairer.addMissing();
  await repairer.drain();
  expect(repairer.progress).toMatchObject({ queued: 0, repaired: lost - count, problems: [] });
  expect((await bed.work.healer.current()).unplacedFragments).toBe(count);
  for (const { places } of await bed.segments()) expect(new Set(places.map(({ drive }) => drive)).size).toBe(6);

  segments.addDrive(five);
  await repairer.addMissing();
  await repairer.drain();
  expect(repairer.progress).toMatchObject({ queued: 0, problems: [] });
  expect((await bed.work.healer.current()).unplacedFragments).toBe(0);
  for (const { places } of await bed.segments()) expect(new Set(places.map(({ drive }) => drive))).toEqual(new Set([0, 1, 2, 3, 4, 5]));
  expect(await bed.check()).toEqual([]);
});

test("of a drive that comes back, the fragments that are not what they should be are rebuilt there", async () => {
  await using bed = await EngineBed.start();
  const { segments } = bed.engine;
  const { repairer } = bed.work;
  const ino = await bed.create();
  for (let index = 0; index < 12; index++) await bed.write({ ino, offsetBytes: index * 100_000, lengthBytes: 100_000 });
  const drive = segments.removeDrive(2) ?? expect.unreachable("the drive was there");
  const places = (await bed.segments()).flatMap((segment) => segment.places.filter(({ drive }) => drive === 2));
  for (const place of places.slice(0, 5)) await bed.damage(place);
  segments.addDrive(drive);
  await repairer.addWrong(2);
  await repairer.drain();
  expect(repairer.progress).toMatchObject({ queued: 0, repaired: 5, problems: [] });
  for (const drive of [0, 1]) segments.removeDrive(drive);
  expect(await bed.check()).toEqual([]);
});

test("a rebuild is charged to the background work, and ends at the lowest weight", async () => {
  await using bed = await EngineBed.start({ driveCount: 7 });
  const { segments, rates, shards } = bed.engine;
  const { repairer } = bed.work;
  const ino = await bed.create();
  for (let index = 0; index < 4; index++) await bed.write({ ino, offsetBytes: index * 100_000, lengthBytes: 100_000 });
  const entry = { ...backgroundEntry, weight: 1 };
  await shards.first.commit({ type: "changeTrust", nowSec: 1, change: { kind: "setRate", entry } }, "the rate was not set");
  await rates.publish();
  segments.removeDrive((await bed.segments())[0]?.places[0]?.drive ?? 0);
  await repairer.addMissing();
  await repairer.drain();
  expect(repairer.progress).toMatchObject({ queued: 0, problems: [] });
  await expect.poll(() => rates.figures[0]?.total.bytes, { timeout: 20_000 }).toBeGreaterThan(100_000);
  expect(await bed.check()).toEqual([]);
});

test("a repair whose outcome contradicts the record is a defect, and frees nothing", async () => {
  await using bed = await EngineBed.start();
  const { segments, shards } = bed.engine;
  const { repairer } = bed.work;
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 100_000 });
  const { id } = (await bed.segments())[0] ?? expect.unreachable();
  const { shard } = shards.tenures.at(0) ?? expect.unreachable();
  const run = shard.run.bind(shard);
  using _twice = vi.spyOn(shard, "run").mockImplementation(async (command) => {
    if (command.type === "relocate") await run(command);
    return run(command);
  });
  using free = vi.spyOn(segments, "free");
  repairer.add(id, 0);
  await repairer.drain();
  expect(repairer.progress.problems[0]?.reason).toContain("the place that is freed");
  expect(free).not.toHaveBeenCalled();
});

test("a fragment that is rebuilt at its old place is not freed", async () => {
  await using bed = await EngineBed.start();
  const { repairer } = bed.work;
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 100_000 });
  const { id, places } = (await bed.segments())[0] ?? expect.unreachable();
  const [first = expect.unreachable(), second] = places;
  using _same = vi.spyOn(Containers.prototype, "store").mockResolvedValueOnce(first);
  using free = vi.spyOn(bed.engine.segments, "free");
  for (const fragment of [0, 1]) {
    repairer.add(id, fragment);
    await repairer.drain();
  }
  await expect.poll(() => free.mock.calls.map(([place]) => place), { timeout: 20_000 }).toEqual([second]);
  expect(repairer.progress).toMatchObject({ repaired: 2, problems: [] });
});

test("a repair that was given up gets new attempts when a check asks for it", async () => {
  await using bed = await EngineBed.start();
  const { repairer } = bed.work;
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 100_000 });
  const { id, places } = (await bed.segments())[0] ?? expect.unreachable();
  await bed.damage(places[0]!);
  using store = vi.spyOn(Containers.prototype, "store").mockRejectedValue(new CfsError("AGAIN", "planted"));
  repairer.add(id, 0);
  await repairer.drain();
  expect(repairer.progress.problems).toHaveLength(1);
  store.mockRestore();
  await bed.engine.allShards.repair(id, 1);
  await repairer.drain();
  expect(repairer.progress).toMatchObject({ repaired: 2, problems: [] });
});

test.each([6, 7])("a damaged fragment whose drive has no space goes to another of %i, or says what it needs", async (driveCount) => {
  await using bed = await EngineBed.start({ driveCount });
  const { repairer } = bed.work;
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 100_000 });
  const { id, places } = (await bed.segments())[0] ?? expect.unreachable();
  await bed.damage(places[0]!);
  using store = vi.spyOn(Containers.prototype, "store");
  for (let count = driveCount === 6 ? 3 : 1; count > 0; count--) store.mockRejectedValueOnce(new CfsError("NO_SPACE", "planted"));
  repairer.add(id, 0);
  await repairer.drain();
  if (driveCount === 6) return expect(repairer.progress.problems).toMatchObject([{ reason: repairLacksSpace }]);
  expect(places.map(({ drive }) => drive)).not.toContain((await bed.segments())[0]?.places[0]?.drive);
  expect(await bed.check()).toEqual([]);
});
