/** When the count of segments proves that nothing was overlooked. */
import { silentLogger } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { Sweeper } from "./sweeper.ts";
import { EngineBed } from "../../testing/engine-bed.ts";

async function bedWithSegments(count: number): Promise<EngineBed> {
  const bed = await EngineBed.start();
  for (let number = 0; number < count; number++) await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 1 << 20 });
  await bed.engine.shards.first.machine.checkpoint();
  return bed;
}

function sweeperOf({ engine, work }: EngineBed): Sweeper {
  return new Sweeper({ shards: engine.shards, store: engine.segments, unnamed: work.unnamed, logger: silentLogger });
}

test("segments that come since the start do not keep the sweep from its proof", async () => {
  await using bed = await bedWithSegments(3);
  const sweeper = sweeperOf(bed);
  const ino = await bed.create();
  for (let round = 0; round < 3; round++) {
    const [isProven] = await Promise.all([sweeper.sweep(), bed.write({ ino, offsetBytes: round << 20, lengthBytes: 1 << 20 })]);
    expect(isProven).toBe(true);
  }
});

test("a walk that misses a segment proves nothing", async () => {
  await using bed = await bedWithSegments(3);
  const { state } = bed.engine.shards.first;
  const usage = { ...state.usage(), segments: 4 };
  const spy = vi.spyOn(state, "usage").mockReturnValue(usage);
  expect(await sweeperOf(bed).sweep()).toBe(false);
  spy.mockRestore();
  expect(await sweeperOf(bed).sweep()).toBe(true);
});

test.each(["comes", "goes"])("a record that %s behind the count does not spoil the proof", async (change) => {
  await using bed = await bedWithSegments(2);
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
  const [bytes, from] = [await read(), old.places[0] ?? expect.unreachable()];
  const drive = segments.drive(from.drive) ?? expect.unreachable();
  // The next roster has sealed it.
  using _old = vi.spyOn(drive, "oldContainers").mockResolvedValue([from.container]);
  using _trim = vi.spyOn(drive, "trim").mockImplementation((_, offsetBytes, by) => drive.free({ ...from, offsetBytes }, 1 << 20, by));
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
