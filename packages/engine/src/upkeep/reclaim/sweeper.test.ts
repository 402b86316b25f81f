/** What a sweep frees, what it reads, and when it knows that nothing was overlooked. */
import { CfsError, silentLogger, smallBudget } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { placeKey, rulesWithDerivedKeys } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { Sweeper } from "./sweeper.ts";
import type { SweeperParts } from "./sweeper.ts";
import { EngineBed } from "../../testing/engine-bed.ts";

const [newRules, oldRules] = [rulesWithDerivedKeys, rulesWithDerivedKeys - 1];

async function addSegments(bed: EngineBed, count: number): Promise<void> {
  for (let number = 0; number < count; number++) await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 300_000 });
  await bed.engine.shards.first.machine.checkpoint();
}

async function bedWithSegments(count: number, rulesVersion = newRules): Promise<EngineBed> {
  const bed = await EngineBed.start();
  const { state } = bed.engine.shards.first;
  bed.work.sweeper.sweep = async () => true;
  state.setSuperblock({ ...state.superblock(), rulesVersion });
  if (rulesVersion === oldRules) for (const keys of [state.derived, state.references]) keys.setPass(null);
  await addSegments(bed, count);
  return bed;
}

/** That of the next roster. */
function sweeperOf({ engine: { shards, segments: store }, work: { unnamed } }: EngineBed, parts: Partial<SweeperParts> = {}): Sweeper {
  Object.assign(shards.team, { epoch: shards.team.epoch + 1 });
  return new Sweeper({
    shards,
    store,
    unnamed,
    budget: smallBudget,
    wake: () => undefined,
    clock: new ManualClock(),
    logger: silentLogger,
    ...parts,
  });
}

/** Returns a function that counts its fragments. */
async function addOrphan(bed: EngineBed): Promise<() => Promise<number>> {
  const { segment } = await bed.work.writer.write([
    { ino: await bed.create(), offsetBytes: 0, lengthBytes: 5_000, views: [Buffer.alloc(5_000, 1)] },
  ]);
  bed.work.unnamed.delete(segment.id);
  return () => storedCount(bed, { ...segment, generation: 1 } as Segment);
}

async function storedCount({ engine }: EngineBed, segment: Segment): Promise<number> {
  const checks = await Promise.allSettled(segment.places.map((_, at) => engine.segments.checkFragment(segment, at)));
  return checks.filter(({ status }) => status === "fulfilled").length;
}

test.each([3, 30])("a sweep frees orphans, and leaves %i swept segments alone", async (count) => {
  await using bed = await bedWithSegments(count);
  await sweeperOf(bed).sweep();
  const orphan = await addOrphan(bed);
  await addSegments(bed, 1);
  const [readCount, sync] = [bed.replicas.reads.total, vi.spyOn(bed.io, "syncData")];
  expect(await sweeperOf(bed).sweep()).toBe(true);
  expect(bed.replicas.reads.total - readCount).toBeLessThan(18);
  expect(sync.mock.calls.filter(([{ path }]) => path.endsWith("c00000001.cfs"))).toEqual([]);
  expect([await orphan(), await bed.check()]).toEqual([0, []]);
});

test("fragments without keys stay, also behind a hole, and get their keys back", async () => {
  await using bed = await bedWithSegments(0);
  const orphan = await addOrphan(bed);
  await addSegments(bed, 2);
  const { derived } = bed.engine.shards.first.state;
  for (const { id, places } of await bed.segments()) for (const place of places) derived.setKey(placeKey(place, id), false);
  await bed.engine.segments.drive(0)?.free({ drive: 0, container: 1, offsetBytes: 0 }, 8192, bed.engine.segments.termOf(1));
  expect(await sweeperOf(bed).sweep()).toBe(true);
  expect(await Promise.all((await bed.segments()).map((one) => storedCount(bed, one)))).toEqual([6, 6]);
  expect([await orphan(), await bed.check()]).toEqual([0, []]);
});

test("the fragments of a lost record stay", async () => {
  await using bed = await bedWithSegments(1);
  const [segment] = await bed.segments();
  using _lost = vi.spyOn(bed.engine.shards.first.state, "segment").mockReturnValue(null);
  bed.work.unnamed.delete(segment.id);
  await expect(sweeperOf(bed).sweep()).rejects.toThrow("has no record");
  expect(await storedCount(bed, segment)).toBe(6);
});

test("an unreadable container holds no sweep up, and a later one can look below the marks", async () => {
  await using bed = await bedWithSegments(1);
  const [orphan, sweeper] = [await addOrphan(bed), sweeperOf(bed)];
  const read = vi.spyOn(bed.io, "read").mockRejectedValue(new CfsError("IO", "a bad sector"));
  await expect(sweeper.sweep()).rejects.toThrow("a bad sector");
  expect(await sweeper.sweep()).toBe(true);
  read.mockRestore();
  await sweeper.sweep();
  expect(await orphan()).toBeGreaterThan(0);
  sweeper.doubtMarks();
  await sweeper.sweep();
  expect(await orphan()).toBe(0);
});

test("older rules sweep the newest containers first, the others later, and leave no mark", async () => {
  await using bed = await bedWithSegments(1, oldRules);
  const [older, { segments, shards }] = [await addOrphan(bed), bed.engine];
  sweeperOf(bed);
  for (const index of segments.driveIndexes) await segments.drive(index)?.oldContainers({ shard: 0, node: 1, term: shards.team.epoch });
  await addSegments(bed, 1);
  const [newer, clock, wake] = [await addOrphan(bed), new ManualClock(), vi.fn<() => void>()];
  const sweeper = sweeperOf(bed, { budget: { workBytes: 4096 }, clock, wake });
  await sweeper.sweep();
  clock.advance(600_000);
  expect([await newer(), (await older()) > 0, wake.mock.calls.length]).toEqual([0, true, 1]);
  await sweeper.sweep();
  expect([await older(), await bed.check()]).toEqual([0, []]);
  expect((await bed.io.list("/d0")).join()).not.toContain("swept");
});

test.each([oldRules, newRules])("segments that come since the start do not keep the sweep from its proof (rules %i)", async (rules) => {
  await using bed = await bedWithSegments(3, rules);
  const ino = await bed.create();
  for (let round = 0; round < 3; round++) {
    const [isProven] = await Promise.all([sweeperOf(bed).sweep(), bed.write({ ino, offsetBytes: round << 20, lengthBytes: 1 << 20 })]);
    expect(isProven).toBe(true);
  }
});

test.each([oldRules, newRules])("a sweep that misses a segment proves nothing (rules %i)", async (rules) => {
  await using bed = await bedWithSegments(3, rules);
  const { state } = bed.engine.shards.first;
  const usage = { ...state.usage(), segments: 4 };
  const spy = vi.spyOn(state, "usage").mockReturnValue(usage);
  expect(await sweeperOf(bed).sweep()).toBe(false);
  spy.mockRestore();
  expect(await sweeperOf(bed).sweep()).toBe(true);
});

test.each(["comes", "goes"])("a record that %s behind the count does not spoil the proof", async (change) => {
  await using bed = await bedWithSegments(2, oldRules);
  const id = (await bed.segments())[0]?.id as SegmentId;
  const [sweeper, { state }] = [sweeperOf(bed), bed.engine.shards.first];
  const usage = { ...state.usage(), segments: change === "comes" ? 1 : 3 };
  using _usage = vi.spyOn(state, "usage").mockReturnValue(usage);
  using _watch = vi.spyOn(bed.work.unnamed, "watch").mockImplementation((watcher) => {
    queueMicrotask(() => (change === "comes" ? watcher(id) : sweeper.dropped((id - 1) as SegmentId)));
    return new DisposableStack();
  });
  expect(await sweeper.sweep()).toBe(true);
});

test("a drive that comes back during the walk gets another one", async () => {
  await using bed = await bedWithSegments(1);
  const { segments } = bed.engine;
  const sweeper = sweeperOf(bed);
  const drive = segments.removeDrive(segments.driveIndexes[0] ?? 0) ?? expect.unreachable();
  const walk = sweeper.sweep();
  segments.addDrive(drive);
  expect([await walk, await sweeper.sweep()]).toEqual([false, true]);
});

test("a read that loses the old place of a fragment to the sweep gets its bytes, and blames no drive", async () => {
  await using bed = await bedWithSegments(1);
  const [{ segments, overview }, { repairer }] = [bed.engine, bed.work];
  const old = (await bed.segments())[0] ?? expect.unreachable();
  const read = async (): Promise<Buffer> => {
    const range = await segments.read(old, 0, old.segmentBytes);
    const bytes = Buffer.concat(range.parts);
    range.release();
    return bytes;
  };
  const bytes = await read();
  using blamed = vi.spyOn(overview, "onDamaged");
  repairer.add(old.id, 0);
  await repairer.drain();
  expect(repairer.repaired).toBe(1);
  expect(await sweeperOf(bed).sweep()).toBe(true);

  expect((await read()).equals(bytes)).toBe(true);
  await repairer.drain();
  expect(segments.counts.degradedReads).toBeGreaterThan(0);
  expect([blamed.mock.calls, repairer.repaired]).toEqual([[], 1]);
});

test("a sweep shows its containers while it runs, and counts only the bytes that it frees", async () => {
  await using bed = await bedWithSegments(1);
  const [sweeper, seen] = [sweeperOf(bed), [] as unknown[]];
  sweeper.places.confirm = async () => void seen.push(sweeper.items);
  await sweeper.sweep();
  expect([seen[0], sweeper.items, sweeper.bytesGivenBack]).toMatchObject([{ doneCount: 0, totalCount: 6 }, null, 0]);
});
