/** Damage that could not be repaired, on a real engine: it is stored, and ends only by proof. */
import { CfsError, silentLogger, systemClock } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { KvState } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { FileLayouts } from "../../features/layout/file-layouts.ts";
import { EngineBed } from "../../testing/engine-bed.ts";
import { KnownDamage } from "./known-damage.ts";

const patiently = { timeout: 20_000 };
const planted = new CfsError("CORRUPT", "planted");

/** What the next server of the shard finds. */
function storedIn(bed: EngineBed): KvState {
  const { machine } = bed.engine.shards.at(0);
  machine.store();
  return new KvState(machine.space);
}

async function withSegment(bed: EngineBed) {
  const ino = await bed.create();
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 100_000 });
  return { ino, ...((await bed.segments()).at(-1) ?? expect.unreachable()) };
}

test("no search and no change of the drives ends it, and the delete of its file does", async () => {
  await using bed = await EngineBed.start({ driveCount: 7 });
  const { repairer, healer } = bed.work;
  const { ino, id, places } = await withSegment(bed);
  for (const place of places.slice(0, 3)) await bed.damage(place);
  await expect(bed.engine.reads.read(ino, 0, 4096)).rejects.toThrow("IO");
  await repairer.drain();
  const problems = repairer.progress.problems.toSorted((one, other) => one.fragment - other.fragment);
  expect(problems).toMatchObject([0, 1, 2].map((fragment) => ({ segment: id, fragment })));
  const layout = await new FileLayouts(bed.engine, systemClock()).of({ ino, offsetBytes: 0, cut: null, readable: [0, 1, 2, 3, 4, 5, 6] });
  expect(layout.bytes.unreadableBytes).toBe(100_000);

  const spare = [0, 1, 2, 3, 4, 5, 6].find((index) => !places.some(({ drive }) => drive === index)) ?? expect.unreachable();
  bed.engine.segments.addDrive(bed.engine.segments.removeDrive(spare) ?? expect.unreachable());
  await healer.current();
  const searching = repairer.addMissing();
  expect(repairer.progress.problemCount).toBe(3);
  await searching;
  await repairer.drain();
  expect([repairer.progress.problemCount, await storedIn(bed).storedDamage.list(null, 9)]).toEqual([3, problems]);

  await bed.punch(ino, 0, 100_000);
  await expect.poll(() => repairer.progress, patiently).toMatchObject({ problemCount: 0, problems: [] });
  expect(storedIn(bed).storedDamage.head.fragmentCount).toBe(0);
});

test("a read that lacks a drive reports the damage that keeps it from the parity", async () => {
  await using bed = await EngineBed.start();
  const { repairer } = bed.work;
  const { ino, places } = await withSegment(bed);
  for (const place of places.slice(4)) await bed.damage(place);
  const drive = bed.engine.segments.removeDrive(places[0]!.drive) ?? expect.unreachable();
  await expect(bed.engine.reads.read(ino, 0, 4096)).rejects.toThrow("IO");
  await repairer.drain();
  expect(repairer.progress.problemCount).toBe(2);
  bed.engine.segments.addDrive(drive);
  await expect.poll(() => repairer.progress, patiently).toMatchObject({ problemCount: 0, repaired: 2 });
});

test.each([
  [1, 0],
  [3, 3],
])("of %i damaged fragments, %i stay when the drive of one has failed and no other can take it", async (damagedCount, wanted) => {
  await using bed = await EngineBed.start();
  const { repairer } = bed.work;
  const { id, places } = await withSegment(bed);
  for (const place of places.slice(0, damagedCount)) await bed.damage(place);
  await repairer.damage.note({ segment: id, fragment: 0 }, planted);
  bed.engine.segments.removeDrive(places[0]!.drive);
  await repairer.addMissing();
  await repairer.drain();
  expect(repairer.progress.problemCount).toBe(wanted);
});

test("damage in other blocks of each fragment is repaired, because no byte is lost", async () => {
  await using bed = await EngineBed.start();
  const { repairer } = bed.work;
  const { id, places } = await withSegment(bed);
  for (const [fragment, place] of places.entries()) await bed.damage(place, 1 + fragment);
  for (const fragment of places.keys()) repairer.add(id, fragment);
  await repairer.drain();
  expect(repairer.progress).toMatchObject({ problemCount: 0, repaired: 6 });
  for (const { drive } of places.slice(0, 2)) bed.engine.segments.removeDrive(drive);
  expect(await bed.check()).toEqual([]);
});

test("a correct read ends it, also without parity", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { repairer } = bed.work;
  const { id } = await withSegment(bed);
  await repairer.damage.note({ segment: id, fragment: 0 }, planted);
  await repairer.addMissing();
  await repairer.drain();
  expect(repairer.progress).toMatchObject({ problemCount: 0, repaired: 0 });
});

test("a correct read of one fragment does not end the damage of the others", async () => {
  await using bed = await EngineBed.start();
  const { repairer } = bed.work;
  const { id, places } = await withSegment(bed);
  for (const place of places.slice(3)) await bed.damage(place);
  await repairer.damage.note({ segment: id, fragment: 0 }, planted);
  await repairer.addMissing();
  await repairer.drain();
  expect(repairer.progress.problems.map(({ fragment }) => fragment)).toEqual([3, 4, 5]);
});

test("a new server knows the number at once, keeps only the first ones, and ends a long list", async () => {
  await using bed = await EngineBed.start();
  const { shards, segments } = bed.engine;
  using _idle = vi.spyOn(bed.work.repairer, "tick").mockReturnValue();
  using _resting = vi.spyOn(bed.work.repairer, "addDue").mockResolvedValue();
  const { id } = await withSegment(bed);
  for (const begin of [1, 1_001, 2_001]) {
    const fragments = Array.from({ length: 1_000 }, (_, at) => ({ segment: (id + begin + at) as SegmentId, fragment: 1, reason: "gone" }));
    await bed.run({
      type: "changeDamage",
      fragments: fragments.with(0, { segment: id, fragment: 0, reason: "bad" }),
      contradictions: null,
    });
  }
  const damage = new KnownDamage({ shards, store: segments, clock: systemClock(), logger: silentLogger });
  expect([damage.count, damage.first]).toEqual([2_998, []]);
  while (damage.isUntidy) {
    await damage.tidy();
    expect(damage.first.length).toBeLessThanOrEqual(1_000);
  }
  expect([damage.count, damage.first]).toEqual([1, [{ segment: id, fragment: 0, reason: "bad" }]]);
});

test("a shard that cannot store it yet gets it later", async () => {
  await using bed = await EngineBed.start();
  const { damage } = bed.work.repairer;
  const { id, places } = await withSegment(bed);
  for (const place of places) await bed.damage(place);
  const held = vi.spyOn(bed.engine.shards.at(0).state.storedDamage, "isKept", "get").mockReturnValue(false);
  await damage.note({ segment: id, fragment: 0 }, planted);
  await damage.tidy();
  expect([damage.count, storedIn(bed).storedDamage.head.fragmentCount]).toEqual([1, 0]);
  held.mockRestore();
  await expect.poll(() => storedIn(bed).storedDamage.head.fragmentCount, patiently).toBe(1);
  expect(damage.count).toBe(1);
});

test("a contradiction outlives its server, until a check finds none", async () => {
  await using bed = await EngineBed.start();
  bed.engine.shards.at(0).state.noteDamage("a count was too small");
  await expect.poll(() => [...storedIn(bed).damage], patiently).toEqual(["a count was too small"]);
  await bed.engine.allShards.forgetDamage();
  expect([storedIn(bed).damage.size, bed.engine.overview.damage.contradictions]).toEqual([0, []]);
});
